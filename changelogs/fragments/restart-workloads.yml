---
minor_changes:
  - >-
    ``bcd_maintenance_restart_workloads`` pauses the services and containers that are in the way, and after a reboot
    starts the other containers of Docker and Podman again.
  - >-
    rollout, reboot and reset playbooks - the preview says which hosts will or may reboot, what is paused, and which
    containers will not come back. The summary names those that did not.
  - "``bcd_maintenance_pause_containers`` also pauses root's Podman containers."
