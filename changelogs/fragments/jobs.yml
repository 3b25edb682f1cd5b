---
breaking_changes:
  - >-
    rollout, reboot and reset playbooks - a host is skipped with ``A reboot would end these virtual machines``, also
    with ``bcd_reboot_with_holds``, and so is one under ``patch`` whose guest runs in a container. Such guests used to
    be ended. Name those that may restart with the host, or their containers, in ``bcd_maintenance_servers``.
  - >-
    rollout, patch, reboot and reset playbooks - a host is skipped with ``The reboot would end these jobs`` beside a
    training run or a running notebook cell that has no GPU open, or with ``Cannot tell whether a job runs``. To reboot
    it regardless, add ``-e bcd_maintenance_ignore_declared_jobs=true`` to the command.
  - >-
    kube_node module - ``state: drained`` fails with ``did not finish``, because it waits for a Job's pod, a pod without
    a controller or one labelled as a job. To evict them as before, set ``wait_for_jobs: false``.
bugfixes:
  - >-
    rollout and patch playbooks, ``reboot_now`` - an editor, a viewer or tmux in a container or a service counted as a
    training run if one of its arguments was ``train.py`` or ``train``.
