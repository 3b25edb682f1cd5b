bugfixes:
  - reboot playbook - ``bcd_reboot_update_system`` and ``bcd_reboot_update_driver`` ignored ``bcd_patch_exclude``, and
    so installed and booted a kernel that the site had excluded.
  - reboot playbook - with both of those variables, the last update in ``status`` lacked the packages of the driver.
