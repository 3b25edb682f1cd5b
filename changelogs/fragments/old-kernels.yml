---
minor_changes:
  - host_doctor - the check ``old-kernels`` names the kernels that have piled up on an apt host, and the command that
    removes them.
bugfixes:
  - nvidia_driver - on apt, the kernels, headers and prebuilt modules that bcd installs no longer count as manually
    installed, so ``autoremove`` removes old ones. Run ``doctor`` to find those of earlier releases.
