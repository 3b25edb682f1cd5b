---
minor_changes:
  - >-
    slurm_gres - the new option ``types`` names the GPU types.
bugfixes:
  - >-
    slurm_gres - the first run on a node keeps its type names and their order, or its lack of types. It replaced them
    with product names, so Slurm rejected the users' jobs. Nodes that the module already manages keep their names.
  - >-
    vfio - accept every IOMMU group that the kernel accepts, such as one with a driverless host bridge or two selected
    GPUs. A GPU whose group is unfit no longer keeps the others from moving.
  - >-
    vfio - name ``vfio-pci.ids=``, ``driverctl`` or a libvirt guest that also decides a GPU's driver.
  - >-
    vfio - the boot script compares a GPU's device ID and serial number. The next pass replaces the script and moves no
    GPU. Until then, the unit is progressing.
  - >-
    vfio - a virtual machine that starts while a GPU is given back no longer loses it.
