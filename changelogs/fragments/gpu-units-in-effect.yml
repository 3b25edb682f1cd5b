---
bugfixes:
  - all units - a step that "succeeded but had no effect" now quotes what its command printed, such as nvidia-smi's
    "Changing power management limit is not supported". So does the wait for a MIG mode that stays pending.
  - gpu_sharing - the first start of MPS and the documentation say that a second user's clients wait for the first
    one's.
  - gpu_sharing - time slicing warns of a GPU in EXCLUSIVE_PROCESS mode, on which a second client fails.
  - gpu_sharing - new settings for time slicing warn if NVIDIA's device plugin still gives each GPU to one pod.
  - gpu_sharing - a GPU that MPS skips because of MIG is a warning when the settings are applied, not only a note.
  - gpu_settings, mig_layout - an entry of ``gpus`` was ignored in silence if an earlier entry matched its GPUs, or if
    the ``vfio`` unit had taken them. That is now a warning.
  - container_toolkit - ``runtimes`` and ``default_runtime`` were ignored in silence for a containerd whose CRI plugin
    is disabled. That is now a warning, unless the unit also configures Docker.
  - container_toolkit - the warning that ``default_runtime`` has no effect appears in every run, not only in the
    first.
  - fabric_manager - the warning that ``nvidia_driver`` overrules ``hold_kernel`` appears in every run, not only in
    the first.
  - k8s_join - a new ``api_server`` was recorded in silence while the kubelet kept the old address. Every run now
    warns until the kubelet has another.
  - k8s_join - the warning that the installed patch release differs from ``kubernetes_version`` appears in every run,
    not only in the first.
  - k8s_join - swap that neither fstab nor systemd enabled gets a warning, because the kubelet does not start if a
    script enables it again at boot.
