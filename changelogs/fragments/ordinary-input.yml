---
minor_changes:
  - Every option that names GPUs accepts an index, a UUID, a PCI address in the spelling of any common tool, or ``all``.
  - Timeouts accept durations such as ``10m``, and ``bcd_rollout_canary`` accepts a percentage.
  - >-
    ``repository`` accepts ``true`` and ``false``, the proxy ``host:port`` and ``false``, a verdict a bare Xid number
    and any case, and a pool's ``hosts`` a list.
  - Messages name the variable of the role or the flag of ``bcd`` instead of the module's option.
security_fixes:
  - >-
    The agent, host_reapply, gpu_reset and a rollback no longer use a package source that root has taken off
    ``allowed_sources``. The agent no longer signs events with a ``signing_key`` that root has replaced or removed.
bugfixes:
  - An index in the settings waits, instead of selecting another GPU, after libvirt has taken a GPU from the driver.
  - The MIG gate of a FleetConfig counts the GPUs of the vfio unit in an index, as the host does.
  - An index in ``gpu-settings`` or ``mig-layout`` waits, instead of selecting the next GPU, after a card was lost.
