---
minor_changes:
  - >-
    rollout, reboot, reset - ``bcd_maintenance_servers``, ``bcd_maintenance_jobs`` and the container label
    ``bcd.dev/workload`` declare which workloads ``restart_workloads`` may restart.
bugfixes:
  - >-
    rollout, reboot, reset - a skipped host's advice is the switch or a declaration, which spare jobs, instead of a
    container's name. A printed command applies a remedy only to the hosts that need it.
  - rollout, reboot, reset - a named server with an unknown command must open its port again.
  - >-
    rollout, reboot, reset - nginx and HAProxy are reloaded only if an address changes on a network that they share
    with a paused container. The preview and the summary name them.
  - rollout, reboot, reset - the containers of Swarm, Nomad and ECS are never stopped or started.
