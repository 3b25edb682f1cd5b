---
bugfixes:
  - >-
    reboot - the system update lets packages start and restart their services, because a script with
    ``systemctl enable --now``
    failed. It warns of failed rpm scriptlets, and reports a newer release of Amazon Linux.
  - >-
    reboot - the system update stops with advice if apt would remove a manually installed package, if a killed dnf has
    left duplicates, if a pin asks for a downgrade, or if a source has changed its label.
