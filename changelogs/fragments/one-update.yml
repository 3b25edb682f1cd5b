bugfixes:
  - reboot playbook - ``bcd_reboot_update_system`` and ``bcd_reboot_update_driver`` ignored ``bcd_patch_exclude``, and
    so installed and booted a kernel that the site had excluded.
