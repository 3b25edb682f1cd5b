---
minor_changes:
  - >-
    nvidia-driver unit - the new setting ``packager`` selects ``ubuntu-server``, ``ubuntu-desktop``, ``distribution`` or
    ``nvidia``. Changing it is a driver change, with its rollout and rollback. ``adopt`` and ``state=gathered`` write it
    where the distribution has a choice.
breaking_changes:
  - >-
    nvidia-driver unit - a bare Ubuntu host that prefers NVIDIA's repository, as with ``cuda-keyring``, gets NVIDIA's
    packages, so that installing ``nvlink5`` no longer removes the driver. Under Secure Boot, a host without an enrolled
    key still gets Ubuntu's signed module. For Ubuntu's packages on every host, set ``packager: ubuntu-server``.
