---
bugfixes:
  - cdi_holds - a pod's container can restart while its hold is being released. The hold's CDI spec stays until the pod is gone.
  - reboot playbook - a host fails, and stops its pool, if its kubelet rejects pods with ``UnexpectedAdmissionError`` after the reboot.
    ``kube_node`` returns such pods as ``rejected_pods``.
