---
bugfixes:
  - all units - a step that "succeeded but had no effect" now quotes what its command printed, such as nvidia-smi's
    "Changing power management limit is not supported". So does the wait for a MIG mode that stays pending.
