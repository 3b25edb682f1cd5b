---
minor_changes:
  - Cordons, drains, evictions, releases and facts work on workers of kubespray, RKE2, k3s, k0s, MicroK8s and EKS. They
    need no kubectl, and run the ``exec`` plugin of a kubeconfig.
  - host_config - the option ``kubelet`` and the variables ``bcd_config_kubelet_*`` override the kubelet's kubeconfig,
    Node name, root directory and runtime socket.
  - host_info - the fact ``kubelet`` has ``distribution``, ``kubeconfig``, ``root_dir`` and ``runtime_socket``.
  - host_doctor - the check ``kubelet`` shows what was found, and fails if running pods could not be drained.
bugfixes:
  - kube_node, reboot and rollout playbooks - a host whose kubelet or pods cannot be cordoned or drained fails before
    any change. It used to be changed under its pods, or skipped with exit status 0.
  - kube_node - a Node counts as Ready only if its kubelet has reported from the current boot.
  - kube_node - a refused cordon leaves no state file that would claim an administrator's later cordon.
  - cdi_holds - a release completes on a kubelet with ``--root-dir``.
  - k8s_join - a user with a token or a credential plugin is no longer reported as an expired certificate.
  - k8s_join - a host that has moved from kubeadm to another distribution is never repaired or reset.
