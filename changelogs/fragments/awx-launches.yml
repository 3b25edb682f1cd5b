---
minor_changes:
  - awx_setup - creates the templates ``bcd health`` and ``bcd verify`` if the project has their playbooks.
  - >-
    awx_setup - ``bcd_awx_root_credentials`` gives ``reboot``, ``rollout`` and ``verify`` their own credentials, so that
    the other templates can run without sudo.
  - An AWX job warns of variables that AWX kept after they were deleted from ``group_vars/all``.
bugfixes:
  - >-
    awx_setup - survey defaults overrode the inventory, so an untouched form lifted a pool's disruption limit, drain and
    dry run. Every question is now optional and has no default. Run ``awx_setup`` again, and clear the answers that your
    own schedules have saved.
  - >-
    awx_setup - the inventory sync fails, instead of deleting every host, if the image lacks the collection or the
    FleetConfig has a name that the plugin does not read.
  - awx_setup - reverts a manual limit or tags on its templates, workflow and schedule.
  - The playbooks fail for a mistyped name in the extra variable ``bcd_hosts``. They used to succeed without a host.
  - The playbooks fail if a FleetConfig was not read, for example because of a YAML syntax error.
  - The example rulebook reacts to the alert ``BcdGpuUnhealthy``, and works with sliced templates.
  - bcd_config - ansible-core 2.22 no longer prints ``$REDACTED$`` for each ``*`` after the account is created.
