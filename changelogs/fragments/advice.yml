---
bugfixes:
  - >-
    patch playbook and nvidia_driver - the advice to set ``version``, as after a bad driver, led to a refusal with
    ``branch: auto``. It now says to set ``version`` instead of ``branch``.
