---
minor_changes:
  - testing - ``make test-hardware`` runs the new molecule scenario ``hardware`` from a clone. It tests bcd on a spare
    host with a real GPU, and leaves captures and a table of results for a bug report.
