---
removed_features:
  - >-
    filter plugins - the collection has no public filter any more; the manual taught none. Calling one fails with a
    message that names its successor. Inventories that AWX has synced from a FleetConfig keep working.
  - >-
    lookup plugins - ``check_vars``, ``program``, ``role_var`` and ``rollout_options`` are removed, and ``host_labels``
    is private and has lost its option ``needed``. ``converge_units`` is the only public lookup.
breaking_changes:
  - converge_units lookup - it refuses the option ``managed``, which only bcd's playbooks set. Remove it.
