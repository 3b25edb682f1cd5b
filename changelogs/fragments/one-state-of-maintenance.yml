---
bugfixes:
  - >-
    rollout, reboot and reset playbooks - each does its part for a host that another has left, instead of sending you
    back. A reboot recovers a failed reset, and a rollout can change the driver after a failed patch.
  - >-
    The ``Next:`` command follows from each host's state and has the settings that the run advised. ``status`` and the
    report show an unfinished reboot or reset as ``unverified``, and their commands have your inventory.
  - >-
    converge - reports an interrupted patch or GPU clients that were left paused as failed, as ``plan`` and ``status``
    do, unless ``ignore_rollout`` is set. It warns of any other unverified reboot or reset.
  - reboot playbook - a verified reboot no longer shows as unverified in the next run.
