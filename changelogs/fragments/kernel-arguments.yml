---
minor_changes:
  - >-
    The new unit ``kernel-arguments`` and its module ``kernel_arguments`` manage an ordered list of kernel arguments on
    every supported boot loader.
  - >-
    host_config, bcd_config - ``allowed_kernel_arguments`` and ``bcd_config_allowed_kernel_arguments`` extend the short
    list of kernel arguments that the helper accepts without a signed spec.
bugfixes:
  - The FleetConfig schema accepts ``vfio`` in a pool's ``overrides``.
  - >-
    Boot arguments are no longer added twice if ``/etc/default/grub`` assigns ``GRUB_CMDLINE_LINUX`` on two consecutive
    lines.
