---
bugfixes:
  - "``nvidia-driver`` creates a missing ``/dev/nvidia-modeset``. It used to create ``/dev/nvidia254`` and fail."
