---
minor_changes:
  - >-
    bcd_device_plugin - with ``bcd_device_plugin_api: dra`` the service is a DRA driver, so that a pod can choose a
    device by its hold, product, memory, MIG profile or NUMA node.
bugfixes:
  - >-
    FleetConfig - ``policy.kubernetes.gpuApi`` is no longer ignored. With ``dra``, ``enroll`` turns an installed device
    plugin into the DRA driver, and it refuses an unknown value for a host with that service.
  - The device plugin withdraws its devices while NVIDIA's DRA driver offers the same GPUs.
  - >-
    host_status, host_doctor - report a Kubernetes hold whose device plugin is installed but not running. The
    doctor also
    reports the plugin's conditions.
  - gpu_health - a long message no longer loses its advice to reboot the node.
