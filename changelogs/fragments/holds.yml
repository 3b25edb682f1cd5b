---
breaking_changes:
  - >-
    12. If a host with a plain hold is now patched, rebooted or reset, that is the new default. To skip such hosts as
    before, set ``bcd_maintenance_keep_holds: false``.
  - >-
    13. If ``events`` of ``cdi_holds`` lacks those of other or earlier holds, a task now gets only its own. Add
    ``acknowledge: []`` to get all.
  - >-
    14. If an ``env`` line is now refused, its key has a colon or a space, as in ``TOKEN: abc=``. Write ``TOKEN=abc=``.
minor_changes:
  - >-
    Holds - ``count`` and ``profile`` let the host choose free, healthy devices, which the result has as ``chosen``.
    Outside a NodeSpec, ``binding`` defaults to ``BINDING_HOLD``.
  - >-
    Holds - a container can request a plain hold as ``bcd.dev/gpu=<allocation_id>``. The next ``converge`` or task adds
    that name to each existing hold.
  - >-
    Holds - with ``expires``, a task's hold gives way once it is idle, so an interrupted job keeps no GPU.
  - >-
    Maintenance - a rootless Podman container on a hold is paused like root's, if its user lingers.
  - >-
    status playbook - it ends with one table of all GPUs, with each owner's account and memory, in place of each host's
    lists of GPUs and holds. The HTML report has it too, and ``fleet.json`` and ``host_status`` as ``gpu_usage``.
bugfixes:
  - >-
    Holds - no refusal said that the hold in its way was idle, or how to release it.
  - >-
    Holds - a hold was released or edited under a service that had its env file and a GPU open.
  - >-
    Holds - an id such as ``1/2g.20gb`` was only "not present". The message now has the host's devices and the right
    forms.
  - >-
    Holds - unread events made every later task slower, and finally caused a warning in every run.
  - >-
    converge playbook - if one edit changed a MIG layout and moved a hold to a new device, each waited for the other in
    every run.
  - >-
    Maintenance - an idle hold kept its host from ``patch``, ``reset`` and ``reboot``.
  - >-
    README - its job started on a GPU that another container had, and kept the GPU if it was interrupted.
security_fixes:
  - >-
    Captures - an ``env`` line such as ``TOKEN: c2VjcmV0==`` was shown up to its first ``=``.
