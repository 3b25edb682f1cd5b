---
bugfixes:
  - >-
    cdi_holds module and NodeStatus - after an edit of a bound hold, the result had lost ``advice``, and the status of a
    partial NodeSpec ``sections.devices.advice``. The key is returned again, beside the warning.
  - >-
    Units - a result lost the key ``advice`` if its advice had become a warning, as for an option of a built-in module
    or a ``defaultRuntime`` without effect. ``advice`` now also lists a unit's warnings.
