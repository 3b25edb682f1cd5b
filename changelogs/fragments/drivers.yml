---
breaking_changes:
  - >-
    19. If ``branch: auto`` now gives a new host an older branch than its pool has, the pool's ends within six months.
    To keep the pool alike, name its branch.
  - >-
    20. If ``doctor`` now fails with ``bcd_doctor_fail_on: warning``, NVIDIA may have ended the host's driver branch.
    Roll out the branch that it names.
  - >-
    21. If an LXC guest's packaged NVIDIA libraries are now replaced, they did not match the hypervisor's driver. To
    manage them yourself, remove ``nvidia-driver`` from the guest's units.
minor_changes:
  - >-
    nvidia_driver - ``branch: auto`` gives a bare host no branch with under six months of support left, if the sources
    offer a longer one. Until March 2027 that is 580 instead of 595, where 620 is not offered.
  - >-
    nvidia_driver - an LXC guest gets the libraries of the hypervisor's driver version, and follows a change of that
    version. They come from ``repository`` if its own sources lack them.
  - >-
    patch playbook, host_doctor, host_status - they warn if NVIDIA has ended the driver's branch, and name the branches
    to roll out. The doctor's check is ``driver-branch``, and the status has ``ended_branch``.
bugfixes:
  - >-
    nvidia_driver - beside ``cuda-keyring``, a system upgrade replaced the packages of ``packager: ubuntu-desktop`` or
    Debian's with NVIDIA's, and ``converge`` swapped them back. Ubuntu's newer build likewise replaced those of
    ``packager: nvidia``.
  - >-
    patch playbook - with NVIDIA's packages of branch 535, every run downgraded ``nvidia-modprobe``, upgraded it again
    and rebooted the host.
