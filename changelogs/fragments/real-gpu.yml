---
bugfixes:
  - >-
    gpu_verify module - a GPU that failed before its test, because it or its processes could not be read, also failed
    the check ``counts`` with "CUDA found 0 of the 1 GPU(s) tested". It still fails, and now counts as ``not_tested``.
  - >-
    mig_layout module - where root could not read the processes, the wait for a busy GPU advised ``docker rm``, although
    no container was known.
