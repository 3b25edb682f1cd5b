---
bugfixes:
  - reboot playbook - with a request, a host that only a unit's reboot takes also keeps its GPU workloads.
    ``bcd_reboot_ignore_processes`` ends them as before.
  - rollout playbook - skip a host whose MPS daemon the new MIG layout would leave without a GPU, unless
    ``bcd_rollout_ignore_lost`` has ``units``. If a driver mismatch hides such a conflict, ask for a reboot first.
  - rollout playbook - a rollback prints its units' warnings and turns MIG off again for MPS. A retry can remove the
    units that it restored.
  - rollout and reset playbooks - the plan names the pending changes that a reboot or reset may complete.
  - nvidia_driver - after an interrupted change is given up, enable the installed driver's dnf module stream again.
  - nvidia_driver - a change from ``version`` to a held ``branch`` replaces the exact pin that bcd installed.
  - maintenance playbooks - a MIG layout that you converge after an interrupted run no longer fails its verification.
