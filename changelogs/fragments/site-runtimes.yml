---
minor_changes:
  - >-
    container_toolkit, k8s_join - The plan names the keys of containerd and CRI-O that change, and an edit
    that changes none restarts nothing.
  - host_doctor - The check ``runtimes`` finds a drop-in of bcd that overrides your settings of containerd or CRI-O.
bugfixes:
  - >-
    container_toolkit - An existing ``nvidia`` runtime of containerd or CRI-O keeps its settings. ``SystemdCgroup`` was
    turned off on EKS and with kubespray's ``systemdCgroup``, and a custom binary was replaced. The next converge
    repairs such hosts.
  - container_toolkit - A new CRI-O runtime gets the default runtime's ``monitor_path``, which CRI-O may need to start.
  - container_toolkit, k8s_join - containerd 2.4, which has no ``enable_cdi``, is known to support CDI.
  - container_toolkit, k8s_join - A file in ``conf.d`` that containerd does not import no longer counts as configured.
  - container_toolkit, k8s_join - containerd's cgroup driver is not switched under a kubelet that runs with cgroupfs.
