---
breaking_changes:
  - >-
    verify playbook - a GPU that fails its test gets no new hold, and with ``cordon`` the next check cordons its host.
    Reset it, or clear it with ``bcd_health_clear``.
  - >-
    verify playbook - it fails for a GPU that ``health`` finds sick. To only test, add ``health`` to
    ``bcd_verify_skip``.
  - >-
    Maintenance - a host fails if it returns with fewer PCIe lanes, a lasting slowdown, half of its speed or a slower
    RDMA port. To accept that, add ``speed`` or ``rdma`` to ``bcd_maintenance_ignore_lost``.
  - >-
    Maintenance - a run fails for a host on which no GPU works, also if none did before. ``reboot`` and ``reset`` fail
    for a GPU that needs another run. Follow the printed command.
  - >-
    patch and reboot playbooks - they run DCGM if ``bcd_verify_dcgm_level`` is set. To keep it to ``verify``, pass the
    variable only to that playbook.
minor_changes:
  - >-
    gpu_verify - the CUDA test checks all free memory and every multiprocessor, on all GPUs at once, and returns
    ``speeds``.
  - >-
    Health checks - a GPU that needs its third repair within seven days has the verdict ``replace``.
  - >-
    Health checks - ``status`` and the agent check the GPUs without an earlier ``health``, and ``converge`` notices a
    missing GPU.
  - >-
    testing - ``make check-gpu`` checks bcd on a real GPU, and changes nothing.
bugfixes:
  - >-
    Health checks - after "cannot compute", holds still bound, no cordon followed, and ``status`` showed healthy GPUs.
  - >-
    Health checks - a copy of a disk on a machine with fewer GPUs, a resized virtual machine and a GPU under
    ``nvidia-smi drain`` were sick.
  - >-
    patch playbook - a host whose driver was not loaded was "Patched and verified", and served as the canary.
  - >-
    Maintenance - a GPU that stayed lost after a reboot kept holds off the other GPUs, and failed ``gpu-settings``.
  - >-
    Slurm - with 26.11, the return of a node that was down also returned a GPU that an administrator had drained.
