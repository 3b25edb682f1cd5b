---
minor_changes:
  - Every pass, ``status`` and ``doctor`` report a default boot entry that will not work, with the commands that repair
    it. See the condition ``NextBootBroken``, the metric ``bcd_next_boot_broken`` and the alert ``BcdNextBootBroken``.
  - host_info - ``availability`` also returns ``next_boot``.
  - A host whose NVIDIA module DKMS or akmods builds at boot no longer needs ``bcd_reboot_without_driver``.
bugfixes:
  - A change of kernel arguments could make a half-installed kernel the default. It now fails instead.
  - reboot, rollout, reset - a host is not rebooted into a kernel that is half installed, lacks its initramfs, or has a
    mismatched or untrusted NVIDIA module. ``bcd_reboot_ignore_next_boot`` overrides that.
