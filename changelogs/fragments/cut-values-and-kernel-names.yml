---
bugfixes:
  - playbooks and roles - ``-e "bcd_patch_exclude=slurm*, containerd"`` excluded only Slurm, because Ansible cuts a
    value at a space. A run that would change hosts with a cut value now stops, and shows the quoted form.
  - patch playbook - ``14.30`` in ``bcd_patch_since`` was read as 14:00. It is now refused.
  - nvidia_driver - on Ubuntu's FIPS kernels, a run failed with "Cannot install the headers for linux-image-hmac".
  - nvidia_driver - new kernels of Debian's ``linux-image-6.12-amd64`` came without their headers.
  - nvidia_driver - a new ``nvidia-64k`` or ``nvidia-lowlatency`` kernel could come without ``linux-modules-extra``.
  - patch playbook - an update could remove the driver's signed module if it brought ``linux-modules-nvidia-fs``.
  - patch playbook - the preview did not name the new kernel when a Debian or Proxmox host moved to a backport.
  - examples - ``bcd-patch.service`` did not find an Ansible from pipx or a venv. Set its full path in your copy.
