---
bugfixes:
  - kernel_modules, nvidia_driver - dracut's generic initramfs lacked their ``modprobe.d`` files. The next run adds a
    file to ``/etc/dracut.conf.d``, and rebuilds an affected initramfs without asking for a reboot.
  - sysctl - waits while ufw or Apport resets a managed parameter at boot.
  - fabric_manager - warns if a system update can move the driver away from the locked Fabric Manager, or has done so.
