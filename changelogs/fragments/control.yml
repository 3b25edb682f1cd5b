bugfixes:
  - >-
    patch, reboot and rollout playbooks - a control node went first, as the canary, in a downtime with all workers
    drained, if it had a sick GPU, or if it had missed a round. It now follows a worker.
  - >-
    patch, reboot and rollout playbooks - a control node became the canary while its workers were still draining. It
    now waits as ``Queued`` until one of them has passed, or until they have reached
    ``bcd_maintenance_max_drain_days``.
  - >-
    patch, reboot, rollout and reset playbooks - a control node with a long job stayed cordoned past
    ``bcd_maintenance_max_drain_days``, and the other control nodes were never patched.
  - >-
    patch, reboot and rollout playbooks - a worker ended its long drain for a control node that could not use its
    place.
  - >-
    reset playbook - a control node with a sick GPU was skipped with ``ControlNodeUnavailable`` until the patch timer
    had drained all other control nodes. It now waits as ``Queued``, and is next.
