---
bugfixes:
  - >-
    nvidia_driver - ``hold: false`` unlocks the driver and the kernel beside Fabric Manager too. Ubuntu's Fabric Manager
    is unlocked with them, so system updates now move all three. To keep them locked, set ``hold: true``.
  - nvidia_driver, container_toolkit, fabric_manager - say how to lift the package locks that outlast ``version``,
    ``hold`` or the unit.
  - fabric_manager - warn if the driver's ``hold_kernel`` overrules this module's.
