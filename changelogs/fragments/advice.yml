---
minor_changes:
  - >-
    Messages - advice says "the extra variable NAME=VALUE" and "the inventory files", both in a shell and in a job of
    AWX. Whole commands still have ``-e``.
