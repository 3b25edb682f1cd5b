---
minor_changes:
  - k8s_join - a member accepts the next minor release as ``kubernetesVersion``. bcd moves its package source, keeps the
    locks and warns, where it refused before. The manual has patch tasks for the upgrade.
bugfixes:
  - k8s_join - the agent and ``converge`` no longer fail on a member that the site has upgraded past
    ``kubernetesVersion``, or is upgrading. They warn, and bcd's package source follows the installed release.
