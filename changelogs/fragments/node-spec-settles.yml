---
breaking_changes:
  - >-
    If a NodeSpec that stayed ``PROGRESSING`` is now ``FAILED``, and ``converge`` fails for its host, no retry could have
    applied it. Fix the cause that its ``message`` names, and send it again.
bugfixes:
  - >-
    NodeSpecs - ``governor`` on a server without cpufreq stayed ``PROGRESSING`` for ever. So did a setting that is in effect but
    that tuned or another file overrides at boot. Both are now ``CONVERGED``, with a warning.
  - >-
    NodeSpecs - an unknown module option, time slicing on a GPU in exclusive mode, and other causes that only a person can
    remove stayed ``PROGRESSING`` for ever, and the agent retried them every 30 seconds. They are now ``FAILED``.
