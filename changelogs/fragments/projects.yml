---
bugfixes:
  - >-
    The playbooks stop before any change if ``group_vars`` or ``host_vars`` beside your playbook have a ``bcd_``
    variable that Ansible does not pass to them. Move the folders beside the inventory, or set
    ``bcd_ignore_project_vars``.
  - A playbook that cannot obey a unit's tag says so, instead of running no task.
  - >-
    Every printed command keeps the run's login and vault options. Jobs of AWX are advised variables instead of ``-e``.
