---
bugfixes:
  - patch, reboot - despite ``bcd_reboot_ignore_failed``, a host stopped its pool again if its Node was not Ready,
    its reboot had failed or had no effect, or its state file was unreadable.
  - patch, reboot - with the default budget, the printed command with ``bcd_reboot_ignore_failed`` ended in
    ``BudgetUsedUp``. The advice now includes the budget that the other hosts need.
  - rollout - a failed host that could not be repaired blocked its pool, and the run printed no way past it.
  - patch, reboot, rollout, reset - if a host used up the budget during the run, the message did not name the variable.
