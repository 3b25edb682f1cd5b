---
breaking_changes:
  - >-
    health playbook, gpu_health module - a host fails as ``sick (cannot compute)`` if its installed driver is not
    loaded, does not match its library, or lacks Fabric Manager. It used to pass. To let it pass, set
    ``bcd_health_fail_on`` or ``fail_on`` to ``replace``.
  - >-
    doctor playbook, host_doctor module - such a driver is a failure instead of a warning, and so is a sick GPU on a
    host where ``health`` has never run. To only report them, set ``bcd_doctor_fail_on`` or ``fail_on`` to ``never``.
  - >-
    cdi_holds module, bcd_devices role - a new hold on a sick GPU fails as ``device-unhealthy`` also on a host where
    ``health`` has never run. To bind it regardless, set the health setting ``allow_holds``.
  - >-
    kube_node and slurm_node modules - ``state: drained`` fails while pods or jobs remain, or if the API server does not
    answer. It used to pass, and the next task ran beside them. To let it pass, register its result as ``node`` and add
    ``failed_when: node.reason is defined``.
bugfixes:
  - >-
    rollout playbook - a deleted pod kept its GPU in use, and blocked the host, while the kubelet still had its
    checkpoint entry and its directory.
