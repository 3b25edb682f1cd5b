---
bugfixes:
  - patch playbook - the advice for the controller's own host had no ``--limit``, so following it drained and rebooted
    workers that were already patched.
  - patch and reset playbooks - the command printed after a run by hand also took the hosts that the run had finished.
  - reboot playbook - the advice to use a new ``bcd_reboot_request`` for one host rebooted every host.
  - rollout playbook - the printed rollback also changed hosts of other pools.
  - status, converge, plan and doctor playbooks - the command for one host's unfinished maintenance ran on the whole
    inventory. It now has ``--limit``, and stays on one line.
  - doctor playbook - a printed command lacked the run's inventory and login.
  - maintenance playbooks - under AWX, a job with host names in ``bcd_hosts`` did not count the other hosts without
    ``bcd_pool``, so it could exceed the disruption budget or take down a second control node.
  - reboot and reset playbooks - with ``--limit`` of a healthy host, they said only that nothing is left to do. They now
    print the command with ``bcd_reboot_request`` or ``bcd_reset_gpus``.
  - reset playbook - it said that nothing is left to do for a GPU that needs a reboot.
  - converge playbook - the way to cancel a change that a rollout holds back named no command.
