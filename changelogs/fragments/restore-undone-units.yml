---
minor_changes:
  - rollout, reboot and reset playbooks - restore every applied unit that the work has undone, and name them in the
    preview. A GPU unit that cannot be restored fails the host, unless the playbook's ``ignore_lost`` has ``units``.
bugfixes:
  - A converge of the driver alone now warns that it has destroyed the devices of ``mig-layout``.
  - rollout and reboot playbooks - a new driver no longer applies a left-out unit's MPS, MIG layout or ``cdiOnly`` that
    was only waiting.
