---
minor_changes:
  - host_config, bcd_config - with ``condition_events`` or ``bcd_config_condition_events``, a host journals each change
    of a condition as an event of type ``node.condition.changed``. The role ``bcd_devices`` delivers these events, also
    from a host without holds.
