---
bugfixes:
  - "``nvidia-driver`` creates a missing ``/dev/nvidia-modeset``. Earlier releases created ``/dev/nvidia254`` and failed."
