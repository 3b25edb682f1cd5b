---
bugfixes:
  - >-
    reboot - a host no longer counts as patched if a conflict or bcd's lock on the kernel keeps updates back, or if it
    boots an older kernel. It becomes overdue. The summary, ``status`` and the report name the missing updates.
  - status - a request that only rebooted its hosts is no longer shown as a patch.
