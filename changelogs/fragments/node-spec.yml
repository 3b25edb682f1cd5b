---
minor_changes:
  - >-
    converge and plan - ``bcd_node_spec_dir`` or ``bcd_node_spec_file`` gives each host a NodeSpec in JSON, signed
    or not. Ansible does not evaluate its text, and a section that it lacks is left alone. Each host gets a NodeStatus
    in ``bcd_node_status_dir``, and the next spec can acknowledge its events. ``rollout`` and ``reboot`` read the same
    files. See ``docs/control-planes.md``.
