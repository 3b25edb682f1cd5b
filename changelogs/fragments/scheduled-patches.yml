---
minor_changes:
  - The manual has a systemd timer and an AWX schedule for a monthly patch day.
