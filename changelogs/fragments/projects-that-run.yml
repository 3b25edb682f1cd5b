---
bugfixes:
  - playbooks - a run no longer stops with "bcd's playbooks do not get the variables" for a variable that it would not
    read, or for an import that its ``tags`` or ``when`` do not select. ``plan``, ``verify``, ``health`` and ``--check``
    only warn.
  - playbooks - a second inventory no longer stops at the ``group_vars`` of the first. If you moved that folder as 1.5.0
    advised, move it back, because the first inventory has lost its variables, such as its reboot window.
  - playbooks - a unit's tag under ``[tags]`` in ``ansible.cfg`` no longer fails ``status``, ``patch`` or any other
    playbook with "cannot select units".
  - schemas - ``fleet.json`` and a NodeStatus failed the schema of an earlier release. Both schemas now admit new keys
    and codes, so replace your copy once.
