---
bugfixes:
  - >-
    Maintenance playbooks - with Ansible on the server, or after a killed run, the paused workloads stayed stopped even
    after the reboot. The host now starts them once their mounts are back, and the next run verifies it. Workloads that
    an earlier release has paused still wait for that run.
  - >-
    Maintenance playbooks - after a reboot, a kubelet with the Static memory manager could fail with ``the expected
    machine state is different from the real one``. Every reboot now deletes ``memory_manager_state``.
  - >-
    hugepages - after a change of the pools, a kubelet with the Static memory manager did not start at the next boot.
    That boot now deletes ``memory_manager_state``.
