---
bugfixes:
  - k8s_join - The unit waits while another ``--node-ip`` overrides ``node_ip``, and checks the running kubelet's flag.
  - >-
    sysctl, kernel_modules, k8s_join, cpu, hugepages - A setting that a later ``sysctl.d`` or ``modprobe.d`` file or
    tuned's profile undoes at boot is no longer reported as converged. The unit waits and names the file or profile.
  - hugepages - Pools of other sizes count against the host's memory, and your own mount of the pages is kept.
security_fixes:
  - container_toolkit, k8s_join - Only root can read a containerd 1.x drop-in that repeats registry credentials.
