---
minor_changes:
  - patch playbook - every option has a name with the prefix ``bcd_patch_``, such as ``bcd_patch_window``, which was
    refused as an "Unknown variable". It overrides ``bcd_reboot_*``. Run ``awx_setup`` again, so that the survey's
    answer overrides ``bcd_patch_max_unavailable``.
  - patch, reboot, rollout, reset - a failure was one long paragraph. Its cause, what is out of service and the fix now
    each have a line.
  - patch, reboot, rollout, reset - ``--check`` ended with "No host was rebooted". The preview now comes last.
  - patch playbook - ``--diff`` lists one package a line.
  - patch, reboot, reset - an ordinary run prints no ``skipping`` tasks.
bugfixes:
  - playbooks - the ``fatal:`` line said only "The summary has the reason" or "The lines above have the reason". It now
    has the cause.
  - patch, reboot - a canary that fell sick failed the next host with ``CanaryFailed``. The canary now fails, with the
    command that returns it to its old kernel, and the other hosts are skipped with that code.
  - patch, reboot - a lost mount or a failed server was answered with the way back to the old kernel.
  - patch, reboot, rollout, reset - "Timed out waiting for last boot time check" now says what to check, and gives the
    timeout's variable with a value.
  - patch, reboot, rollout, reset - a host with an idle notebook kernel advised to "let that work end", which never
    happens.
  - patch, reboot - a host without a GPU printed "Testing the GPUs" and "Waiting for the GPU clients".
  - patch, reboot - during a long download, the progress line repeated the step before it.
  - AWX - ``Next:`` advised variables that the template refuses, and the artifacts advised ``-e``.
