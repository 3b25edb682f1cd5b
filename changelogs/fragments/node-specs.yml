---
bugfixes:
  - >-
    NodeSpecs - a complete spec with a newer generation and only ``acknowledge`` was ``CONVERGED`` although the node
    kept its units and holds. It is now ``PROGRESSING``, with the reason ``OnlyAcknowledged``. The same generation
    without ``acknowledge`` empties the node. This also works through the helper of release 1.3.0.
  - >-
    cdi_holds - a new hold now waits for an unfinished ``mig-layout``, ``vfio`` or ``hugepages`` that will provide its
    device or pages, instead of emitting ``AllocationFailed``. It also no longer takes a GPU that the same input frees
    for another MIG layout, which kept that layout waiting.
