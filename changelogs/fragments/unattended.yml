---
minor_changes:
  - >-
    ``bcd_maintenance_unattended`` supplies the defaults for a timer. Such a run goes on past hosts that are down or
    drained, and fails for a host that has had no patch for 45 days.
  - >-
    ``status``, the report and the metrics show which hosts are patched. There are alerts for an overdue host and a
    long drain.
  - >-
    A window may have the day ``daily`` and the zone ``utc``.
bugfixes:
  - >-
    Where drains are kept, patch day takes the longest unpatched hosts first, and leaves another request's drain
    alone.
  - >-
    A Slurm node that someone else drained is no longer patch day's canary, and is reported as still drained.
  - >-
    A drain evicts no other pod while a disruption budget protects one. The override is
    ``bcd_maintenance_evict_at_once``.
  - >-
    A drain no longer waits for Longhorn's instance manager as a job.
