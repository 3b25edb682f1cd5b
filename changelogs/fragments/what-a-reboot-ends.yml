---
breaking_changes:
  - >-
    10. If a playbook now skips a host, or ``reboot_now`` is false, for a program that never ends, that program works
    and no boot starts it again. Add the name that the message gives to ``bcd_maintenance_servers``.
  - >-
    11. If ``reboot_now`` is now false for a mount, a workload uses it and no boot mounts it. Add it to ``/etc/fstab``.
minor_changes:
  - >-
    bcd_converge role - ``tasks_from: with_reboots`` reboots a host as its units need, and replaces the tasks that a
    play had to copy from the README.
  - >-
    Maintenance - ``process:NAME`` in ``bcd_maintenance_servers`` or ``bcd_maintenance_jobs`` declares a program.
  - >-
    Maintenance - the skip for a job names its process, its user and the evidence. ``kube_node`` returns them as
    ``work``.
bugfixes:
  - >-
    Reboots - ``patch``, ``reboot`` and ``reboot_now`` ended jobs without a GPU unless their name suggested training.
    They now spare any program that works and that no boot starts again, the jobs of batch systems, and every virtual
    machine on ``/dev/kvm``.
  - >-
    Reboots - ``ssh train``, or an idle ``training_portal.py`` in an enabled service, kept its host from a reboot.
  - >-
    reboot_now - it was true under a job in ``bcd_maintenance_jobs``, and under a mount that the boot does not make. It
    was false under a server in ``bcd_maintenance_servers``.
  - >-
    Drains - ``torchrun`` in the pod of a StatefulSet, as in a Kubeflow notebook, was evicted. That pod is now a job.
  - >-
    Verification - with ``*`` among the servers, a service that ``default.target`` wants was not verified.
  - >-
    Pauses - after a killed run, a boot or the next run started a service that had been disabled since.
