---
breaking_changes:
  - >-
    helper - a run without ``become`` fails with "bcd helper on this host is from another major release", and a 1.x
    collection is refused by the new helper. Run ``enroll`` as root.
  - >-
    agent, device plugin, bcd command - after the first run of this release, those of 1.x fail with "asked.json was
    written by a newer release", and repair nothing. Run ``enroll`` as root, or the role ``bcd_program`` if the host is
    not enrolled.
  - >-
    bcd command - the units and holds of ``bcd converge --spec`` are protected like any NodeSpec's, so an inventory no
    longer removes them. To hand the host to an inventory, converge it once with ``bcd_converge_take_over`` and
    ``bcd_devices_take_over``.
  - >-
    bcd command - without a spec, ``bcd converge`` leaves a driver that a workload uses alone, and exits with 2. Run
    ``rollout`` to change that driver.
minor_changes:
  - >-
    doctor and status playbooks - report an installed ``bcd`` program of another major release.
security_fixes:
  - >-
    helper - every account could read an env file that a workload manager had submitted with lines of its own.
