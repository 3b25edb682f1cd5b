---
breaking_changes:
  - >-
    host_section module, bcd_converge role, converge playbook - a task fails if a unit waits as ``Busy`` or
    ``NotReady``, or for a reboot that cannot help. It used to pass with a warning, and the next task ran. NodeSpecs and
    check mode are not affected. To let such a run pass, set ``fail_on`` or ``bcd_converge_fail_on`` to ``failed``.
  - >-
    the units' modules - a task fails for the same waits, such as a mistyped sysctl, a MIG layout on a busy GPU, or a
    join without a token. To let it pass, register its result as ``unit`` and add ``failed_when: unit.reason is
    defined``.
  - >-
    host_section module, the units' modules - ``reboot_now`` is false while a reboot would end a job, a hold's workload,
    a virtual machine, or a pod that has a GPU or is a job, so a play that tests it leaves such a host up. To reboot
    regardless, test ``reboot_required``.
minor_changes:
  - >-
    host_section module, the units' modules - a wait for a reboot names the work that the reboot would end in
    ``running_work``.
  - >-
    bcd_converge and bcd_devices roles - the line that lists a host's changes names removed units and released holds, in
    place of the warnings about them.
  - >-
    awx_setup playbook - the workflow's last ``converge`` also follows a ``reboot`` job that has failed, so one host
    does not keep the others from finishing. Give the template ``bcd reboot`` a notification to learn of its failures.
bugfixes:
  - >-
    bcd_converge role - a message with the words "unit in only" had ``bcd_converge_only`` in place of the word "only".
  - >-
    README - its play failed a host that needs two reboots, and rebooted a host under a job.
