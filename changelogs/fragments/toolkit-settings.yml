---
minor_changes:
  - container_toolkit - ``defaultRuntime`` makes ``nvidia`` the default runtime of Docker, containerd and CRI-O.
  - container_toolkit - ``version`` upgrades or downgrades all the toolkit's packages together, and locks them.
  - The doctor and ``gpu_verify`` warn of ``no-cgroups = true``, with which root's ``--gpus`` containers get no GPU.
