---
bugfixes:
  - >-
    NodeSpecs - a complete spec with a newer generation and only ``acknowledge`` was ``CONVERGED`` although the node
    kept its units and holds. It is now ``PROGRESSING``, with the reason ``OnlyAcknowledged``. The same generation
    without ``acknowledge`` empties the node. This also works through the helper of release 1.3.0.
