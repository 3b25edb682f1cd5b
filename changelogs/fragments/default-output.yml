---
minor_changes:
  - bcd_converge, bcd_devices - without the callback ``pass_report``, a line names each host's changed units and new holds.
bugfixes:
  - reboot, rollout, reset - ``Next:`` no longer says that nothing is left to do beside a host that is not patched, has a broken
    next boot or stays out of service. After a limited rollout, it previews the other hosts.
  - reboot, rollout, reset - ``Next:`` no longer repeats a command that a local connection refuses, and a command for hosts outside
    ``bcd_hosts`` reaches them.
