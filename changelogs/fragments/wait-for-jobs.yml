---
minor_changes:
  - kube_node - with the option ``wait_for_jobs``, a drain lets the pods of Jobs and pods without a controller finish
    instead of evicting them. The results ``jobs`` and ``pods`` list those pods, and all that a drain would wait for.
