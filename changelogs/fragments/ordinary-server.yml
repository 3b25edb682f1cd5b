---
bugfixes:
  - While the GPUs are in use, the default of ``open`` alone no longer replaces the driver. Set ``open`` to decide.
  - Each pass that installs packages refreshes the index, so a retry finds what was published meanwhile.
  - A pass waits ten minutes for another, as for other installers, instead of two.
  - The check of the next boot finds GRUB's default entry on Ubuntu with ZFS, and when a pinned entry is gone.
  - No advice removes a kernel together with its metapackage.
