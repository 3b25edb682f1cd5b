---
minor_changes:
  - container_toolkit - ``defaultRuntime`` makes ``nvidia`` the default runtime of Docker, containerd and CRI-O.
