---
bugfixes:
  - >-
    Maintenance playbooks - MicroK8s's control nodes, k0s's controllers without a Node and kubespray's etcd hosts were
    treated as workers, so several could be down at once. A stopped k3s or RKE2 server now counts as a control node too.
  - >-
    The password of a source that ``dnf config-manager --add-repo`` had named after its URL appeared in errors, notes
    and captures. It is now masked in the source's id and file name.
  - >-
    vfio - a container that requests two GPUs no longer started after a rollout had moved one of them. The move now
    waits for it, and for a container whose GPU would get another index.
