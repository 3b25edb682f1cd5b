---
major_changes:
  - >-
    The playbook ``patch`` previews and installs the updates of a server or a fleet, with no variable. Its settings are
    ``bcd_patch_every``, ``bcd_patch_since`` and ``bcd_patch_exclude``.
minor_changes:
  - status - the report shows what each host's last patch changed.
