---
minor_changes:
  - inventory plugin ``fleet`` - read a FleetConfig as an inventory, with its pools, sites and classes as groups and
    each host's section rendered of its pool and profile (README.md, docs/fleet.md).
  - host_section, host_plan - hosts that are to have the MIG layout of their pool are looked at first, within the
    same task, and one with GPUs in use keeps its layout, and says what waits.
  - host_section, host_plan - the option ``if_converged`` makes a pass only where the MIG layout is there already, by
    which such a host is spared that look.
