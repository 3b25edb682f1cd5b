---
minor_changes:
  - >-
    Manual - "Getting started" takes one Docker or k3s server from its first driver to its monthly patch, also if
    Ansible runs on that server.
