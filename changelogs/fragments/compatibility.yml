---
minor_changes:
  - With ``complete``, ``sign_spec`` signs a node's whole desired state, in which an invalid assignment fails alone.
bugfixes:
  - A site's own variable such as ``bcd_node_spec`` or ``bcd_maintenance_contact`` only gets a warning again.
  - The playbook ``plan`` again emits an event for an unreachable host, for a failed plan and for the holds.
  - After a failed ``verify``, ``bcd_verify`` is a failed result again, and the failure's event has the checks.
  - The ``rollout_*`` and ``reboot_*`` filters and the ``rollout_options`` lookup no longer announce their removal.
  - A plan reports a new hold as "known after mig-layout", or after another unit that it depends on, instead of failing
    it. On a host with the helper, run ``enroll`` first.
