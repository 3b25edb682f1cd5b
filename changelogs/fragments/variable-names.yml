---
bugfixes:
  - rollout and reboot playbooks - a misspelt dry run, or that of another playbook, stops the run instead of changing
    hosts. Other unknown ``bcd_*`` variables get a warning.
