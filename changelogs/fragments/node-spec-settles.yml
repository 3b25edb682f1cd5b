---
breaking_changes:
  - >-
    01. If a NodeSpec that stayed ``PROGRESSING`` is now ``FAILED``, and ``converge`` fails for its host, no retry could
    have applied it. Fix the cause that its ``message`` names, and send it again.
  - >-
    02. If a host with ``[host] units = false`` now binds holds, or its agent repairs holds and checks its GPUs, that
    key no longer turns all of bcd off. To keep bcd from the host, disable ``bcd-agent.timer`` and
    ``bcd-helper.socket``, and leave it out of ``bcd_hosts``.
bugfixes:
  - >-
    Holds - ``[host] units = false`` also refused holds, with "this host's configuration is managed outside bcd". It now
    refuses only units, so a NodeSpec or an inventory with only holds converges there.
  - >-
    NodeSpecs - ``governor`` on a server without cpufreq stayed ``PROGRESSING`` for ever. So did a setting that is in
    effect but that tuned or another file overrides at boot. Both are now ``CONVERGED``, with a warning.
  - >-
    NodeSpecs - an unknown module option, time slicing on a GPU in exclusive mode, and other causes that only a person
    can remove stayed ``PROGRESSING`` for ever, and the agent retried them every 30 seconds. They are now ``FAILED``.
