---
minor_changes:
  - >-
    rollout, reset - a host with a server, an idle GPU client or a DaemonSet in the way is skipped before its drain, and
    the summary names the service or container to pause. With ``bcd_reset_allow_reboot``, ``reset`` reboots instead.
  - >-
    rollout, reboot, reset - ``bcd_rollout_fail_on_skipped`` and its namesakes make skipped hosts fail the run.
    A skipped host that is half changed, or whose driver does not match its library, always does.
  - host_info - each tenant has ``pid``, ``service``, ``container``, ``permanent`` and ``renders``.
bugfixes:
  - >-
    rollout - a display server or a monitor no longer prevents the reboot after a driver change, which left the host
    without a working driver.
  - rollout - wait for programs that render with OpenGL or Vulkan, unless ``bcd_rollout_ignore_processes`` is set.
  - rollout - repair an idle host whose driver an unattended upgrade has replaced, instead of skipping it.
  - rollout - with ``bcd_rollout_ignore_processes``, a model server that starts at boot no longer fails the host.
  - >-
    rollout - a skipped host keeps its mark, so that ``converge`` does not replace the driver under its jobs. The option
    ``ignore_rollout`` overrides that.
  - >-
    rollout - skip a host whose CDI spec the change would outdate, instead of failing it after the drain. If your own
    service regenerates the spec for a new driver, set ``bcd_rollout_ignore_cdi_specs``.
  - >-
    nvidia_driver, fabric_manager - a package change waits until a Slurm node with your own ``gres.conf`` is drained,
    because jobs that started on it failed. Drain the node, or use ``rollout``.
  - >-
    rollout - a driver change no longer loses MIG devices that bcd does not manage. It reboots the host if a service
    creates them at boot, and otherwise skips it, unless ``bcd_rollout_ignore_lost`` has ``devices``.
