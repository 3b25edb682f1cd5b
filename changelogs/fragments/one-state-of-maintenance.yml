---
bugfixes:
  - >-
    rollout, reboot and reset playbooks - each does its part for a host that another has left, instead of sending you
    back. A reboot recovers a failed reset, and a rollout can change the driver after a failed patch.
  - >-
    The ``Next:`` command follows from each host's state and has the settings that the run advised. ``status`` and the
    report show an unfinished reboot or reset as ``unverified``, and their commands have your inventory.
  - reboot playbook - a verified reboot no longer shows as unverified in the next run.
