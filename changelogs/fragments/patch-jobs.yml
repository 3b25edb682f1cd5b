---
minor_changes:
  - awx_setup playbook - creates the template ``bcd patch`` if the project has ``patch.yml`` from ``docs/awx-project``.
  - patch playbook - a running virtual machine keeps its host up unless ``bcd_maintenance_servers`` names it. It must
    then run again after the reboot.
