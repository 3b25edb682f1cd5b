---
bugfixes:
  - mig_layout - A layout that ``max_disruption`` held back is no longer applied by the next boot.
  - >-
    mig_layout - A new layout is refused if NVIDIA's device plugin could not offer it with its ``migStrategy``, or if
    ``nvidia-mig-manager.service`` or a boot script would undo it. The message names the setting or service to change.
  - >-
    mig_layout - After a change, the unit waits until NVIDIA's device plugin, or a slurmd with your own ``gres.conf``,
    has restarted. They kept handing out the old devices. A rollout restarts the plugin itself.
  - >-
    mig_layout, nvidia_driver - If a change outdates a CDI spec that ``container_toolkit`` does not manage, the unit
    runs an enabled ``nvidia-cdi-refresh.service``, or waits until you generate the spec again or remove it.
  - mig_layout - MIG mode waits until you recreate or remove stopped Docker containers that request the whole GPU.
  - mig_layout - The unit waits while your ``gres.conf`` lists a GPU in MIG mode as a whole.
  - rollout - A new MIG layout skips a Slurm node that has your own ``gres.conf``. Drain it and use ``converge``.
  - gpu_sharing - Starting MPS warns that the GPUs become exclusive.
  - gpu_settings - The unit is not converged while a service or cron line sets another power limit at boot.
  - gpu_sharing - MPS is refused beside another MPS daemon, and on GPUs that NVIDIA's device plugin already shares.
  - vfio - A GPU stays on the host while your ``gres.conf`` lists it, even on a drained node.
