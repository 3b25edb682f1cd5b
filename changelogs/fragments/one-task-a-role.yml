---
minor_changes:
  - bcd_converge, bcd_devices - each role is one task on a converged host, and skips none. The mode ``tasks`` prints a
    line for each unit, and its result has the changes of all units.
  - converge - prints what each host waits for, and the command that would end the wait.
  - plan - prints the steps with their old and new values, once for all hosts that have the same plan. Pass ``--diff``
    for each host's whole diff.
  - bcd_converge - the tag ``bcd_<unit>`` selects or skips a unit.
  - host_status - runs through the ``bcd`` program where it can.
  - save_report - the new result key ``text`` has the lines to show.
bugfixes:
  - vfio, slurm_gres - after a GPU has left the PCI bus, an index no longer selects the next GPU.
  - bcd_converge - where a site has tagged the role, a tag such as ``sysctl`` on another of its tasks no longer runs
    the role. A unit that ``--skip-tags`` skips is named in a warning.
  - bcd_converge - ``--diff`` no longer shows bcd's own state files.
  - bcd_devices - a null ``bcd_converge_signed_spec`` counts as unset.
