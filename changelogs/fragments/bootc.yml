---
bugfixes:
  - "``target: image`` writes the initramfs and the kernel arguments of a bootc image where bootc reads them."
  - The initramfs that dracut builds for an image includes bcd's blacklists and module options.
  - On a bootc host, a change to the initramfs waits for a new image. Earlier releases ran ``rpm-ostree initramfs-etc``,
    after which ``bootc upgrade`` refuses the host. That command's ``--untrack`` undoes it.
