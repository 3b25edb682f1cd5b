---
breaking_changes:
  - >-
    nvidia-driver unit - with ``branch: auto``, a bare host gets the newest supported production or long-term branch,
    such as 595 instead of 610. With ``repository`` set, Debian gets that source and its driver instead of its own 550.
    To give new hosts the branch that your older ones keep, set ``branch`` to its number.
  - >-
    nvidia-driver unit - with ``branch: auto``, a host fails if its driver supports only an old card for the console,
    and not the GPUs that compute. It used to pass. Set ``branch`` to the number that the message names.
minor_changes:
  - status playbook - lists the pools whose hosts run different driver branches.
  - "nvidia_driver module - with ``branch: auto``, the run prints the branch that a bare host gets, and why."
bugfixes:
  - >-
    nvidia_driver module - an old card for the console, such as a GT 710, gave a bare host branch 470 or blocked every
    named branch. It now stays without a driver, and neither ``verify`` nor ``bcd_gpus_expected`` counts it as missing.
  - doctor playbook - reported nothing about an added GPU that the loaded driver does not support.
