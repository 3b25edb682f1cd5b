---
minor_changes:
  - >-
    host_section, host_plan - ``keep_units`` keeps applied units that the section lacks, and ``ignore_rollout``
    (``bcd_converge_ignore_rollout``, ``--ignore-rollout``) applies changes that are held back for a rollout.
  - rollout_state - the states ``planned`` and ``unplanned`` set and remove the fact ``rollout_planned``.
  - The metrics have ``bcd_rollout_phase`` and ``bcd_rollout_interrupted``, with four alert rules.
bugfixes:
  - >-
    ``converge``, the units' modules and the agent hold back a change that an unfinished or failed rollout has planned.
    They used to spread a driver that the canary had rejected.
  - >-
    ``status``, ``plan``, ``doctor`` and the report show an unfinished or failed rollout with its reason and the next
    command. Such a host no longer counts as converged.
