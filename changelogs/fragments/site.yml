---
breaking_changes:
  - >-
    repository - a run waits with "The ... repository is turned off in FILE", or removes bcd's source of the driver, the
    toolkit or Kubernetes. bcd used to add an enabled copy of a source that you had turned off, from which your upgrades
    then took packages such as NCCL. To get that copy again, delete your own definition.
  - >-
    nvidia-driver - a bare host fails with "This host limits its driver by" apt's preferences or dnf's versionlock,
    which bcd used to override. Remove the pin, or name a driver that it allows.
bugfixes:
  - >-
    nvidia-driver - ``branch: auto`` removed a bare host's ``nvidia-driver-pinning`` package or switched its dnf stream,
    and installed another branch. It now follows them. A named branch replaces them only if they exclude it, and warns.
  - packages - with apt 3 and Apport, a preview could leave the crash report ``/var/crash/apt-edsp.0.crash``.
  - GPU units - bcd no longer queries nvidia-smi for ``driver_version``, which driver 610 deprecates.
  - >-
    nvidia-driver - in an LXC guest, a run failed, or installed kernel headers, DKMS and another driver than the
    hypervisor's. It now installs nothing, checks that the libraries match, and locks their packages.
  - nvidia-driver - a vGPU guest without a driver got the datacenter driver, which cannot run there. It is now refused.
