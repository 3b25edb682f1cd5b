---
minor_changes:
  - bcd_device_plugin role - ``bcd_device_plugin_kubelet_services`` names more units that wait for the plugin at boot.
  - host_doctor - the check ``gpu-operator`` reports jobs that both bcd and NVIDIA's GPU Operator do.
  - kube_node - returns ``rejected_pods``.
bugfixes:
  - cdi_holds - a pod's container can restart while its hold is being released.
  - device plugin - a device is withheld while a pod has it, or a part of its GPU, under another resource name or from
    another plugin (reason ``DeviceInUse``).
  - device plugin - devices are unhealthy, and no container with one starts, while the kubelet's runtime has no CDI
    (reason ``RuntimeWithoutCdi``).
  - device plugin - it is ready before the kubelet starts, so GPU pods come back after a reboot. A new version takes
    over from the running one without a restart.
  - nvidia_driver, fabric_manager, container_toolkit, mig_layout - they no longer undo the work of the GPU Operator's
    driver container, toolkit and MIG manager, and name the Helm value that turns each off.
  - nvidia_driver - beside NVIDIA's device plugin, a change of driver waits until the Node is cordoned.
  - reboot playbook - a host fails, and stops its pool, if its kubelet rejects pods with ``UnexpectedAdmissionError``
    after the reboot.
