---
breaking_changes:
  - >-
    container-toolkit - without ``cdiOnly``, a new host lets any container take any GPU through
    ``NVIDIA_VISIBLE_DEVICES``, because the toolkit's policy stays as it is. If you omitted the setting to keep users
    from each other's GPUs, set ``cdiOnly: true``. A host that accepts only CDI keeps that. The default is still true in
    a NodeSpec or FleetConfig, with bcd's device plugin, and through the helper unless root has set ``allow_non_cdi``.
bugfixes:
  - container-toolkit - with no settings, ``docker run --gpus all`` started its container without a GPU.
