---
minor_changes:
  - A Kubernetes hold without pods no longer blocks a driver change, a restart of Fabric Manager, ``gpu_reset`` or
    ``gpu_verify`` while bcd has cordoned the Node. The hold stays, and its MIG layout and MPS are restored.
  - gpu_reset - stops and starts ``bcd-mps.service`` if none of its GPUs is in use.
  - The device plugin follows a new driver or CDI spec within a second.
bugfixes:
  - mig_layout - a layout that was lost in a driver reload or a reset returns with each instance in its former place,
    so that MIG devices keep their ids.
