minor_changes:
  - >-
    bcd_converge role, host_section, host_plan - with the new ``bcd_converge_spare_driver`` (``spare_driver``), an edit
    of ``branch`` no longer breaks ``nvidia-smi`` and new containers on a host whose GPUs are in use. The driver waits,
    and the run prints the rollout. The README's inventory and ``gpu_server.yml`` set it.
  - >-
    bcd_converge role, host_section, host_plan - the result has ``state``, with the values of the units' modules.
  - >-
    bcd_converge role - when a second include removes the units of the first, the warning names
    ``bcd_converge_keep_units``.
  - >-
    gpu_server.yml - the example changes the driver of a host whose GPUs are idle, as ``converge`` does.
