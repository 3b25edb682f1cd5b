---
minor_changes:
  - bcd_converge, bcd_devices - without the callback ``pass_report``, a line names each host's changed units and new holds.
