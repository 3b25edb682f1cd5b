---
bugfixes:
  - cdi_holds - a pod's container can restart while its hold is being released. The hold's CDI spec stays until the pod is gone.
