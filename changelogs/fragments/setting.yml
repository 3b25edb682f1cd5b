---
minor_changes:
  - bcd capture - a capture from an earlier release still replays when bcd queries more fields of nvidia-smi. A field
    that the capture lacks has no value.
