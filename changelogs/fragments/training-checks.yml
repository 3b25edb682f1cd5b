---
minor_changes:
  - gpu_verify, host_doctor - the checks ``rdma``, ``memlock``, ``acs`` and ``imex`` for training hosts. They only warn,
    unless ``expected_rdma_ports``, ``expected_rdma_rate`` or gpu_verify's ``require`` expects more. A rollout prints
    the warnings of its verification.
  - gpu_health - the finding ``rdma-flap``, which is ignored by default, and the metrics ``bcd_rdma_port_active`` and
    ``bcd_rdma_link_downs_total``.
bugfixes:
  - rollout, reset playbooks - an invalid ``bcd_verify_*`` variable is refused before any host is changed.
