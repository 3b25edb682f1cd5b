---
bugfixes:
  - >-
    patch playbook and nvidia_driver - the advice to set ``version``, as after a bad driver, led to a refusal with
    ``branch: auto``. It now says to set ``version`` instead of ``branch``.
  - >-
    rollout playbook - on a host whose patch had failed, refused settings gave ``No change is needed`` and exit status
    0. The run now fails with the refusal. A host that is skipped, as for a cordon, shows its refusal too.
  - >-
    patch playbook - after ``version`` of ``nvidia-driver`` was deleted or changed in the inventory, a host kept the
    old driver and was ``Up to date``. It now fails before its drain, and the run names ``converge`` or ``rollout``.
    A ``version`` that stays names the newer driver that it keeps back.
  - >-
    patch playbook and nvidia_driver - on RHEL with precompiled kmods, the advice to converge with ``hold: false``
    installed a kernel without a module. Until NVIDIA offers that kmod, bcd says that the kernel waits for it.
