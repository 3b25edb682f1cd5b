---
bugfixes:
  - sysctl - ``net.netfilter.nf_conntrack_max`` was lost at each boot without a word, because its module loads later.
    The unit now warns, with the line for ``kernel-modules``. So it does for the parameters of ``br_netfilter``, IPVS,
    SCTP and NFS.
  - sysctl - warn of a value that the kubelet or kube-proxy overwrites when it starts, such as ``vm.overcommit_memory``.
  - sysctl - warn that containers with their own network do not inherit ``net.core.somaxconn`` and similar parameters.
  - kernel_modules - a misspelled option was reported as converged. The unit now warns that the module has no such
    parameter.
  - kernel_modules - a hidden option of a built-in module is now a warning in every run, until the kernel's command line
    has it.
  - hugepages - pods did not see a resized pool, and libvirt found no usable hugetlbfs mount. The run that makes the
    change now names the service to restart.
  - cpu - ``governor`` was ignored in silence on a host without cpufreq, and lost at boot on one without systemd. Both
    now warn.
  - iommu - a change of ``passthrough`` on a host whose IOMMU is enabled now warns until the reboot that puts it into
    effect.
