---
minor_changes:
  - The README's inventory now has branch 595, and also serves ``docs/examples/gpu_server.yml`` and the maintenance
    guide. If an earlier copy of that example set your host up, add ``defaultRuntime`` to the inventory to keep
    Docker's default runtime.
bugfixes:
  - The example ``gpu_server.yml`` could reboot a host under a training run when it ran again with another branch. It
    now skips hosts with workloads, and never replaces a loaded driver. Replace your copy to get this fix.
  - The example ``gpu_server.yml`` admits NVIDIA's dkms on Ubuntu, waits at least 15 minutes for a locked apt, and
    installs CUDA 13.3 on Ubuntu 26.04.
