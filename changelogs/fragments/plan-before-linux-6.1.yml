---
bugfixes:
  - On kernels before 6.1, a kernel module that is yet to be loaded no longer hides the driver's steps from a plan.
