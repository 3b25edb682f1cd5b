---
bugfixes:
  - >-
    agent - no longer installs a driver that needs a reboot over one that works, and begins nothing disruptive on a host
    with running or unfinished maintenance. Use the ``rollout`` playbook, or ``converge``.
  - agent - leaves a new MIG layout to a playbook if NVIDIA's device plugin or the site's slurmd must restart for it.
  - >-
    mig_layout - a new layout waits while NVIDIA's device plugin offers the GPU on a Node in service, where new pods got
    devices that no longer existed. To go ahead, cordon the Node, use the ``rollout`` playbook, or set
    ``ignore_new_pods``.
  - agent - does not begin a waiting unit that a later rollout's section omits, until ``converge`` lists it again.
  - nvidia_driver - ``hold=false`` replaces the pinning package that bcd installed for ``version`` with the branch's.
  - gpu_sharing - MPS that waits for its first start no longer reports ``MPSDown``, which cordoned busy hosts.
  - gpu_health - ``healthy`` is false on a host whose loaded driver does not match its library.
  - >-
    rollout playbook - its settings replace those that waited, also on hosts that it skips or need not change. It takes
    a host that health has cordoned only for a service, and reboots again for a unit that first needed the new driver.
  - >-
    rollout playbook - a rollback restores the driver's earlier settings, package locks and pin. If it changes the
    driver, it undoes a ``mig-layout`` or ``gpu-sharing`` that the rollout added, which returned at the next boot.
