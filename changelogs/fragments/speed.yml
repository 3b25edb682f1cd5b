---
minor_changes:
  - patch - each host refreshed its package index and downloaded its updates three times. It now does so once, and again
    only after a wait.
  - patch - a host that waits for its window or its turn no longer downloads updates in every run of the timer.
