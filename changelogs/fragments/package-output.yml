---
bugfixes:
  - patch and converge playbooks - "does not have a Release file" or "Failed to download metadata" showed only
    ``https://HOST/...``, so all PPAs looked alike. The error now names the file that defines the source.
  - modules and playbooks - the lines of a failed command's output were joined into one. They are now indented below
    the error's first line.
  - nvidia_driver - "Cannot install" listed every package twice before the cause. It now names the first, and counts
    the others.
  - nvidia_driver - "the lock on ... is not managed by bcd" listed every package twice, and its command ran into the
    next sentence.
  - patch playbook - the preview and the list of changes merged a 32-bit package, such as ``libc6:i386``, into the
    64-bit one.
  - patch and reboot playbooks - a refused update offered up to three remedies, such as "Or turn
    bcd_reboot_update_system off". It now gives one, with the variable of the playbook that ran.
