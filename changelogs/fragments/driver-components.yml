---
minor_changes:
  - nvidia_driver - the option ``components`` adds video (NVENC, NVDEC), graphics (OpenGL, EGL, Vulkan) or the X driver.
    The doctor's check ``driver-components`` finds hosts that lost them.
bugfixes:
  - nvidia_driver - a driver change moves every installed package of the driver, including video, graphics, the X
    driver, 32-bit libraries and metapackages. Earlier releases removed them on Ubuntu. If a component has no successor,
    the change fails before any package changes, and prints the command that removes the component.
  - nvidia_driver - a driver change stays with NVIDIA's packages, as on DGX OS, or with Ubuntu's server or desktop
    series and its signed modules. To leave NVIDIA's packages for the distribution's, set ``version``.
  - nvidia_driver - a warning says when the default of ``open`` changes the installed kernel module's flavor. The wait
    for a reboot says when new GPU programs fail until then.
  - nvidia_driver - NVIDIA's pinning package moves with the driver, and no longer moves while the change is refused or
    postponed. With ``version``, it pins that version, including ``nvidia-persistenced`` and ``nvidia-modprobe``.
  - nvidia_driver - the lock on an earlier driver's firmware package is lifted.
  - nvidia_driver - a run completes a driver change whose apt transaction was killed while it unpacked packages.
