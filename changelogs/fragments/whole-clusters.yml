---
bugfixes:
  - patch, reboot, rollout, reset - a budget above one took several control plane nodes down at once, and Slurm's
    controller rebooted during a worker's turn. A control node now goes alone, and not while another is unavailable.
