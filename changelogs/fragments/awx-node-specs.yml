---
minor_changes:
  - >-
    The playbook ``node_specs`` applies the NodeSpecs in ``bcd_node_specs_base64``, and returns the statuses in the
    statistic ``bcd_node_statuses``. With ``bcd_awx_node_specs``, ``awx_setup`` creates a job template for it.
  - >-
    ``converge`` and the maintenance playbooks refuse a spec in an unread variable such as ``bcd_node_spec``, where they
    warned and applied the inventory. A site's own play, and a variable that one of bcd's refers to, are not affected.
