---
breaking_changes:
  - >-
    18. If ``container-toolkit`` now waits with "CRI-O has not started" or "has no nvidia runtime for its pods", that
    runtime gives no pod a GPU. Follow the message, or list only the other runtimes in ``runtimes``.
minor_changes:
  - >-
    doctor - the check ``boot-order`` names an ordering cycle of systemd that includes a service of bcd.
bugfixes:
  - >-
    Boot services - ``nvidia-persistenced`` or a service of bcd did not start at boot ("Found ordering cycle") if a site
    ordered ``nvidia-cdi-refresh`` or DCGM before that daemon or Fabric Manager. The next pass follows the site's order.
  - >-
    container_toolkit - the unit converged although CRI-O had failed.
  - >-
    container_toolkit - an ``nvidia`` runtime of CRI-O, k3s or RKE2 counted as working although its program was gone.
  - >-
    container_toolkit - k3s and RKE2 were restarted, or waited for, although a file in ``config-v3.toml.d`` or
    ``config.toml.d`` had the ``nvidia`` runtime or made it the default.
  - >-
    vfio - the PCI address of a selected GPU's audio function was refused with "matches no GPU".
  - >-
    Migration guide - its settings gave the open modules in place of ``cuda-drivers-580`` and ``nvidia.nvidia_driver``,
    the server series in place of ``ubuntu-drivers install``, and no NVENC, OpenGL or X driver in place of
    ``nvidia-driver-580``.
