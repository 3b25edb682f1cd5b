---
minor_changes:
  - >-
    Results have keys for what only their messages used to say: ``known_after`` for a step that check mode cannot
    predict, and ``refused_by_config`` for a refusal by the host's ``config.toml``.
  - >-
    host_info - the fact ``ineffective_reboots`` lists the units for which the last reboot had no effect, and
    ``denied`` the facts that the account may not read.
  - >-
    k8s_join - ``token_rejected`` is true if the cluster does not accept the bootstrap token.
  - >-
    mig_layout, host_section, host_plan - ``blocked_by`` names the holds that a waiting layout depends on.
bugfixes:
  - >-
    pass_report - no longer promises that the next run changes a MIG layout after a hold is released, if a pod, a
    virtual machine or a Slurm job still has the GPU.
