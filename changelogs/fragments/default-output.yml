---
minor_changes:
  - bcd_converge, bcd_devices - without the callback ``pass_report``, a line names each host's changed units and new
    holds.
bugfixes:
  - reboot, rollout, reset - ``Next:`` no longer says that nothing is left to do beside a host that is not patched,
    has a broken next boot or stays out of service. After a limited rollout, it previews the other hosts.
  - reboot, rollout, reset - ``Next:`` no longer repeats a command that a local connection refuses, and a command for
    hosts outside ``bcd_hosts`` reaches them.
  - plan, converge - for a new driver on a busy host, print a rollout with the settings that it needs, instead of a
    reboot. ``converge`` also names the settings that go back to the loaded driver.
  - converge - a wait mentions a hold only if one is in the way, and gives its cause instead of a step. Entries of
    ``pending`` may have the new keys ``by_hold`` and ``way_back``.
  - pass_report - no longer advises a reboot while the next boot is broken, or a rollout for a wait that only the site
    can end.
  - rollout - name a unit that cannot be planned yet, as after an update of the driver, instead of reporting no work.
