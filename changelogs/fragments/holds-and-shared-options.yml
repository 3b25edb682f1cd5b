---
bugfixes:
  - cdi_holds, bcd_devices - an edit of a bound hold, such as another GPU or other limits, was ignored in silence. Every
    run and ``status`` now warn of it, and say how to change the hold.
  - cdi_holds, bcd_devices - warn if a bound hold's assignment names a device that the host lacks, or if ``slot_count``
    or ``passthrough`` excludes a device that stays held.
  - cdi_holds, bcd_devices - warn if a hold is not released, because the run lacks root or a malformed assignment names
    its device.
  - cdi_holds, bcd_devices - warn if ``passthrough`` is ignored because there are no assignments.
  - cdi_holds, bcd_devices - the bind of a Kubernetes hold warns that its ``cpus``, ``cpu_millis`` and ``env`` reach no
    pod.
  - "sysctl, kernel_modules, kernel_arguments - ``state: absent`` with ``exclusive: false`` and no settings removed
    nothing, and reported ``ok``. It now warns."
  - "sysctl, kernel_modules, kernel_arguments - a removal of the whole unit no longer advises ``exclusive: false``."
  - "unit modules - warn if ``state: gathered``, or a removal of the whole unit, ignores the task's settings."
  - "unit modules - warn if a task with ``exclusive: false`` drops earlier settings because its unit cannot merge them."
  - k8s_join - the examples failed for lack of ``allowed_clusters``.
  - cdi_holds - the examples set ``fail_on``, so that a failed assignment stops the play.
  - docs - name the boolean ``container_use_xserver_devices``, without which SELinux denies a container its GPU.
