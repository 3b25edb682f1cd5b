---
bugfixes:
  - nvidia_driver - a pinned driver can now be changed on dnf and zypper. The locks on its dependencies stayed in place.
  - nvidia_driver, fabric_manager, container_toolkit, k8s_join - packages now install with dnf5, and with dnf plugins
    that print to standard output, such as NVIDIA's.
  - nvidia_driver - ``kernel-devel`` is no longer locked with the driver, and the lock that release 0.1.0 set is lifted.
  - nvidia_driver - the headers of other kernel flavours, such as ``+64k``, are found, and DKMS builds the module when
    the running kernel has headers but no module.
  - nvidia_driver - zypper can go back to an older version, and removes the previous driver's kernel module package.
  - nvidia_driver - packages are no longer installed over a driver from a ``.run`` file or NVIDIA's vGPU software. The
    task is refused and says how to proceed.
  - nvidia_driver, fabric_manager - a package lock that an administrator sets from now on stays. If it blocks a change,
    the task fails with the command that removes it.
  - nvidia_driver, fabric_manager - locks and module streams stay as they are while ``max_disruption`` holds an
    installation back. The steps that change them report the installation's disruption.
  - fabric_manager - the old package is replaced when its name changes between branches 570 and 580.
