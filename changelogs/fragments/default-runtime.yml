---
bugfixes:
  - container_toolkit - warn if ``default_runtime`` has no effect. On k3s, RKE2, k0s and MicroK8s, the warning names the
    distribution's own setting.
