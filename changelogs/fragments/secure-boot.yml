---
bugfixes:
  - nvidia_driver - under Secure Boot, the first run waits with ``NotReady`` and prints the steps that enroll the
    module's key. A pending enrollment no longer counts as done, and ``bcd doctor`` checks the key too.
  - nvidia_driver - keeps the loaded driver if the kernel would reject the new module's signature.
  - A kernel module whose key is rejected fails its unit, and is no longer reported as worth a retry.
