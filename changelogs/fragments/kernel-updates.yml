---
minor_changes:
  - reboot playbook - ``bcd_reboot_update_driver`` updates a locked driver within its branch, with the kernel of a
    prebuilt module.
  - host_doctor - the check ``kernel-updates`` names a kernel that waits for a locked driver.
bugfixes:
  - nvidia_driver - with a locked driver and a prebuilt module, a system update installed a kernel without a driver.
    The kernel is now locked too, also on hosts that are already held, and a warning names each one that waits.
    ``hold_kernel=false`` opts out.
  - fabric_manager - the lock on Ubuntu's Fabric Manager kept a prebuilt driver back, but not the kernel. The kernel is
    now locked too, unless ``hold_kernel`` is false.
  - fabric_manager - the lock on Ubuntu's Fabric Manager kept only a part of the driver, and a system update moved
    the rest. The whole driver is now locked with it. Update both with ``bcd_reboot_update_driver``.
  - nvidia_driver - with DKMS, the headers follow new kernels without ``hold`` too, and check mode shows them. On
    Debian, a host's first driver can thus bring a newer kernel, unless ``allow_new_kernel`` is false.
  - nvidia_driver - finds the headers of Proxmox's kernels.
