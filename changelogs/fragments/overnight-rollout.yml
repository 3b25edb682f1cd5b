---
minor_changes:
  - The new playbook ``reset`` drains a host, resets its sick GPUs, verifies them and returns the host to service.
  - >-
    ``rollout`` has a soak time, ``bcd_rollout_soak``, and probes the changed hosts again before each wave. ``rollout``
    and ``reboot`` fill a free place in the budget at once, print a line for each stage of a host, and always end with a
    summary and the next command.
deprecated_features:
  - The playbooks no longer use the ``rollout_*`` and ``reboot_*`` filters and the ``rollout_options`` lookup.
bugfixes:
  - A second ``rollout`` or ``reboot`` leaves the pool of a live run alone.
  - A host that someone uncordoned or resumed after its drain is no longer changed or rebooted.
  - A Kubernetes hold without pods no longer keeps its host from ``rollout`` and ``reboot``.
  - A broken host no longer stops a rollout in other pools.
  - A rollout no longer removes a unit that was applied while the host drained.
  - A host whose reboot failed its verification is no longer returned to service by a run that skips it.
  - The agent's pass after a reboot no longer fails the host by holding its lock.
  - "``bcd_reboot_again`` reboots a host whose last reboot was not enough, also before the next ``converge``."
  - The summary of a rollout says what a failed host has now, and what a rollback left in force.
