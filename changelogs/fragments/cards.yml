---
bugfixes:
  - >-
    nvidia-driver unit - a host whose only usable card is a small one for the console, such as a GT 710, failed with a
    named branch that does not support it. Every GPU unit now skips that host, unless the card has a driver.
