---
breaking_changes:
  - >-
    repository - a run waits with "The ... repository is turned off in FILE", or removes bcd's source of the driver, the
    toolkit or Kubernetes. bcd used to add an enabled copy of a source that you had turned off, from which your upgrades
    then took packages such as NCCL. To get that copy again, delete your own definition.
bugfixes:
  - packages - with apt 3 and Apport, a preview could leave the crash report ``/var/crash/apt-edsp.0.crash``.
  - GPU units - bcd no longer queries nvidia-smi for ``driver_version``, which driver 610 deprecates.
  - >-
    nvidia-driver - in an LXC guest, a run failed, or installed kernel headers, DKMS and another driver than the
    hypervisor's. It now installs nothing, checks that the libraries match, and locks their packages.
  - nvidia-driver - a vGPU guest without a driver got the datacenter driver, which cannot run there. It is now refused.
