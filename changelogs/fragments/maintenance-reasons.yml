---
minor_changes:
  - The statistics of ``rollout``, ``reboot`` and ``reset`` have ``reasons``, with a code for each host that is skipped,
    waits or fails.
bugfixes:
  - The command after a preview drops check mode however it was spelt, such as ``-CD``.
  - A pass waits for another installer also when ``apt-mark`` dies without a message.
