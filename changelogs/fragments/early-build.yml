---
breaking_changes:
  - >-
    17. If a host now reboots into its running kernel and returns to service after a failed patch, its new kernel is
    broken. The run still fails, and prints the command that brings that kernel back.
minor_changes:
  - >-
    patch and rollout playbooks - with apt, they build NVIDIA's module before the drain, so a failed build costs no
    outage.
bugfixes:
  - >-
    patch playbook - if a kernel failed during the outage, the host's servers stayed down, and its next boot had no
    driver.
  - >-
    patch playbook - another installer's lock counted as a bad kernel and stopped the pool, and its
    ``/run/reboot-required`` was deleted.
  - >-
    patch playbook - after it had removed a broken kernel, it advised commands that needed that kernel.
  - >-
    patch playbook - the build for a new kernel took as much CPU as a job in another cgroup.
