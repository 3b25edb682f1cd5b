---
breaking_changes:
  - >-
    enroll playbook - a new host gets no helper unless it has an authorized key, a member or a pin. Nobody could use
    that helper, and ``doctor`` failed the host for it. A helper that is there is still upgraded. To install it
    regardless, or to get the ``bcd`` command without the agent, set ``bcd_enroll_helper`` to true.
  - >-
    rollout playbook - a run fails with "The host has an unfinished change" if ``bcd_converge_only`` or ``--skip-tags``
    leaves out a unit of a failed or interrupted rollout. It used to return the host to service without that unit's
    change. Run it without the selection.
  - >-
    rollout, patch, reboot and reset playbooks - an unattended run fails with "Its dry run would keep this unattended
    run from changing any other host" if only some hosts have a ``dry_run`` variable. It used to change no host, and
    pass. Remove the variable from those hosts.
  - >-
    patch playbook - a variable such as ``bcd_patch_dry_run`` or ``bcd_patch_window`` sets its option even if the
    template of another variable mentions it. It used to be ignored then, so a dry run could reboot the host. If the
    variable is your own and means something else, rename it.
bugfixes:
  - >-
    rollout, patch, reboot, reset and node_specs playbooks - a host with a space, a colon or a comma in its name was
    left out, and the run passed. The ``--limit`` of an advised command missed it too.
  - >-
    awx_setup playbook - a run without ``bcd_awx_credentials`` detached the templates' credentials. They now stay, and
    only an empty list detaches them.
  - >-
    converge playbook - with ``--tags``, the advised retry of a failed rollout selected only the tagged units.
  - >-
    patch playbook - after one run with the controller's clock ahead, scheduled runs patched no host until that date,
    and reported none as overdue. A date in the future now counts as unknown.
