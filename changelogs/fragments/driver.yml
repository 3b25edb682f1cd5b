---
breaking_changes:
  - >-
    nvidia-driver unit - ``converge``, the role and the module fail with "Driver ... stays" while a job, server,
    container or pod uses the driver that they would replace. Run ``rollout``, or set ``bcd_converge_spare_driver:
    false`` (``spare_driver: false`` for the module). NodeSpecs install the packages as before.
  - >-
    nvidia-driver unit - with ``bcd_converge_spare_driver: true``, a host on which only a display or a monitor uses the
    driver gets the new packages and needs a reboot. To postpone that, set ``bcd_converge_max_disruption: service``.
  - >-
    nvidia-driver unit - a host with the proprietary kernel module keeps it, also in a change to branch 560 or later. To
    change to the open one, set ``open: true``.
  - >-
    nvidia-driver and fabric-manager units - with ``holdKernel: true``, a host whose module is not prebuilt, as with
    DKMS, gets no new kernel. To keep its kernel updates, remove ``holdKernel``.
  - >-
    nvidia-driver unit - ``holdKernel: true`` fails the run beside a prebuilt driver that has no lock. Add ``hold:
    true``.
  - >-
    nvidia-driver unit - ``hold: true`` or ``holdKernel: true`` fails the run with "bcd cannot set the locks" on a
    driver from RPM Fusion, ELRepo or negativo17. Remove the setting for that host.
  - >-
    fabric-manager unit - a ``holdKernel`` that ``nvidia-driver`` overrules fails the run. Move it to ``nvidia-driver``.
  - >-
    gpu-settings unit - an entry of ``gpus`` that an earlier one with other values hides fails the run. Put the narrower
    entry first.
minor_changes:
  - >-
    nvidia_driver module - add the option ``spare_driver``.
bugfixes:
  - >-
    fabric-manager, gpu-settings, mig-layout and gpu-sharing units - they waited for ever on a host without a GPU. They
    skip it when ``nvidia-driver`` does.
  - >-
    kernel-modules unit - ``nvidia_peermem`` and the driver's other modules failed on a host without a GPU. They are
    left out when ``nvidia-driver`` skips the host.
