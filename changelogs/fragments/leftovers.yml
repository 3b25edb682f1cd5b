---
breaking_changes:
  - >-
    15. If a run now stops at a line of ``/etc/bcd/config.toml``, that line is not TOML 1.0, as with ``007``, a no-break
    space or a trailing comma in an inline table. Correct it. What ``host_config`` wrote needs no edit.
  - >-
    16. If the device plugin now withholds a sick GPU on a host where ``health`` never ran, recover the GPU. To offer it
    anyway, clear it with ``bcd_health_clear``, or set the health setting ``monitor: false``.
minor_changes:
  - >-
    doctor - the check ``python`` says why tasks are slow under an interpreter that other accounts can modify.
bugfixes:
  - >-
    config.toml - a file that passed on Python 3.15 could be refused on an older Python.
  - >-
    NodeStatus - it lacked ``GpuUnhealthy`` until ``health`` had run on the host.
removed_features:
  - >-
    Roles - ``bcd_converge_mode`` and ``bcd_devices_max_disruption``, which had no effect, are now unknown variables.
