---
bugfixes:
  - >-
    agent - no longer installs a driver that needs a reboot over one that works, and begins nothing disruptive on a host
    with running or unfinished maintenance. Use the ``rollout`` playbook, or ``converge``.
  - gpu_sharing - MPS that waits for its first start no longer reports ``MPSDown``, which cordoned busy hosts.
  - gpu_health - ``healthy`` is false on a host whose loaded driver does not match its library.
