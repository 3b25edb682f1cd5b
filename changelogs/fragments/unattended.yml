---
minor_changes:
  - "``bcd_maintenance_window`` says when ``rollout``, ``reboot`` and ``reset`` may begin to disturb a host."
  - >-
    With ``bcd_reset_allow_reboot``, a failed reset goes on to one reboot. A host that stays sick is tried again only
    after its next boot, or with ``bcd_reboot_again``.
