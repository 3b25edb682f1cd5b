---
minor_changes:
  - >-
    rollout, reboot, reset, kube_node - the lists ``servers`` and ``jobs`` take pods as ``namespace/name`` patterns,
    and pods take the label ``bcd.dev/workload``. A wait for a pod that may never finish prints the line to add.
bugfixes:
  - >-
    rollout, reboot, reset - a declared job blocks a reboot even if it has no GPU. The override is
    ``bcd_maintenance_ignore_declared_jobs``.
  - >-
    rollout, reboot, reset - a container's unknown program that bcd starts again is reported as started over,
    not as restored.
  - >-
    nvidia_driver, container_toolkit, k8s_join, reboot - an expired repository key that bcd installed is fetched
    again, also before an update. Only the same fingerprint is accepted.
