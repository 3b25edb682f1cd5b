---
breaking_changes:
  - >-
    nvidia-driver - a change of ``branch`` or ``version`` fails with "This host limits its driver by apt's preferences",
    which bcd used to override. Change the pin first.
  - >-
    nvidia-driver - ``branch: auto`` fails on a bare host with "the disabled dnf module nvidia-driver", which bcd used
    to enable. Run ``dnf module reset nvidia-driver``, or name a branch.
  - >-
    patch playbook - the summary says "Driver ... is kept back. This host limits its driver by". A patch used to
    override your apt preference and remove your ``nvidia-driver-pinning`` package. To get the driver, lift the pin.
bugfixes:
  - >-
    nvidia-driver - with a negative apt pin on a dependency of the newest driver, the run failed with "held broken
    packages". ``branch: auto`` now takes a driver that apt can install.
  - >-
    nvidia-driver - with ``hold``, bcd took a dnf versionlock that you had set before the first installation for its
    own, and a patch lifted it.
