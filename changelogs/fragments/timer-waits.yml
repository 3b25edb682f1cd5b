---
bugfixes:
  - reboot - any patch that finishes a host ends the drain that another request has kept. A host that stays
    drained and without a
    job for a day fails unattended runs with ``DrainedAndIdle``.
  - reboot - an unattended run waits a day for a package source that is down, and soaks from the canary's date.
  - reboot - a sick host gets the next free place in the budget, before any patch.
  - reboot - an unattended run tests a failed host after a boot, once a day, or with ``bcd_reboot_again=true``.
