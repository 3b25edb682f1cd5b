---
minor_changes:
  - With ``bcd_node_spec_complete``, each NodeSpec is the node's whole desired state. An absent list is empty, an older
    generation changes nothing, and an invalid assignment fails alone. A signed body says ``complete`` itself.
  - A NodeSpec, signed or not, may be proto3 JSON. ``docs/node-spec.schema.json`` describes it.
  - A NodeStatus has ``holds``, ``reason`` and ``skipped``. Its holds, conditions and events cover the whole node, also
    for a spec that has one section or is refused.
  - A run warns when it applies an older generation, and a section that is refused for its age has the ``reason``
    ``StaleGeneration``.
  - host_section, host_plan, cdi_holds - add the option ``complete``.
  - cdi_holds - add the options ``rejected``, ``describe_node`` and ``describe_units``.
bugfixes:
  - After a signed spec with one section, the agent and ``bcd status`` use the last signed spec that has the other.
