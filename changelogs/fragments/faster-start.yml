---
minor_changes:
  - >-
    A converged pass by the cached program takes about a third less processor time on the host. It loads only the
    features that the host uses.
