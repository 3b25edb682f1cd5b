---
breaking_changes:
  - >-
    container-toolkit - without ``cdiOnly``, a new host lets any container take any GPU through
    ``NVIDIA_VISIBLE_DEVICES``, because the toolkit's policy stays as it is. If you omitted the setting to keep users
    from each other's GPUs, set ``cdiOnly: true``. A host that accepts only CDI keeps that. The default is still true in
    a NodeSpec or FleetConfig, with bcd's device plugin, and through the helper unless root has set ``allow_non_cdi``.
  - >-
    container-toolkit - a run restarts a k3s or RKE2 that lacks the ``nvidia`` runtime, and fails if the site's own
    template leaves that runtime out. To leave them alone, set ``runtimes`` without ``containerd``.
  - >-
    container-toolkit - a run fails if ``defaultRuntime`` reaches no runtime, or misses Docker's snap or the containerd
    of k3s, RKE2, k0s or MicroK8s. So does ``cdiOnly: true`` beside Docker's snap, a listed runtime without CRI or too
    old for the CDI spec, and a CRI-O whose crun the toolkit cannot find. List only the other runtimes in ``runtimes``,
    or make the printed change.
  - >-
    container-toolkit - ``cdiOnly: false`` fails a run if ``mode = "cdi"`` in the toolkit's ``config.toml`` breaks
    ``docker run --gpus``. To keep that mode, delete ``cdiOnly``.
  - >-
    k8s-join - a run fails for a new ``apiServer`` or other ``taints`` on a member, for a missing ``resolvConf``, and
    before a join with another patch release than ``kubernetesVersion``. It used to converge with a warning. Make the
    printed change, or set the value that the worker has.
  - >-
    k8s-join - the unit is ``progressing`` during an upgrade of Kubernetes, so ``rollout`` skips the worker.
    ``converge`` still passes. Finish the upgrade first.
bugfixes:
  - >-
    container-toolkit - pods of a k3s or RKE2 that had started before the toolkit's installation had no ``nvidia``
    runtime.
  - >-
    container-toolkit - in an unprivileged LXC guest, ``docker run --gpus`` failed with
    ``bpf_prog_query(BPF_CGROUP_DEVICE) failed``. The unit now sets ``no-cgroups``.
  - >-
    container-toolkit - with CRI-O's own packages, pods with the ``nvidia`` RuntimeClass did not start, because it found
    no crun.
  - >-
    k8s-join - pods got no network if containerd looked for CNI plugins in an empty directory other than
    ``/usr/lib/cni``, such as ``/usr/libexec/cni``.
  - >-
    container-toolkit - with no settings, ``docker run --gpus all`` started its container without a GPU.
