bugfixes:
  - patch, reboot and rollout playbooks - a host was rebooted into a kernel that lacked a module of ``kernel-modules``,
    ``k8s-join``, ``fabric-manager`` or ``vfio``, as when ``linux-modules-extra`` has no metapackage. The next-boot
    check now reports ``OtherModuleMissing`` and names the package. ``bcd_reboot_ignore_next_boot`` overrides it.
  - maintenance playbooks - a host was verified although a unit that had been converged now failed, such as
    ``kernel-modules`` with "Cannot load kernel module". It now fails with ``RestoreFailed``, unless
    ``bcd_maintenance_ignore_lost`` has ``units``.
  - maintenance playbooks - a declared service that had failed was reported only after up to 21 minutes, while bcd
    waited for the servers that need it. It is now reported at once, unless systemd will start it again. So is a failed
    GPU client, and a container that Docker could not start.
  - reboot and patch playbooks - after a boot, bcd waited 15 minutes for a ``docker compose up`` of which one container
    had exited.
  - reset and reboot playbooks - the last lines advised another reset or reboot for a GPU that these had just not cured,
    even after "bcd does not try again". They now lead from a reset to a reboot, and then to the hardware.
  - rollout playbook - the summary said "Do not use this GPU" of a host that was rolled back and verified.
  - kube_node and maintenance playbooks - in a cluster of one node, a PodDisruptionBudget blocked the drain, and the
    advised ``evict_at_once`` did not help. The message now has the ``kubectl`` command that lifts the budget.
