---
bugfixes:
  - kernel_modules, nvidia_driver - dracut's generic initramfs lacked their ``modprobe.d`` files. The next run adds a
    file to ``/etc/dracut.conf.d``, and rebuilds an affected initramfs without asking for a reboot.
  - sysctl - waits while ufw or Apport resets a managed parameter at boot.
  - fabric_manager - the locked Fabric Manager follows an updated driver at boot, through bcd-fabric-manager.service.
