---
major_changes:
  - >-
    patch playbook - it installs a new kernel, and builds its DKMS modules, while the host is still in service. If that
    fails, the host fails in service and boots its old kernel, where it used to stay down with a broken next boot.
