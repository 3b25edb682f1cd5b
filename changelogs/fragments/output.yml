---
minor_changes:
  - With Ansible's default callback and in AWX, the playbooks print previews, findings and summaries as plain lines.
    Other callbacks get them in ``msg``, as before.
  - With the default callback, maintenance, ``doctor``, ``health`` and ``verify`` state an error once.
    ``-v`` repeats it.
  - verify - a host that does not pass no longer counts as ``ignored`` in the recap, only as ``failed``.
bugfixes:
  - Messages name the containers of Docker and Podman instead of their scopes or IDs, and the owner of a rootless one.
    A Docker server gets no advice about pods or Slurm.
  - Maintenance reports the cause of a failed task of yours, such as the log of a module build, instead of
    ``non-zero return code``.
  - container_toolkit - no longer warns of losing the CDI name of a whole GPU that was already in MIG mode.
