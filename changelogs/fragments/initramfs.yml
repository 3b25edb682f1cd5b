---
bugfixes:
  - >-
    converge - one run rebuilt the initramfs twice, with ``update-initramfs`` or ``dracut``, if both ``kernel-modules``
    and ``nvidia-driver`` needed a rebuild. They now share one, which is listed among the last steps of
    ``kernel-modules``.
