---
minor_changes:
  - nvidia_driver, fabric_manager - support driver 620, whose Fabric Manager and IMEX have versions of their own.
  - nvidia_driver - support AlmaLinux's signed ``kmod-nvidia-open``.
bugfixes:
  - nvidia_driver - follow rpms that were merged into another, such as ``nvidia-driver-common`` from branch 610.
  - nvidia_driver - refuse ``open=false`` before any change for branches after 610, which have no proprietary module.
  - nvidia_driver - upgrade ``dkms`` if NVIDIA's packages need a newer one. bcd's own apt pin prevented that.
  - nvidia_driver - if a ``cuda`` metapackage depends on the old driver, say how to proceed and keep the CUDA toolkit.
