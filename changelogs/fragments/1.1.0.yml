---
release_summary: >-
  Every change now waits for the workloads that it would end, also on hosts that bcd did not build.
