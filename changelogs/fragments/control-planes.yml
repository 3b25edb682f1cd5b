---
minor_changes:
  - awx_setup - ``bcd_awx_node_specs`` also creates templates that reboot and roll out from the NodeSpecs of a launch.
bugfixes:
  - >-
    A run without a NodeSpec no longer removes the units and holds of complete specs, and without units it uses the
    accepted ones. ``bcd_converge_take_over`` and ``bcd_devices_take_over`` override that. Until a host gets its next
    spec, only ``bcd_node_spec_complete`` protects it. On a host with the helper, run ``enroll`` first.
  - >-
    With ``bcd_node_spec_complete``, a spec may only acknowledge events, and ``"complete": false`` counts. Other content
    at the accepted generation removes no unit or hold without ``allow_older_generation``. A spec with
    ``acknowledge`` empties a node that has units only if it also says ``"host": []``.
  - The NodeStatus of a check run has the host's ``inventory``.
  - In a job of AWX or ansible-runner, advice names variables instead of a command line.
