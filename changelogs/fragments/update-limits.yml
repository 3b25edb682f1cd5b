---
bugfixes:
  - >-
    patch and reboot playbooks - the update moved an undeclared driver to the newest branch, even one that does not
    support the host's GPUs. It now keeps its branch while a source offers that. Use ``rollout`` to change the
    branch.
  - >-
    patch and reboot playbooks - if the driver did not build for a new kernel, every later update failed, even with
    that kernel excluded. The first failure now prints how to go on without it.
  - >-
    patch and reboot playbooks - a host that boots an older kernel on purpose never counted as patched, although its
    kernels were in ``bcd_patch_exclude``.
  - >-
    patch and reboot playbooks - a kernel that does not fit into ``/boot`` failed the update after the drain. It is
    now refused beforehand, unless removing old kernels makes room.
  - >-
    patch and reboot playbooks - a pattern in ``bcd_patch_exclude`` that matches no package, such as ``nvidia-.*``,
    was ignored without a warning.
