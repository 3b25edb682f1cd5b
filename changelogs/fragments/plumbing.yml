---
minor_changes:
  - >-
    Tables, progress lines, the fleet report and the helper's journal show a control character as an escape such as
    ``\x1b``, as the ``bcd`` command does.
  - A ``config.toml``, kubeconfig or CDI spec that is refused for its encoding gets a message that names UTF-8.
