---
ancestor: null
releases:
  0.1.0:
    changes:
      major_changes:
        - The inventory plugin ``fleet`` describes pools of hosts in one FleetConfig
          file.
        - The module ``cdi_holds`` and the role ``bcd_devices`` hand GPUs, MIG devices
          and shared slots to workloads through CDI.
        - The playbook ``awx_setup`` creates the inventory, job templates and workflow
          in AWX.
        - The playbook ``enroll`` sets up signed specs, a helper for accounts without
          sudo, and an agent that repairs drift.
        - The playbook ``reboot`` reboots hosts in waves within each pool's disruption
          budget, and drains Kubernetes workers.
        - The playbooks ``status`` and ``plan`` write a fleet report as JSON and HTML,
          and ``doctor`` diagnoses hosts.
        - The program ``bcd`` plans, converges and diagnoses on the host itself.
        - The role ``bcd_converge`` and the playbooks ``converge`` and ``plan`` apply
          or preview a host's twelve units. Each unit is also a module.
      release_summary: The first release. It configures kernel modules, sysctls, huge
        pages, CPUs and the IOMMU; the NVIDIA driver, Fabric Manager, GPU settings,
        MIG, MPS and the container toolkit; and joins a host to a Kubernetes cluster.
    fragments:
      - 0.1.0.yml
    modules:
      - description: Assign GPUs, MIG devices and slots to workloads through CDI
        name: cdi_holds
        namespace: ''
      - description: Install the NVIDIA Container Toolkit and configure container
          runtimes
        name: container_toolkit
        namespace: ''
      - description: Manage the CPU frequency governor and CPU isolation
        name: cpu
        namespace: ''
      - description: Install and run NVIDIA Fabric Manager on NVSwitch hosts
        name: fabric_manager
        namespace: ''
      - description: Manage the power limit and ECC mode of NVIDIA GPUs
        name: gpu_settings
        namespace: ''
      - description: Share NVIDIA GPUs with MPS or time slicing
        name: gpu_sharing
        namespace: ''
      - description: Manage a host's trust and policy configuration
        name: host_config
        namespace: ''
      - description: Diagnose problems on a host
        name: host_doctor
        namespace: ''
      - description: Gather facts about a host's hardware, GPUs and pending reboots
        name: host_info
        namespace: ''
      - description: Verify a signed spec on a host and return its content
        name: host_intent
        namespace: ''
      - description: Show the changes needed to converge a host
        name: host_plan
        namespace: ''
      - description: Converge all units of a host
        name: host_section
        namespace: ''
      - description: Report a host's status against its last applied configuration
        name: host_status
        namespace: ''
      - description: Manage huge page pools and transparent huge pages
        name: hugepages
        namespace: ''
      - description: Enable the IOMMU for device passthrough
        name: iommu
        namespace: ''
      - description: Join a host to a Kubernetes cluster as a worker, or remove it
        name: k8s_join
        namespace: ''
      - description: Load, configure and blacklist kernel modules
        name: kernel_modules
        namespace: ''
      - description: Cordon, drain or uncordon a worker's Kubernetes Node
        name: kube_node
        namespace: ''
      - description: Partition NVIDIA GPUs into MIG instances
        name: mig_layout
        namespace: ''
      - description: Install and load the NVIDIA driver
        name: nvidia_driver
        namespace: ''
      - description: Write the fleet report on the controller
        name: save_report
        namespace: ''
      - description: Sign a host's desired state on the controller
        name: sign_spec
        namespace: ''
      - description: Manage kernel parameters
        name: sysctl
        namespace: ''
    objects:
      role:
        - description: Install the agent that repairs drift without a controller
          name: bcd_agent
          namespace: null
        - description: Configure a host's trusted signers, policy and bcd account
          name: bcd_config
          namespace: null
        - description: Converge all units of a host
          name: bcd_converge
          namespace: null
        - description: Assign a host's GPUs, MIG devices and slots to workloads
          name: bcd_devices
          namespace: null
        - description: Install the privileged helper for non\-root accounts
          name: bcd_helper
          namespace: null
        - description: Install the bcd command\-line program
          name: bcd_program
          namespace: null
    plugins:
      callback:
        - description: One table at the end of what the run did to each host
          name: pass_report
          namespace: null
      filter:
        - description: Describe why an AWX API request failed
          name: awx_problem
          namespace: null
        - description: Plan the AWX API requests for a list of declared objects
          name: awx_step
          namespace: null
        - description: Combine the plan or status results of many hosts into one report
          name: fleet_report
          namespace: null
        - description: Render a fleet report as an HTML page
          name: fleet_report_page
          namespace: null
        - description: Convert a section from wire format to a dictionary of units
          name: from_host_section
          namespace: null
        - description: Build a host's units from its pool and profile
          name: host_units
          namespace: null
        - description: Select the hosts that have device assignments
          name: hosts_that_hold
          namespace: null
        - description: Describe a MIG layout change that is waiting for busy GPUs
          name: layout_waits
          namespace: null
        - description: Return the reason why a host's plan should fail the run
          name: plan_verdict
          namespace: null
        - description: Find the pool members that are outside a rolling reboot
          name: reboot_elsewhere
          namespace: null
        - description: Summarize the outcome of a rolling reboot
          name: reboot_end
          namespace: null
        - description: Plan the waves of a rolling reboot
          name: reboot_plan
          namespace: null
        - description: Check whether a host must be skipped just before its reboot
          name: reboot_stays_up
          namespace: null
        - description: Decide the action for each host in a reboot wave
          name: reboot_turns
          namespace: null
        - description: Decode a signed spec without verifying it
          name: signed_body
          namespace: null
        - description: Convert a dictionary of units to a section in wire format
          name: to_host_section
          namespace: null
      inventory:
        - description: The pools of a FleetConfig as groups, with what each host is
            to be
          name: fleet
          namespace: null
      lookup:
        - description: Build the bcd program as a file on the controller
          name: program
          namespace: null
    release_date: '2026-12-25'
  1.0.0:
    changes:
      breaking_changes:
        - A FleetConfig expands host ranges and renders templates; tag a value ``!unsafe``
          to keep its braces. A ``when`` sees discovered labels, which can add or
          remove a unit on a host that does not type them, so read ``plan`` first.
        - A worker whose pods cannot be evicted waits as ``Busy`` instead of being
          reset. ``force_leave`` overrides this.
        - An older generation that would remove, release or repartition anything is
          refused. Raise it, or set ``allow_older_generation`` for one run.
        - Deliver a backlog of more than 10,000 events before you upgrade, because
          the oldest are dropped.
        - 'Hosts change once: Arm hosts get ``iommu.passthrough=1`` from the next
          boot, a sysctl file whose order would lose a value is reordered, and the
          lock on ``kernel-devel`` is lifted.'
        - On RHEL 9, check ``/etc/default/grub`` for a second ``GRUB_CMDLINE_LINUX``,
          and restore lost arguments from ``grubby --info=ALL``.
        - Package managers use the proxy in a task's ``environment``. List internal
          mirrors in ``no_proxy``.
        - Run ``enroll`` again. A helper of 0.1.0 refuses new options and ``vfio``,
          resolves no PCI addresses or ``MIG-`` UUIDs in assignments, and returns
          no ``removal``, ``removed`` or ``removing``. Neither it nor its agent reads
          arrays in ``config.toml``. While 10,000 events wait it refuses every run;
          outside check mode, ``cdi_holds`` then drops just enough of the oldest,
          and retries.
        - 'These mistakes fail the run: a variable that is set but cannot be rendered
          (use ``default(omit)``), a flag that is neither true nor false (write ``false``),
          and a label that fails to render or is ambiguous without quotes.'
        - Uninstall a ``.run`` or vGPU driver before ``nvidia-driver`` installs packages.
        - '``reboot`` drains Slurm nodes, fails a host whose next kernel has no NVIDIA
          module, and applies the units that waited before it uncordons a host.'
      bugfixes:
        - A GPU on a variant of vfio-pci, such as ``nvgrace_gpu_vfio_pci``, counts
          as passed through in every unit and for holds.
        - A damaged or newer ``asked.json`` or ``reboot.json`` fails the run and is
          no longer overwritten.
        - A number with thousands of digits in settings, TOML, YAML or the output
          of ``nvidia-smi`` is refused with a message instead of a traceback.
        - A pass waits for a hung ``nvidia-smi`` or ``systemctl`` query once instead
          of once for each call, so it frees the host's lock before a waiting release
          gives up.
        - A signed spec is not remembered by a run that refuses everything that it
          takes from it.
        - A state file that is damaged or comes from a newer release gives a message
          that names the file and the fix. It no longer causes a traceback and is
          no longer overwritten. A damaged ``cdi-nvidia.stamp`` or ``hugepages-1g-boot``
          fails its unit until you move it away, and the damaged record of a hold
          is kept as ``<record>.unreadable``.
        - All units - a pass that ran a program and then ended with an error or had
          to wait reports ``changed``.
        - An unknown or misplaced key in ``config.toml``, such as ``units = false``
          outside ``[host]``, gives a warning on every run instead of being ignored
          silently.
        - Boot arguments are no longer added again on every pass to a kernel command
          line that has an open quote.
        - Damaged JSON in a state file, a request or an API response is reported as
          such on Python 3.10 and 3.11. It used to end in a ``SystemError``.
        - On a host with Python 3.6 to 3.8, modules, roles and the ``bcd`` program
          say that Python 3.9 is needed and which variable to set, instead of printing
          a traceback.
        - Reading a file, ordering sysctls and parsing TOML and YAML no longer take
          quadratic time.
        - Requests to a cluster whose kubeconfig names no CA no longer go through
          the environment's proxy.
        - Signed specs - certificates may use RSA-PSS with any salt length (including
          OpenSSL 3.0's default), RSA-PSS CA keys, a critical ``codeSigning`` extended
          key usage, critical certificate policies, and name constraints that they
          satisfy. A refusal names the violated constraint or the weak CA key.
        - The collection causes no deprecation warning on ansible-core 2.22.
        - The example rulebook limits the doctor job to the alert's ``node`` label
          instead of its ``instance`` label. The documentation now asks for AWX 21.2
          or newer.
        - The file ``/etc/bcd/config.toml`` is read as TOML, including arrays, dotted
          keys, multi-line strings and a byte order mark. Files that were accepted
          before keep their meaning.
        - The modules run on Python 3.14. ``host_section`` failed there with ``'NoneType'
          object is not subscriptable`` when it ran as an ordinary module.
        - bcd_agent - a pending Kubernetes release is rechecked after 30 seconds instead
          of 10 minutes; ``bcd agent`` exits with 2 until the release is reported.
        - cdi_holds - a Kubernetes hold on a slot gets the MPS pipe even if the host
          has no plain hold.
        - cdi_holds - a backlog of events, or a long list of acknowledgements or of
          existing holds, no longer blocks a release through the helper, and a damaged
          event file no longer blocks delivery.
        - cdi_holds - a hold is not bound while its container would lack ``/dev/nvidia-uvm``,
          a MIG capability node, the MPS pipe, the group that may open the GPU, or,
          on a host that uses only CDI, any device at all; nor from a vendor specification
          with outdated device numbers. Such a specification no longer replaces that
          of a bound hold.
        - cdi_holds - a malformed assignment does not release the hold whose device
          it names.
        - cdi_holds - a new hold fails with ``unsupported-env`` if its ``env`` or
          ``reservation_id`` has a command substitution, a trailing backslash or an
          unclosed quote. Existing holds keep their env files, whose format is now
          documented.
        - cdi_holds - a pod that has succeeded or failed, such as that of a completed
          Job, no longer blocks the release of a Kubernetes hold.
        - cdi_holds - null ``assignments`` are refused with a message instead of a
          traceback.
        - cdi_holds - on cgroup v1, an empty ``kubepods`` cgroup no longer blocks
          a release.
        - cdi_holds - the event journal keeps the newest 10,000 undelivered events
          and reports the ones that it drops. A result has the oldest 1,000, and ``journal``
          counts the rest.
        - cdi_holds - when an allocation with a pending Kubernetes release is assigned
          again, its devices stay claimed until the hold is bound. Before, another
          assignment could get a GPU that its pods were still using.
        - cdi_holds - without ``max_cdi_version``, a hold has a CDI version that the
          installed container runtimes read. Podman before 5.1 used to reject holds
          that were reported as bound.
        - container_toolkit - a note lists the CDI device names, such as ``nvidia.com/gpu=0``,
          that go away with a removed or replaced specification.
        - container_toolkit - the vendor specification is regenerated when ``nvidia-cdi-refresh.env``,
          the toolkit's ``config.toml``, the driver's libraries or the device numbers
          change, or when it lacks ``/dev/nvidia-uvm``.
        - cpu, hugepages, iommu - a unified kernel image of another system, or of
          a removed kernel, no longer fails every run.
        - cpu, hugepages, iommu - boot arguments reach later kernels when ``/etc/default/grub``
          has no ``GRUB_CMDLINE_LINUX``, sets it conditionally or sources another
          file. They are also found and removed when a later assignment extends it.
        - cpu, hugepages, iommu - grubby no longer edits ``/etc/default/grub``. On
          RHEL 9 it replaced ``GRUB_CMDLINE_LINUX_DEFAULT`` with a second ``GRUB_CMDLINE_LINUX``.
          If a host has such a duplicate line, restore the lost arguments from a backup
          or from ``grubby --info=ALL``.
        - fabric_manager - the old package is replaced when its name changes between
          branches 570 and 580.
        - fabric_manager, host_doctor - report GPUs that wait for an NVLink fabric
          when the host shows no NVSwitch or management device. Such a host was reported
          as converged although CUDA fails on it with error 802.
        - fabric_manager, host_info - read the fabric state of drivers 535 to 555,
          which print a label before it. A healthy NVSwitch host never converged,
          and the ``fabric`` fact contained the labels.
        - fleet inventory - ``bcd_labels`` that fail to render, and an unquoted label
          such as ``1.30`` compared with ``'1.30'``, fail the host. They used to remove
          the units whose ``when`` depended on them.
        - fleet inventory - a ``!vault`` value in a setting is refused with the reason.
        - fleet inventory - a host range such as ``gpu-[01:04]`` is expanded. It used
          to be taken as one host's name.
        - fleet inventory - a template in the value of a setting or label is rendered
          with the host's variables. It used to reach the host as text. Tag a value
          ``!unsafe`` to keep its braces. A template in ``when`` or ``select`` is
          refused.
        - gpu_settings, gpu_sharing, mig_layout - configure the healthy GPUs of a
          host that has lost one.
        - gpu_sharing - MPS is no longer stopped or restarted under running clients
          when ``nvidia-smi`` is missing, finds no GPU or reports a driver/library
          version mismatch.
        - gpu_sharing - run MPS on GPUs with unified memory, such as the GB10, and
          on GPUs without a compute mode.
        - host_info, cdi_holds - find the processes and MIG devices of the healthy
          GPUs of a host that has lost one.
        - host_section - a refused or killed run, or one with ``only``, no longer
          lifts the agent's ``max_disruption``, and the agent does not carry out what
          ``only`` left out.
        - host_section - a section with a refused unit removes no unit, and neither
          does the agent afterwards. A mistyped ``k8s-join`` made the agent reset
          the worker.
        - host_section, cdi_holds - an unsigned generation that is older than the
          newest accepted one is refused if it would remove, release or repartition
          anything.
        - host_section, host_plan - a host is refused if a FleetConfig among the inventory
          sources was not read, or was read before the host named its pool. It used
          to be converged to any fallback ``bcd_converge_units``.
        - host_section, host_plan - the MIG gate now runs under Mitogen. It was skipped,
          so free GPUs changed before busy ones.
        - host_status, ``bcd status`` and the fleet report - a host that has no configuration
          to keep is ``unmanaged``, not ``converged``. Exit statuses stay the same.
        - hugepages - a ``hugepages=`` without a size in ``GRUB_CMDLINE_LINUX_DEFAULT``
          keeps its pages beside a reservation of 1 GiB pages. Other huge page arguments
          that the kernel ignores are reported.
        - hugepages - on a kernel that has no 2 MiB pool beside ``default_hugepagesz=1G``,
          the pages get boot arguments and the unit reports ``RebootRequired`` instead
          of ``NotReady``.
        - hugepages - page counts stay with their sizes when rpm-ostree or grubby
          changes the arguments.
        - iommu - Arm hosts get ``iommu.passthrough=1``. An ``iommu=pt`` written by
          an earlier release, which Arm kernels ignore, is replaced. No reboot is
          requested; passthrough begins at the next boot unless ``passthrough`` is
          false.
        - k8s_join - a ``subPath`` of a pod's own ConfigMap, Secret, emptyDir or projected
          volume, and an emptyDir of huge pages, no longer block leaving the cluster.
        - k8s_join - a worker is no longer reset when a PodDisruptionBudget refuses
          an eviction, when an evicted pod is still terminating, or when pods run
          and the API server cannot be asked. The unit waits as ``Busy``.
        - k8s_join - an IPv6 ``api_server`` can be joined. The unit sets ``net.ipv6.conf.default.forwarding``;
          existing members are not changed.
        - k8s_join - joining again while the machine's former Node is still Ready
          is retryable, and the join lifts the cordon that the collection set. For
          this, a machine that has left keeps ``/var/lib/bcd-hostconfig/k8s-left.json``.
        - k8s_join - leaving starts a stopped containerd, and fails if pods still
          run after ``kubeadm reset``. Before, it reported success and the pods kept
          running.
        - k8s_join - notes report a Node without an IP address, and a ``resolvConf``
          path that the worker lacks.
        - k8s_join, kube_node - ``kubelet.conf`` may be JSON, and may have comments,
          flow collections and relative paths. Its ``client-key``, ``client-certificate-data``,
          ``client-key-data``, ``token``, ``tokenFile``, ``tls-server-name`` and ``proxy-url``
          (``http`` and ``socks5``) are used.
        - k8s_join, kube_node - a request that the API server throttles with 429 is
          repeated as ``Retry-After`` asks, within the request's time limit.
        - k8s_join, kube_node - pods are listed in pages, so a node whose pods exceed
          8 MiB can be drained.
        - kernel_modules - an alias in ``load``, such as ``ip_conntrack``, no longer
          fails every run.
        - kube_node - ``state=drained`` waits only for the pods that it evicted, so
          a Deployment that tolerates the cordon no longer makes it give up.
        - mig_layout - create compute instances in profiles with a suffix, such as
          ``1c.2g.12gb+me``, in a run and at boot.
        - mig_layout - create layouts on drivers before 550 while MIG mode is off.
        - nvidia_driver - ``kernel-devel`` is no longer locked with the driver, and
          the lock that release 0.1.0 set is lifted.
        - nvidia_driver - a pinned driver can now be changed on dnf and zypper. The
          locks on its dependencies stayed in place.
        - nvidia_driver - packages are no longer installed over a driver from a ``.run``
          file or NVIDIA's vGPU software. The task is refused and says how to proceed.
        - nvidia_driver - the headers of other kernel flavours, such as ``+64k``,
          are found, and DKMS builds the module when the running kernel has headers
          but no module.
        - nvidia_driver - zypper can go back to an older version, and removes the
          previous driver's kernel module package.
        - nvidia_driver, fabric_manager - a package lock that an administrator sets
          from now on stays. If it blocks a change, the task fails with the command
          that removes it.
        - nvidia_driver, fabric_manager - locks and module streams stay as they are
          while ``max_disruption`` holds an installation back. The steps that change
          them report the installation's disruption.
        - nvidia_driver, fabric_manager, container_toolkit, k8s_join - packages now
          install with dnf5, and with dnf plugins that print to standard output, such
          as NVIDIA's.
        - pass_report - a run that releases a hold no longer ends by saying that the
          MIG layout waits for that hold.
        - pass_report callback - a host whose errors were all ignored or rescued is
          no longer ``failed``. Its state is ``ignored`` if a unit is left failed.
        - pass_report callback - units that ``host_plan`` only planned, as in the
          ``reboot`` playbook, are no longer listed as changed.
        - reboot, enroll and awx_setup playbooks - a flag that is neither true nor
          false, and an empty ``bcd_reboot_cordon`` or ``bcd_awx_validate_certs``,
          are refused. They used to mean false.
        - roles - null or an empty string for ``bcd_converge_units`` or ``bcd_devices_assignments``
          gets a message that names the cause.
        - roles and playbooks - a variable that is set but cannot be rendered fails
          with a message that names it. It used to count as not set, so that ``bcd_hosts``,
          ``bcd_converge_only`` and ``bcd_converge_max_disruption`` meant everything.
          Use ``default(omit)`` to leave a role's option out.
        - 'sysctl - a value that sets only the first numbers of a parameter (``kernel.printk:
          3``), a CPU mask and a set of names are compared as the kernel reads them.'
        - sysctl - parameters that reset or limit each other, such as ``net.ipv4.ip_forward``
          and ``net.ipv4.conf.default.forwarding``, are set and written in an order
          that works. Other files are unchanged.
      major_changes:
        - rollout playbook - the new playbook changes a busy fleet with a canary and
          growing waves. It drains and verifies each host, and can go back to the
          earlier driver. With ``bcd_awx_rollout``, ``awx_setup`` creates its template.
      minor_changes:
        - A FleetConfig's ``policy.kubernetes.gpu`` now makes ``enroll`` install or
          remove the device plugin.
        - A host caches the compiled program in ``/var/cache/bcd-hostconfig`` during
          the first run as root that may change it. Later tasks send only their request,
          with or without pipelining. ``/run/bcd-hostconfig`` is no longer used.
        - An account other than root now runs the module on a host where the program
          is not installed.
        - Input has limits of size, nesting and count. A spec for ``bcd --spec`` may
          have 16 MiB, and settings may be nested 64 levels deep.
        - Messages, step descriptions and task names are reworded, and reports say
          what a host waits for. Reason codes and result keys are unchanged.
        - The ``reboot`` playbook leaves up and fails a host that needs the NVIDIA
          module if its next kernel has none. Set ``bcd_reboot_without_driver`` to
          reboot it anyway.
        - The new ``verify`` playbook and ``gpu_verify`` module test each free GPU
          and MIG device through CUDA, compare GPU counts, check the NVLink fabric
          and the CDI spec, and can run ``dcgmi diag``.
        - The new role ``bcd_device_plugin`` runs ``bcd device-plugin``, which offers
          the kubelet exactly the GPUs, MIG devices and slots of Kubernetes holds,
          and evicts the pods of released holds.
        - The new unit and module ``vfio`` binds GPUs to vfio-pci, now and at boot,
          and gives them back. Its libvirt hook refuses to start a virtual machine
          on a held GPU.
        - The pass report, the ``plan`` and ``status`` playbooks, the fleet report,
          ``bcd`` and the agent name removed units and released holds. Before, a removed
          unit read only ``converged``.
        - Unit modules, ``host_section`` and ``host_plan`` - each unit's result has
          ``absent`` and ``removal``. A whole-host result lists the units ``removed``
          (or to be removed) and those still ``removing``.
        - 'Units and settings are accepted as inventories, surveys and Jinja produce
          them: numbers and booleans as strings, a number for a string, null, one
          value for a list, snake_case or camelCase, and NVIDIA''s own names. Signed
          bodies and ``wire_units`` stay strict.'
        - '``bcd_program_pass`` - ``auto`` now looks for the program on every host,
          as ``true`` does.'
        - adopt playbook - new playbook that reads configured hosts and writes their
          settings as an inventory, through the new modules ``host_gather`` and ``save_inventory``.
        - apt, dnf and zypper now get ``http_proxy``, ``https_proxy`` and ``no_proxy``
          from the task's ``environment``. A proxy URL there without a valid host
          and port fails the step that needs it.
        - bcd - ``--spec`` and ``--signed-spec`` read files with a byte order mark,
          in UTF-8 or UTF-16.
        - bcd_converge role - ``--tags <unit>`` and ``--skip-tags <unit>`` select
          units, also in the playbooks ``converge`` and ``plan``.
        - bcd_converge role - ``bcd_converge_only`` and ``bcd_converge_known`` take
          names separated by commas in every mode, and ``bcd_converge_units`` takes
          YAML text.
        - bcd_converge role - ``bcd_converge_overrides`` is merged recursively over
          the units, and null removes a key or a unit. The lookup ``converge_units``
          returns the result.
        - bcd_converge role - a host that is about to join a cluster no longer shows
          a rescued failure.
        - cdi_holds - on a host with the device plugin, ``conditions`` can have ``ForeignGpuExposure``
          and ``KubernetesDevicesUnavailable``. ``bcd status`` prints the conditions
          of the devices section.
        - cdi_holds - the CDI names are returned as lists in ``cdi_devices`` and ``holds[].cdi_devices``.
        - cdi_holds - the new option ``fail_on`` lets an assignment that cannot be
          honoured fail the task. The default is ``never``, as before.
        - cdi_holds, bcd_devices, bcd - unsigned assignments take camelCase keys,
          numbers and booleans as strings, one value for a list, and sizes such as
          ``64Gi``. A device needs no ``device_class``, and may be named by a ``MIG-``
          UUID, a PCI address or a UUID in upper case.
        - fleet inventory - ``hostConfig`` and ``policy`` take the same spellings
          as the role, and page sizes such as ``1G`` or ``2048kB``. The file may have
          a byte order mark or be UTF-16.
        - fleet inventory - a file over 32 MiB, or with more than 100,000 hosts, is
          refused.
        - fleet inventory - a pool's ``overrides`` are merged over the units of its
          profile and policy, and a host's ``bcd_converge_overrides`` over the result.
          Null removes a key or a unit.
        - fleet inventory - a profile's ``when`` sees labels that are discovered on
          the host, for its CPU, distribution, NUMA nodes and GPUs. Typed labels win,
          and a failed discovery removes no unit. ``host_info`` returns the labels
          with ``labels=true``. See the porting guide if a ``when`` tests such a label
          that some hosts do not type.
        - gpu_health - new module, and playbook ``health``. They find Xid and SXid
          errors, ECC errors, row remapping, slowdown, narrow links and lost GPUs,
          each with a verdict. From the first check on, findings appear in conditions,
          ``status``, the doctor and the report, and a new hold on a sick GPU fails
          with ``device-unhealthy``.
        - gpu_reset - new module that resets idle GPUs and restores their MIG layout,
          power limit and compute mode.
        - helper - a request may have 4,096 assignments instead of 1,024.
        - host_config, bcd_config - ``allowed_sources`` lists the package sources
          that the helper may add without a signed spec. ``proxy`` and ``no_proxy``
          set the proxy for the helper, the agent and the shipped playbooks.
        - host_config, bcd_config - ``health`` overrides verdicts, and can make a
          sick host cordon its Kubernetes Node and drain its Slurm node until it recovers.
          ``kube_node`` and ``host_info`` report that cordon as ``health``.
        - host_config, bcd_config - ``metrics_directory`` and ``bcd_config_metrics_directory``
          make each pass write Prometheus metrics for node_exporter's textfile collector.
          ``docs/prometheus/bcd.rules.yml`` has alert rules.
        - host_config, bcd_config - root can allow named hardening sysctls, such as
          ``kernel.perf_event_paranoid``, to be lowered with ``allowed_sysctls`` or
          ``bcd_config_allowed_sysctls``. The host now decides on these keys, so the
          FleetConfig check and ``sign_spec`` no longer refuse them.
        - host_doctor - the check ``records`` now reads every state file.
        - host_doctor - the checks ``driver-upgrades`` and ``next-kernel`` warn of
          unattended upgrades that could replace the NVIDIA driver, and of a next
          kernel without its module.
        - host_info - ``availability`` also returns ``next_kernel``.
        - host_info - with ``availability``, the fact ``slurm_node`` has the state,
          drain reason and jobs of the host's Slurm node. The new module ``slurm_node``
          drains and resumes it.
        - host_section, host_plan, cdi_holds - the option ``allow_older_generation``
          (role variables ``bcd_converge_allow_older_generation`` and ``bcd_devices_allow_older_generation``)
          applies an older generation for one run.
        - hugepages - ``pages_512m`` and ``pages_16g`` manage the page sizes of Arm
          kernels with 64 KiB base pages. A FleetConfig's policy takes them as ``512Mi``
          and ``16Gi``.
        - k8s_join - the new option ``node_ip`` selects the Node's address on a machine
          with several interfaces.
        - k8s_join, host_section, host_plan - the new option ``force_leave`` (``bcd_converge_force_leave``
          in the role, ``--force-leave`` of ``bcd converge``) resets a leaving worker
          even if its pods could not be evicted. It applies to one run.
        - 'nvidia_driver - ``hold: true`` locks the installed driver against system
          updates, and gives new kernels their headers and the driver''s module.'
        - nvidia_driver, container_toolkit, k8s_join - the new option ``repository``
          adds the vendor's package source or a mirror, with a key that is pinned
          by its fingerprint, if no source on the host offers the packages.
        - reboot playbook - applies the units that waited on the reboot, such as Fabric
          Manager and the CDI spec after a new driver, before it uncordons the host.
          A host on which that fails stays cordoned.
        - reboot playbook - drains a Slurm node and waits for its jobs. Set ``bcd_reboot_slurm=false``
          to ignore Slurm.
        - role_var - this new lookup reads a role's variable, and fails if it is set
          but cannot be rendered.
        - slurm_gres - the new module gives the GPUs and MIG devices that no hold
          or virtual machine has to Slurm. Holds refuse those devices, and ``mig-layout``
          drains the node for a new layout and keeps ``gres.conf`` in step.
        - sysctl, kernel_modules - a task that drops settings warns with their names.
          The role ``bcd_converge`` warns when it drops settings that a task had set.
        - sysctl, kernel_modules - the new option ``exclusive=false`` adds to the
          settings that are managed already, so that several roles can share a host.
          With ``state=absent`` it removes only the named settings. The role ``bcd_converge``
          and the agent keep these settings.
        - unit modules - ``state=gathered`` returns the host's current settings in
          ``gathered``, as options of the module.
      release_summary: This release takes a stock image to a verified GPU host, rolls
        changes out to a busy fleet, watches GPU health, and hands GPUs to pods, Slurm
        jobs and virtual machines. Playbooks written for 0.1.0 keep working, and its
        state files stay readable. The porting guide lists what they may notice.
      security_fixes:
        - All modules remove private keys, bootstrap tokens and URL credentials from
          their results and from the system log, whichever option has them. Before,
          ``sign_spec`` could print a key given in ``certificates``, and a key given
          as ``signing_key`` was quoted in the error. Filters and the inventory plugin
          remove them from their errors.
        - On ansible-core 2.22, registered results and cached facts no longer contain
          the values of ``no_log`` options.
        - awx_setup playbook - verbose runs no longer show ``bcd_awx_project_url``
          and ``bcd_awx_extra_vars``.
        - bcd_config role - refuse a private key or a file name in ``bcd_config_authorized_keys``
          instead of writing it to the host.
        - bcd_devices role - never log the request to ``bcd_devices_events_url``,
          because the URL can hold a token.
    fragments:
      - 1.0.0.yml
      - adopt.yml
      - ansible-fixes.yml
      - boot-fixes.yml
      - cdi-fixes.yml
      - destructive-steps.yml
      - device-plugin.yml
      - fleet-input.yml
      - gpu-health.yml
      - holds-input.yml
      - kubernetes-api-fixes.yml
      - kubernetes-fixes.yml
      - labels-and-page-sizes.yml
      - limits.yml
      - nvidia-smi-fixes.yml
      - package-sources.yml
      - packages-fixes.yml
      - preconditions.yml
      - program-cache.yml
      - python-and-certificate-fixes.yml
      - reports.yml
      - role-variables.yml
      - rollout.yml
      - sharing-and-config.yml
      - slurm-and-metrics.yml
      - slurm-gres.yml
      - spellings.yml
      - verify.yml
      - vfio.yml
    modules:
      - description: Find sick GPUs, and the action that each needs
        name: gpu_health
        namespace: ''
      - description: Reset idle GPUs and restore their settings
        name: gpu_reset
        namespace: ''
      - description: Verify that a host's NVIDIA GPUs work
        name: gpu_verify
        namespace: ''
      - description: Read the section that describes a configured host
        name: host_gather
        namespace: ''
      - description: Apply the units that waited on a reboot
        name: host_reapply
        namespace: ''
      - description: Record a host's progress in a rollout, or roll it back
        name: rollout_state
        namespace: ''
      - description: Write gathered settings as an inventory on the controller
        name: save_inventory
        namespace: ''
      - description: Give a host's free GPUs and MIG devices to Slurm
        name: slurm_gres
        namespace: ''
      - description: Drain or resume a host's Slurm node
        name: slurm_node
        namespace: ''
      - description: Bind GPUs to vfio\-pci for virtual machines
        name: vfio
        namespace: ''
    objects:
      role:
        - description: Offer held GPUs to Kubernetes pods
          name: bcd_device_plugin
          namespace: null
    plugins:
      filter:
        - description: Decide what a rollout does with a host
          name: rollout_assess
          namespace: null
        - description: Check that nothing uses a drained host
          name: rollout_obstacle
          namespace: null
        - description: Decide what follows from a pass in a rollout
          name: rollout_pass
          namespace: null
        - description: Plan the waves of a rollout
          name: rollout_plan
          namespace: null
        - description: Describe the progress or the result of a rollout
          name: rollout_report
          namespace: null
        - description: Select the unit names in a list of tags
          name: unit_tags
          namespace: null
      lookup:
        - description: Fail if a variable is set but cannot be rendered
          name: check_vars
          namespace: null
        - description: Return the units that the bcd\_converge role would apply to
            a host
          name: converge_units
          namespace: null
        - description: Add a host's discovered labels to its typed labels
          name: host_labels
          namespace: null
        - description: Read a role variable, and fail if it is set but cannot be rendered
          name: role_var
          namespace: null
        - description: Read and check the variables of the rollout playbook
          name: rollout_options
          namespace: null
    release_date: '2026-12-26'
  1.1.0:
    changes:
      breaking_changes:
        - A change or restart that would end a pod, a Slurm job or a virtual machine
          waits as ``Busy``, also if they cannot be listed. ``rollout`` and ``reboot``
          skip a host whose virtual machine has a GPU. Drain your own Slurm node for
          ``mig-layout`` and ``vfio``, and cordon a Node with NVIDIA's device plugin
          for a driver change.
        - A container that was given a GPU counts even while it is idle. A change
          of MIG, MPS or ``vfio`` waits for it, a new driver waits for a reboot, its
          GPU is not reset, and ``rollout`` skips its host unless you set ``bcd_rollout_ignore_processes``.
        - A driver change takes Fabric Manager and IMEX along, and fails if their
          packages are missing. A package transaction that would add a kernel without
          its modules, or remove unrelated packages, fails before it runs.
        - A new hold, and ``slurm_gres``, wait for a GPU that another scheduler has.
          Existing holds stay.
        - A package installation, or another change that reloads systemd, waits as
          ``Busy`` while that would take the GPUs from a container, such as one from
          ``docker run --gpus``. ``enroll`` then warns of a changed unit file, and
          refuses to change that of the device plugin.
        - A stopped MPS service no longer starts with other replicas under a held
          slot.
        - A unit that would undo the work of the GPU Operator is refused, and names
          the Helm value that turns that part off. ``slurm_gres`` refuses a ``gres.conf``
          that nodes share or that slurmd does not read.
        - 'As in 0.1.0, ``policy.kubernetes.gpu`` does not install the device plugin;
          set ``bcd_device_plugin_state: present`` for that. ``enroll`` still upgrades
          or removes an installed one, and with ``gpuApi: dra`` makes it the DRA driver.'
        - 'Health checks find more sick GPUs, so more hosts with ``cordon: true``
          may cordon themselves. They cordon at most half of a pool; ``max_cordons:
          100%`` removes that cap.'
        - If you lift by hand a cordon that an earlier release set, run its playbook
          again. Until then, bcd takes the next cordon for its own.
        - On a host that 0.1.0 set up, or that has units and an older helper, a discovered
          label alone neither adds nor removes a unit, and gives a warning. ``bcd_fleet_discovery``
          turns discovery on or off for all hosts. Your own tasks must discover labels
          before they read the units, unless it is off. A discovered count of 0 is
          false.
        - On a host that 0.1.0 set up, runs as root again keep more than 10,000 undelivered
          events.
        - Run ``converge`` after ``enroll``. It adds the files that keep persistence
          mode and power limits, and replaces the boot script of ``vfio``, without
          disturbing a job. Until then those units are ``progressing``, and on a host
          with a helper the agent uses no package source outside ``allowed_sources``.
          ``slurm_gres`` replaces its task prolog and start check without a drain.
        - Run ``enroll`` before the next rollout or health check. Older helpers and
          agents ignore rollouts, have no cap on cordons, and report no GPU owners.
          ``slurm_gres`` waits for the new program before it keeps or sets type names.
          ``enroll`` restarts the device plugin once, so cordon a node first if GPU
          pods are being scheduled to it. It also removes a wrong ``Documentation=``
          address from the unit files of all three.
        - Task names have changed, which affects ``--start-at-task``.
        - 'These mistakes now fail the run: a misspelt dry run, a ``bcd_hosts`` that
          matches no host, and an unreadable FleetConfig. In AWX, so does any unknown
          name in ``bcd_hosts``.'
        - Where you have tagged the role ``bcd_converge``, select a unit with ``--tags
          bcd_sysctl``, because ``--tags sysctl`` skips the role as in 0.1.0. A unit
          that ``--skip-tags`` skips is named in a warning.
        - With AWX, run ``awx_setup`` again, and clear the survey answers that your
          own schedules have saved. Survey defaults used to override a pool's disruption
          limit, drain and dry run.
        - '``converge`` and the agent hold back the change of a failed or unfinished
          rollout, unless you set ``bcd_converge_ignore_rollout``. A host whose rollout
          failed or was interrupted shows as ``failed``. After a failure it gets no
          new holds.'
        - '``reboot`` and ``rollout`` fail a worker that they cannot drain, instead
          of changing or skipping it. ``reboot`` also fails a host whose kubelet rejects
          pods afterwards. A run fails on a pool that another run is working on.'
      bugfixes:
        - A GPU index no longer selects the next GPU after one was lost or taken by
          libvirt.
        - Boot arguments are no longer added twice if ``/etc/default/grub`` assigns
          ``GRUB_CMDLINE_LINUX`` on consecutive lines.
        - Input of 0.1.0 works again, such as ``n`` and ``f`` for false and IPv6 host
          names in brackets. A download that fails through the task's proxy is repeated
          without it.
        - The report no longer shows sick GPUs, or those of Slurm, pods, containers
          and processes, as free.
        - adopt - a runtime is left out if the first converge would reconfigure and
          restart it, and a compute mode that was set by hand gets a note.
        - awx_setup - the inventory sync fails, instead of deleting every host, if
          it cannot read the FleetConfig.
        - cdi_holds - a release completes on a kubelet with ``--root-dir``, and an
          ``env`` value may again end with a backslash or open a quote.
        - device plugin - GPU pods come back after a reboot, and their containers
          can restart during a release. A device that a pod has from another plugin
          is withheld, and a stopped plugin is reported. ``enroll`` restarts a plugin
          that an interrupted run left with its old settings.
        - gpu_health - follows NVIDIA's Xid catalogue, and finds Xids of MIG instances,
          fatal NVLink errors and GPUs that failed to start.
        - gpu_verify - reports a failed level 1 test of DCGM 3.3.5 to 3.3.9.
        - k8s_join - a host that has moved to another distribution is not repaired
          or reset.
        - kernel_modules - recognizes Debian's names of the NVIDIA modules, and loads
          ``nvidia_peermem`` in the first run.
        - kube_node - a drain leaves finished pods and their logs, and someone else's
          cordon is no longer taken for bcd's.
        - mig_layout - MIG devices keep their IDs after a driver reload or a reset.
        - nvidia_driver - ``open`` works with Debian's packages. A failed DKMS build
          is reported with its cause, and no longer blocks another driver or a rollback.
        - nvidia_driver - installs on stock images of Ubuntu with Secure Boot and
          of RHEL 9, honours ``version`` behind metapackages, and brings no X server
          with branch 590 or later.
        - nvidia_driver, gpu_settings - persistence mode works on Ubuntu, and power
          limits survive a reboot.
        - rollout - finds a missing package before the drain, and a broken host no
          longer stops other pools.
        - rollout, reboot - a host that someone returned to service after its drain
          is not changed, and a host that failed its verification is not returned
          to service.
        - rollout, reboot - the hosts outside ``--limit`` are reached also if a connection
          variable, such as ``ansible_host``, is built from ``inventory_hostname``,
          and with paramiko if they differ only in their port.
        - slurm_gres - each task sees its own GPUs, also in a nested job or after
          a GPU was replaced. An adopted node keeps its type names.
        - 'verify, rollout, doctor - a host with ``cdi: false`` needs no CDI spec.
          A rollout''s plan warns of a spec that nothing regenerates for the new driver.'
        - vfio - accepts every IOMMU group that the kernel accepts. A virtual machine
          that starts while its GPU is given back keeps the GPU.
      deprecated_features:
        - The playbooks no longer use the ``rollout_*`` and ``reboot_*`` filters and
          the ``rollout_options`` lookup. They stay available.
      major_changes:
        - Drains and releases work on workers of kubespray, RKE2, k3s, k0s, MicroK8s
          and EKS, without kubectl.
        - The new playbook ``reset`` drains a host, resets and verifies its sick GPUs,
          and returns it to service.
        - The new unit ``kernel-arguments`` manages the kernel's command line.
        - 'With ``bcd_device_plugin_api: dra``, pods choose devices through DRA, by
          product, memory, MIG profile or NUMA node.'
      minor_changes:
        - A Kubernetes hold without pods no longer blocks a rollout, reboot or reset.
        - GPUs can be named everywhere by index, UUID, PCI address or ``all``. Timeouts
          accept durations such as ``10m``, and the canary a percentage.
        - New metrics cover rollouts, capped cordons and RDMA ports, and ``docs/prometheus``
          has new alert rules.
        - Package transactions are previewed, and a note lists what they install,
          upgrade and remove.
        - '``bcd capture`` and ``bcd_doctor_capture_dir`` record a host for a bug
          report, and redact the secrets that they recognize.'
        - '``plan`` prints each step with its old and new value, and ``converge``
          prints what each host waits for.'
        - '``rollout`` has a soak time, ``bcd_rollout_soak``. ``rollout`` and ``reboot``
          print each host''s progress, and end with a summary and the next command.'
        - '``status`` and the report show each GPU''s owners and health, and name
          the conditions of a converged host. For this they query the kubelet, the
          API server and slurmctld.'
        - awx_setup - creates templates for ``health`` and ``verify``. ``bcd_awx_root_credentials``
          gives the templates that need root their own credentials.
        - container_toolkit - ``hold`` locks the packages against system updates.
        - gpu_health - ``expected_gpus`` makes a host with fewer GPUs sick.
        - gpu_verify, host_doctor - the checks ``rdma``, ``memlock``, ``acs`` and
          ``imex`` for training hosts. The doctor also checks ``kubelet``, ``gpu-operator``
          and ``dcgm``.
        - host_config - the options ``kubelet``, ``allowed_kernel_arguments`` and
          ``condition_events``.
        - host_info - with ``availability``, the fact ``tenants`` lists everything
          that uses the host.
        - kube_node - ``wait_for_jobs`` lets the pods of Jobs finish during a drain.
        - nvidia_driver - the options ``allow_new_kernel`` and ``persistence_mode``.
          ``repository=vendor`` works on Amazon Linux 2023, openSUSE Leap and SLES
          16.
        - slurm_gres - ``types`` names the GPU types.
      release_summary: Changes wait for the pods, Slurm jobs and virtual machines
        that they would end, also on hosts that bcd did not build. Playbooks written
        for 0.1.0 and 1.0.0 keep working. The porting guide lists the corrections
        that you may notice.
      security_fixes:
        - The agent no longer signs events with a ``signing_key`` that root has replaced
          or removed.
        - The agent, host_reapply, gpu_reset and a rollback no longer use a package
          source that root has taken off ``allowed_sources``.
        - The diff of a boot loader's file no longer shows the iSCSI or CIFS password
          on the kernel's command line.
    fragments:
      - 1.1.0.yml
    modules:
      - description: Manage the kernel's command line
        name: kernel_arguments
        namespace: ''
    release_date: '2026-12-28'
  1.2.0:
    changes:
      breaking_changes:
        - '**If GPU pods fail on EKS, kubespray or CRI-O**, run ``converge``, which
          restores your runtime''s settings, such as ``SystemdCgroup``. It rewrites
          or removes ``99-zz-bcd.toml`` or ``99-zz-bcd-nvidia.conf``, and restarts
          the runtime only if a setting changes. ``doctor`` names those hosts.'
        - '**If a container with a hold starts at boot**, it may run without its limits
          and env file. Run ``converge``, which installs ``bcd-holds.service``, and
          restart the container.'
        - '**If a driver change on Ubuntu removed NVENC, Vulkan or the X driver**,
          run ``doctor``, add the ``components`` that it prints to ``nvidia-driver``,
          and run ``converge``. Reinstall 32-bit libraries yourself.'
        - '**If a rollout left a host drained and without a working driver**, run
          ``rollout`` with ``-e bcd_rollout_retry=true``.'
        - '**If containers or pods get no GPU** through ``docker run --gpus`` or NVIDIA''s
          device plugin, add ``cdiOnly: false`` to ``container-toolkit``, run ``converge``,
          and restart them. ``doctor`` names them.'
        - '**If the role removed a unit that your own task had applied**, such as
          ``k8s_join``, run that task again with ``exclusive: false``. A worker needs
          a valid join token for that.'
        - '**If you kept or shared a report, a capture or a job log**, it may have
          the passwords and tokens of containerd''s ``config.toml``, Docker''s ``daemon.json``
          or a package source. Delete it, and replace those credentials.'
        - A unit whose setting is undone at boot by a file or service of yours now
          waits and names it, and ``rollout`` skips such a host. Run ``plan`` to find
          them. ``bcd_converge_only`` limits a rollout to the other units.
        - container_toolkit - the next converge adds names by index to ``/etc/cdi/nvidia.json``
          and ``nvidia-cdi-refresh.env``, and installs ``bcd-cdi.service``. Nothing
          restarts.
      bugfixes:
        - A run warns, with the fix, when ``policy.kubernetes.gpu`` installs no plugin,
          and when a tag such as ``sysctl`` selects no unit because the role has the
          site's own tags.
        - A section no longer resets a worker, or disturbs other workloads, to remove
          a unit that a module's task applied. The removal waits until ``bcd_converge_known``
          names the unit. Earlier releases did not record who applied a unit, so this
          also covers their units until a section has listed them once.
        - A variable that seems to ask for a dry run, such as ``bcd_converge_dry_run=true``,
          now fails a host before any change. Use ``--check``. To change the host,
          unset the variable or set it to false.
        - AWX - a sliced job with a limit no longer fails in the slices that the limit
          does not match. In an existing project, add ``bettercompute.bcd.awx_slice``
          before ``script`` to ``enable_plugins`` in ``ansible.cfg``.
        - Containers with a CDI device and a restart policy now return after a boot
          on Docker before 28.2, which fails to start them itself.
        - On dnf 4 without the versionlock plugin, a failed transaction reports dnf's
          error instead of a ``RecursionError``.
        - Removing a unit keeps a boot argument that the host already ran with, even
          if some boot entries lacked it.
        - '``policy.kubernetes.gpuApi: dra`` no longer fails ``enroll`` on a host
          that gets no device plugin, and no longer switches an installed device plugin
          to DRA. To switch one, set ``bcd_device_plugin_api: dra``.'
        - bcd - print why a step of the holds failed.
        - bcd_converge - no longer advise the reboot playbook on a local connection.
        - bcd_converge - the role no longer overrides ``max_disruption`` in ``module_defaults``.
          To allow every step as before, set ``bcd_converge_max_disruption`` to ``gpu``.
        - bcd_devices - a held-back step names ``bcd_devices_max_disruption``.
        - cdi_holds - a container that started at boot had no limits and no env file,
          and got the device numbers and library paths of the previous boot. The new
          ``bcd-holds.service`` restores holds before the container runtimes start,
          without the agent. The next run installs it on every host that has a hold.
          If it fails, the runtimes still start and the host reports the condition
          ``HoldsNotRestored``.
        - cdi_holds - a new hold was reported as bound while Docker still ran without
          CDI. It now waits as ``NotReady``, unless another runtime can use it or
          the ``runtimes`` of ``container-toolkit`` omit Docker.
        - cdi_holds - a run that changes the driver or NVIDIA's CDI spec now updates
          the specs of existing holds, even if it has no assignments.
        - container_toolkit - A new CRI-O runtime gets the default runtime's ``monitor_path``,
          which CRI-O may need to start.
        - container_toolkit - An existing ``nvidia`` runtime of containerd or CRI-O
          keeps its settings. ``SystemdCgroup`` was turned off on EKS and with kubespray's
          ``systemdCgroup``, and a custom binary was replaced. The next converge repairs
          such hosts.
        - container_toolkit - a CRI-O that does not start with the drop-in is started
          without it.
        - container_toolkit - a runtime that a restart left down no longer counts
          as converged in the next run.
        - container_toolkit - a site's own ``nvidia`` runtime in Docker stays. Docker
          28.2 and later are not restarted for CDI, and neither is a Docker that has
          already loaded the change.
        - container_toolkit - containers that started at boot could get the CDI spec
          of the previous boot. The next run installs ``bcd-cdi.service``, which generates
          it before the runtimes start.
        - container_toolkit - making CDI the only way to request a GPU has the disruption
          ``service`` and prints a warning. It waits until the runtimes have CDI,
          and while anything uses another way. ``forceCdiOnly`` does not wait.
        - container_toolkit - the CDI spec has names such as ``nvidia.com/gpu=0``
          beside the UUIDs, and Podman 4.9 can read that of toolkit 1.19.
        - container_toolkit - warn of a drop-in that stays on containerd 1.x, and
          of a CRI-O whose runc or crun is not found.
        - container_toolkit, k8s_join - A file in ``conf.d`` that containerd does
          not import no longer counts as configured.
        - container_toolkit, k8s_join - containerd 2.4, which has no ``enable_cdi``,
          is known to support CDI.
        - container_toolkit, k8s_join - containerd's cgroup driver is not switched
          under a kubelet that runs with cgroupfs.
        - cpu - the unit waits while cpupower or cpufrequtils sets another governor,
          and warns of power-profiles-daemon.
        - gpu_health, gpu_verify - an ``Unhealthy`` NVLink fabric is the finding ``fabric-unhealthy``
          with the verdict ``reset``, and fails verification. Limited capacity is
          a warning.
        - gpu_reset, mig_layout, nvidia_driver - all of them now stop both ``dcgm.service``
          and ``nvidia-dcgm-exporter.service`` when those keep the GPUs open.
        - gpu_settings - The unit is not converged while a service or cron line sets
          another power limit at boot.
        - gpu_sharing - MPS is refused beside another MPS daemon, and on GPUs that
          NVIDIA's device plugin already shares.
        - gpu_sharing - Starting MPS warns that the GPUs become exclusive.
        - host_section - a unit that ``keep_units`` keeps is no longer reported as
          a waiting removal, which kept the section from converging.
        - hugepages - Pools of other sizes count against the host's memory, and your
          own mount of the pages is kept.
        - hugepages - pools no longer take the last memory from running work, and
          an overriding sysctl file is reported.
        - iommu - the removal of ``intel_iommu=on`` waits while virtual machines have
          PCI devices.
        - k8s_join - The unit waits while another ``--node-ip`` overrides ``node_ip``,
          and checks the running kubelet's flag.
        - k8s_join, kernel_modules - ``br_netfilter`` waits while the firewall would
          cut off bridged virtual machines.
        - kernel_arguments - ``iommu=off``, ``default_hugepagesz=1G`` and similar
          arguments are refused only if they contradict another unit of the host.
          The helper still needs them in ``allowed_arguments``.
        - kernel_arguments - a note no longer advises removing another value of a
          name that may repeat, such as the root volume's ``rd.lvm.lv``.
        - kernel_arguments, cpu, iommu - a unit is no longer converged while another
          value on the command line overrides its argument. With ``update-grub``,
          a last drop-in makes the argument win at the next boot. If the other value
          still wins, the unit fails and says where it is set.
        - kernel_modules - the unit waits while a kernel argument overrides an option.
        - mig_layout - A layout that ``max_disruption`` held back is no longer applied
          by the next boot.
        - mig_layout - A new layout is refused if NVIDIA's device plugin could not
          offer it with its ``migStrategy``, or if ``nvidia-mig-manager.service``
          or a boot script would undo it. The message names the setting or service
          to change.
        - mig_layout - After a change, the unit waits until NVIDIA's device plugin,
          or a slurmd with your own ``gres.conf``, has restarted. They kept handing
          out the old devices. A rollout restarts the plugin itself.
        - mig_layout - MIG mode waits until you recreate or remove stopped Docker
          containers that request the whole GPU.
        - mig_layout - The unit waits while your ``gres.conf`` lists a GPU in MIG
          mode as a whole.
        - mig_layout, nvidia_driver - If a change outdates a CDI spec that ``container_toolkit``
          does not manage, the unit runs an enabled ``nvidia-cdi-refresh.service``,
          or waits until you generate the spec again or remove it.
        - nvidia_driver - NVIDIA's pinning package moves with the driver, and no longer
          moves while the change is refused or postponed. With ``version``, it pins
          that version, including ``nvidia-persistenced`` and ``nvidia-modprobe``.
        - nvidia_driver - a dcgm-exporter that was started with ``docker run --gpus``
          does not block a driver change.
        - nvidia_driver - a driver change moves every installed package of the driver,
          including video, graphics, the X driver, 32-bit libraries and metapackages.
          Earlier releases removed them on Ubuntu. If a component has no successor,
          the change fails before any package changes, and prints the command that
          removes the component.
        - nvidia_driver - a driver change stays with NVIDIA's packages, as on DGX
          OS, or with Ubuntu's server or desktop series and its signed modules. To
          leave NVIDIA's packages for the distribution's, set ``version``.
        - nvidia_driver - a run completes a driver change whose apt transaction was
          killed while it unpacked packages.
        - nvidia_driver - a warning says when the default of ``open`` changes the
          installed kernel module's flavor. The wait for a reboot says when new GPU
          programs fail until then.
        - nvidia_driver - start Fabric Manager again after a driver change, also if
          its unit is applied but not part of the run. Warn of the other units that
          must be applied again.
        - nvidia_driver - the driver is downloaded before NVIDIA's pinning package
          or dnf's module stream changes. A failed download used to leave them on
          the new branch, so that the next system update could change the driver.
        - nvidia_driver - the lock on an earlier driver's firmware package is lifted.
        - nvidia_driver, fabric_manager - a package change waits until a Slurm node
          with your own ``gres.conf`` is drained, because jobs that started on it
          failed. Drain the node, or use ``rollout``.
        - nvidia_driver, gpu_reset - warn when a reload or a reset loses GPU settings
          from your own boot scripts.
        - reboot playbook - a host on a local connection fails before its drain, instead
          of staying drained.
        - reboot playbook - name the hosts that need a reboot for system updates or
          a GPU fault, instead of reporting that nothing is left to do.
        - reboot playbook - skip a host whose MIG devices nothing recreates at boot,
          unless ``bcd_reboot_ignore_lost`` has ``devices``.
        - reboot playbook - test the idle GPUs through CUDA after the boot, unless
          ``bcd_reboot_verify_gpus`` is false.
        - rollout - A new MIG layout skips a Slurm node that has your own ``gres.conf``.
          Drain it and use ``converge``.
        - rollout - NVIDIA's device plugin, GPU Feature Discovery and dcgm-exporter
          are restarted after a MIG change, so that the Node offers the new devices.
        - rollout - a display server or a monitor no longer prevents the reboot after
          a driver change, which left the host without a working driver.
        - rollout - a driver change no longer loses MIG devices that bcd does not
          manage. It reboots the host if a service creates them at boot, and otherwise
          skips it, unless ``bcd_rollout_ignore_lost`` has ``devices``.
        - rollout - a driver change reboots a host whose own boot scripts set power
          limits, clocks or compute modes. Reloading the driver lost those settings
          until the next boot.
        - rollout - a run that left out ``fabric-manager``, ``gpu-settings``, ``gpu-sharing``
          or ``container-toolkit`` no longer leaves them undone by the new driver
          or MIG layout.
        - rollout - a skipped host keeps its mark, so that ``converge`` does not replace
          the driver under its jobs. The option ``ignore_rollout`` overrides that.
        - rollout - after a failed retry, the printed rollback command no longer applies
          the change again.
        - rollout - repair an idle host whose driver an unattended upgrade has replaced,
          instead of skipping it.
        - rollout - skip a host whose CDI spec the change would outdate, instead of
          failing it after the drain. If your own service regenerates the spec for
          a new driver, set ``bcd_rollout_ignore_cdi_specs``.
        - rollout - wait for programs that render with OpenGL or Vulkan, unless ``bcd_rollout_ignore_processes``
          is set.
        - rollout - with ``bcd_rollout_ignore_processes``, a model server that starts
          at boot no longer fails the host.
        - rollout, reboot and reset playbooks - a host is verified only if it still
          has its GPUs, MIG devices, NVLink fabric, holds, GPU clients and display,
          and its GPUs in Slurm or from any device plugin or DRA driver. ``bcd_rollout_ignore_lost``
          and its namesakes accept a loss. A GPU test that failed before the change
          is a warning.
        - rollout, reboot, reset - on a busy controller, a host no longer fails with
          "cannot join thread before it is started".
        - status - name a Docker container instead of giving its ID.
        - status, plan - report ``FabricManagerDown``, ``MPSDown`` and other conditions
          that a pass would end.
        - sysctl, kernel_modules, k8s_join, cpu, hugepages - A setting that a later
          ``sysctl.d`` or ``modprobe.d`` file or tuned's profile undoes at boot is
          no longer reported as converged. The unit waits and names the file or profile.
        - vfio - A GPU stays on the host while your ``gres.conf`` lists it, even on
          a drained node.
      major_changes:
        - A control plane can send each host a NodeSpec as JSON, and gets a NodeStatus
          back.
        - The playbook ``reboot`` runs a patch day, with a canary, your update tasks
          and a check of the next kernel.
        - '``rollout``, ``reboot`` and ``reset`` skip a host that cannot finish before
          they drain it, pause its GPU monitors, and verify that it can do all that
          it could before.'
        - '``target: image`` prepares containers and machine images, so a role that
          uses the modules can pass ``molecule test``.'
      minor_changes:
        - Every module prints its waits, removals, released holds and tolerated failures
          as warnings, as the roles do, also in check mode. Warnings begin with the
          host's name, because Ansible prints equal ones only once.
        - Every role and playbook warns of a variable that resembles one of the collection's,
          such as ``bcd_max_disruption``.
        - Every unit's module takes ``exclusive=false``, which keeps a section from
          removing the unit. With it, several ``kernel_arguments`` tasks keep their
          arguments.
        - Modules, roles, playbooks and ``bcd converge`` print a slow step, such as
          a driver build, on standard error while it runs. With Ansible this needs
          the local connection, or ssh with ``ControlPersist``, which is the default.
        - Notes that need attention are warnings until the unit has converged, and
          are returned as ``advice``.
        - Tables and the HTML report call a unit that waits ``progressing``, as results
          do, and add the cause. The summary table and a rollout's progress wrap at
          120 columns, and the HTML report fits a window of 1280 pixels.
        - 'The units'' modules, ``host_section`` and ``host_plan`` take ``target:
          image``, and the role ``bcd_converge`` takes ``bcd_converge_target``. It
          prepares a container, a chroot or an image builder''s virtual machine without
          touching the running kernel or a GPU, installs the driver for the image''s
          kernel, and lists the rest in ``deferred``.'
        - '``docs/examples/gpu_node`` is a role to copy, with molecule scenarios for
          an unprivileged container and for a simulated GPU host. ``docs/testing-roles.md``
          explains them.'
        - bcd_converge - the new variable ``bcd_converge_keep_units`` keeps the units
          that the section lacks.
        - bcd_converge - with the default callback, only the role's last task prints
          an error. ``-v`` shows the whole result.
        - bcd_converge, host_section - every removed unit is printed as a warning.
        - 'container_toolkit - ``cdiOnly: false`` gives CDI and keeps ``docker run
          --gpus`` and NVIDIA''s device plugin working. It also repairs a host on
          which an earlier release turned them off. The helper accepts it in a signed
          spec, or with ``bcd_config_allow_non_cdi``.'
        - container_toolkit, k8s_join - The plan names the keys of containerd and
          CRI-O that change, and an edit that changes none restarts nothing.
        - converge and plan - ``bcd_node_spec_dir`` or ``bcd_node_spec_file`` gives
          each host a NodeSpec in JSON, signed or not. Ansible does not evaluate its
          text, and a section that it lacks is left alone. Each host gets a NodeStatus
          in ``bcd_node_status_dir``, and the next spec can acknowledge its events.
          ``rollout`` and ``reboot`` read the same files. See ``docs/control-planes.md``.
        - gpu_reset - ``ignore_containers``, and ``bcd_reset_ignore_containers`` of
          the playbook, reset a GPU under an idle container.
        - host_doctor - The check ``runtimes`` finds a drop-in of bcd that overrides
          your settings of containerd or CRI-O.
        - host_doctor - the check ``gpu-requests`` names the containers and device
          plugins that get no GPU, and the fix.
        - host_info - each tenant has ``pid``, ``service``, ``container``, ``permanent``
          and ``renders``.
        - nvidia_driver - the option ``components`` adds video (NVENC, NVDEC), graphics
          (OpenGL, EGL, Vulkan) or the X driver. The doctor's check ``driver-components``
          finds hosts that lost them.
        - plan and status playbooks - use less CPU time on the controller.
        - reboot playbook - ``bcd_reboot_if_needed`` also reboots hosts that the system
          marks for a reboot, or that have a newer kernel, a driver mismatch or the
          verdict ``reboot``. ``bcd_reboot_request`` reboots each host once for a
          name. Both begin with a canary and wait for GPU workloads, and AWX's survey
          offers them.
        - reboot playbook - add ``bcd_reboot_drain_tasks``, ``bcd_reboot_verify_tasks``
          and ``bcd_reboot_resume_tasks``.
        - reboot playbook - on such a request, ``bcd_reboot_patch_tasks`` runs your
          updates on the drained host. The host reboots only if its next kernel then
          has the NVIDIA driver.
        - rollout - a host downloads the driver's packages before its drain, and with
          ``bcd_rollout_rollback`` those of the loaded driver too. A failed download
          costs no drain, and the change and its rollback no longer need the mirror.
        - rollout, reboot, reset - ``bcd_rollout_fail_on_skipped`` and its namesakes
          make skipped hosts fail the run. A skipped host that is half changed, or
          whose driver does not match its library, always does.
        - rollout, reboot, reset - known GPU monitors and the GPU Operator's pods
          are paused for the work and restored afterwards. The variables ``pause_services``
          and ``pause_containers`` of each playbook add your own, such as a model
          server. ``status`` and ``doctor`` show a pause that an interrupted run left
          behind, and the next run ends it.
        - rollout, reset - a host with a server, an idle GPU client or a DaemonSet
          in the way is skipped before its drain, and the summary names the service
          or container to pause. With ``bcd_reset_allow_reboot``, ``reset`` reboots
          instead.
        - status playbook - a host that cannot be queried now fails where its status
          would be printed. The report is still written, and includes the host.
      release_summary: Hosts that already run Docker, a device plugin, Slurm or a
        GPU monitor keep working after a run. Release 1.1.0 could break ``docker run
        --gpus``, strand a host in a rollout, and put passwords into reports. If you
        ran it, run ``ansible-playbook -i INVENTORY bettercompute.bcd.doctor`` and
        follow the porting guide. Playbooks written for earlier releases keep working.
      security_fixes:
        - A capture keeps only the fields that bcd parses, and no value of a hold's
          ``env``. It used to keep secrets that had an ordinary name or were in a
          URL's path.
        - A diff of a file that bcd shares with the site shows only what bcd changes.
          Earlier releases put whole files, such as containerd's ``config.toml`` and
          Docker's ``daemon.json``, into results and reports.
        - Syntax errors no longer quote the file, and package managers' errors no
          longer quote a repository's path.
        - '``adopt`` leaves out, with a note, an unknown kernel argument or module
          option whose value is neither a number nor a switch. It stays on the host.'
        - awx_setup - an error no longer shows the password in ``bcd_awx_url`` when
          the login contains an ``@``.
        - container_toolkit, k8s_join - Only root can read a containerd 1.x drop-in
          that repeats registry credentials.
    fragments:
      - 1.2.0.yml
      - boot-arguments.yml
      - container-toolkit.yml
      - decide-before-drain.yml
      - driver-components.yml
      - driver-downloads.yml
      - example-role.yml
      - faster-reports.yml
      - foreign-secrets.yml
      - holds-at-boot.yml
      - images.yml
      - node-spec.yml
      - patch-day.yml
      - paused-clients.yml
      - running-work.yml
      - site-gpu-setup.yml
      - site-overrides.yml
      - site-runtimes.yml
      - site-setup-in-rollouts.yml
      - typos-and-progress.yml
      - unit-owners.yml
      - verification.yml
      - warnings.yml
    plugins:
      inventory:
        - description: Let an AWX job slice succeed when the limit selects none of
            its hosts
          name: awx_slice
          namespace: null
    release_date: '2026-12-29'
  1.3.0:
    changes:
      breaking_changes:
        - '**If a host was rolled back**, its driver is locked and gets no updates.
          While ``doctor`` reports its failed rollout, name a working driver in the
          inventory, and run ``rollout`` with ``-e bcd_rollout_retry=true``. If you
          retried before the upgrade, ``doctor`` reports ``driver-locks``. Then converge
          ``nvidia-driver`` with ``hold: false``, or with ``hold: true`` to keep the
          locks.'
        - '**If you have** ``hold: true`` **on Ubuntu**, a system update can install
          a kernel without a driver. Run ``converge``, which now locks the kernel
          of a prebuilt module too, unless ``holdKernel`` is false. For the kernel''s
          security fixes, or if it has come already, run ``reboot`` with ``--limit``
          and ``-e bcd_reboot_request=NAME -e bcd_reboot_update_driver=true``. Do
          not reboot by hand. ``doctor`` finds both cases.'
        - '**If your own service writes a CDI spec** into ``/etc/cdi``, bcd has added
          a second one, and no CDI container starts after the next boot. Run ``converge``.
          ``doctor`` names the service or the two files.'
        - '**If** ``bootc upgrade`` **refuses a host**, undo bcd''s earlier change
          with ``rpm-ostree initramfs-etc --untrack``.'
        - New guards may stop a job that ran before, such as a MIG change under NVIDIA's
          device plugin, ``converge`` after an interrupted patch, or a run with an
          unknown ``bcd_maintenance_*`` variable. Each message says how to go ahead.
        - The first ``converge`` updates ``bcd-holds.service``. It may add ``bcd-cdi-watch.path``,
          ``bcd-fabric-manager.service``, a file in ``/etc/dracut.conf.d`` with a
          new initramfs, and the kernel headers' metapackage. It locks Ubuntu's whole
          driver with its Fabric Manager. On Debian, a first driver can bring a newer
          kernel, unless ``allowNewKernel`` is false.
      bugfixes:
        - A DKMS driver follows kernel updates, and Fabric Manager follows an updated
          driver at boot.
        - A MIG rollout names each Slurm node's new ``Gres=`` before any drain, and
          waits for it instead of failing.
        - A boot no longer starts slurmd on a node that waits for its new ``Gres=``.
        - A change of kernel arguments no longer makes a half-installed kernel the
          default.
        - A maintenance playbook takes over a host that another has left, and its
          ``Next:`` command has the advised settings.
        - A new MIG layout waits while NVIDIA's device plugin offers the GPU to new
          pods, unless ``ignoreNewPods`` is set.
        - A new plain hold waits during maintenance, and ``converge`` fails after
          an interrupted patch or pause. The roles' ``ignore_rollout`` overrides both.
        - A paused workload that crashes or is no longer healthy afterwards fails
          its host, unless ``bcd_maintenance_stable_time`` is 0.
        - A reboot request spares the GPU workloads of every host, unless ``bcd_reboot_ignore_processes``
          is set.
        - A rollback also restores the driver's package locks and pin.
        - After a signed spec with one section, the agent still repairs the other.
        - MPS that waits for its first start no longer cordons its host.
        - Maintenance restores the units that its work undoes. A GPU unit that it
          cannot restore fails the host, unless ``bcd_maintenance_ignore_lost`` has
          ``units``.
        - Other tasks no longer finish a failed patch. Repeat its request, or give
          it up with an empty task file.
        - Package commands wait for other installers, and needrestart restarts no
          service after them.
        - The agent no longer installs a driver that needs a reboot, or begins a disruption
          during maintenance.
        - '``docker run --gpus`` works on a Docker that started before the toolkit
          was installed.'
        - '``gpu_health`` no longer calls a host healthy whose driver does not match
          its library.'
      deprecated_features:
        - Ansible now warns of the ``rollout_*`` and ``reboot_*`` filters and the
          ``rollout_options`` lookup. They keep working.
      major_changes:
        - Every pass reports a next boot that will not work as ``NextBootBroken``.
          No playbook reboots such a host without ``bcd_reboot_ignore_next_boot``.
        - The playbook ``uninstall`` removes bcd and leaves a working host.
        - With ``bcd_node_spec_complete``, a NodeSpec is the node's whole desired
          state. A spec may be proto3 JSON, and the playbook ``node_specs`` takes
          specs from an AWX launch.
        - '``bcd_maintenance_*`` sets an option for ``rollout``, ``reboot`` and ``reset``
          together. The new options are ``restart_workloads``, ``stable_time``, ``window``,
          ``keep_holds`` and ``keep_draining``.'
      minor_changes:
        - A NodeStatus has ``holds``, ``reason`` and ``skipped``, and describes the
          whole node.
        - A joined worker accepts the next minor ``kubernetesVersion``. The manual
          has the patch tasks for the upgrade.
        - A run stops at a spec in an unread variable, such as ``bcd_node_spec``,
          instead of applying the inventory.
        - Driver 620, AlmaLinux's signed modules, Proxmox's kernels, bootc images
          and Docker 29.2 are supported.
        - Previews and summaries are plain lines. They name reboots, paused workloads
          and containers that will not come back.
        - Under Secure Boot, the first run prints the steps that enroll the module's
          key.
        - With ``bcd_reset_allow_reboot``, a failed reset goes on to one reboot.
        - '``bcd_reboot_update_driver`` updates a locked driver within its branch.'
        - '``bcd_rollout_include_drained`` changes an empty Slurm node that you have
          drained.'
      release_summary: Hosts keep working through system updates, boots and one job
        after another. Maintenance can be set up once and run unattended, a control
        plane can send whole specs, and bcd can be uninstalled. After the upgrade,
        run ``doctor``.
    fragments:
      - 1.3.0.yml
    release_date: '2026-12-31'
  1.4.0:
    changes:
      breaking_changes:
        - '**If a PodDisruptionBudget blocks until a Node''s other pods have left**,
          set ``bcd_maintenance_evict_at_once``. A drain now evicts no other pod while
          one is protected.'
        - '**If a control plane removes units or holds**, it must raise the generation
          of its complete spec. To empty a node that has units, a spec with ``acknowledge``
          must now say ``"host": []``. To hand a host over to the inventory, run ``converge``
          once with ``-e bcd_converge_take_over=true -e bcd_devices_take_over=true``.'
        - '**If a control plane sends complete specs, through AWX or as files**, set
          ``bcd_node_spec_complete: true`` in the inventory, and run ``enroll`` on
          hosts with the helper. Otherwise a run without a spec, such as AWX''s ``bcd
          converge``, can still remove a host''s units and holds until its next spec.
          On AWX, also rebuild the execution environment, run ``awx_setup`` with the
          new ``bcd_awx_image``, and grant the control plane *Execute* on the new
          templates ``bcd node specs reboot`` and ``bcd node specs rollout``. They
          need ``bcd_awx_node_specs``, and the latter also ``bcd_awx_rollout``.'
        - '**If a timer or an AWX schedule runs patch day**, it keeps working, but
          reports no overdue host. Set ``bcd_maintenance_unattended: true``, and remove
          ``bcd_maintenance_fail_on_skipped``, which would fail every run while a
          host is down or drained. Allow at least two hosts in ``bcd_maintenance_max_unavailable``,
          or in the AWX schedule''s answer, which overrides it. If jobs run for over
          seven days, raise ``bcd_maintenance_max_drain_days``.'
        - '**If a timer patches a Slurm or Kubernetes pool**, it needs no window.
          Remove ``bcd_maintenance_window``, and copy ``bcd-patch.timer`` again or
          make the AWX schedule hourly.'
        - '**If bcd has installed kernels or headers with apt**, as ``bcd_reboot_update_driver``
          does, they are marked as manually installed, and can fill ``/boot``. Run
          ``doctor``. If it warns of ``old-kernels``, run the command that it prints.
          Later kernels need only ``apt-get autoremove``, which ``bcd_reboot_update_system``
          does not run.'
        - '**If you have your own update tasks**, ``bcd_reboot_update_system: true``
          can replace them once no host has an unfinished patch. On apt, keep a task
          for ``apt-get autoremove``.'
        - '**If you named containers or services on bcd''s advice**, they are stopped
          even while a training run is in them. Remove the names from ``bcd_maintenance_pause_containers``
          and ``bcd_maintenance_pause_services``, and from their forms for one playbook,
          such as ``bcd_rollout_pause_containers``. List them in ``bcd_maintenance_servers``
          instead, and set ``bcd_maintenance_restart_workloads: true``. That setting
          also restarts well-known servers, so preview your next run with ``--check``.
          Containers of Swarm, Nomad and ECS are no longer stopped even by name, so
          give those hosts ``bcd_maintenance_drain_tasks``.'
        - '**If you use the alert rules**, copy them again for ``BcdPatchOverdue``
          and ``BcdLongDrain``.'
        - 'The first ``converge`` rewrites the apt sources of ``repository: vendor``
          with the suite ``./``, and updates the boot services that run bcd''s code.
          It installs ``nvidia-smi`` if a packaged driver lacks it. A GPU that drives
          a desktop gets the component ``display``, unless you set ``components``.'
      bugfixes:
        - A Slurm node that someone else has drained is no longer patch day's canary,
          and is reported as still drained.
        - A change between Ubuntu's and NVIDIA's driver packages no longer fails on
          files that both ship.
        - A drain no longer waits for Longhorn's instance manager as a job.
        - A pass waits ten minutes for another pass instead of two, and ``apt-mark``
          no longer fails it under another installer's lock.
        - A plan no longer fails a new hold that depends on another change, such as
          a MIG layout.
        - A printed command applies a remedy only to the hosts that need it, and drops
          check mode however it was spelt.
        - A rollback keeps the driver's packager. If the old version is gone, it installs
          the branch's newest.
        - A run without a NodeSpec keeps the units and holds of complete specs, and
          an acknowledgement removes no unit.
        - A server that is paused by name must open its port again.
        - Adding ``cuda-keyring`` or another vendor's source after bcd no longer breaks
          apt, or removes a needed key or pin.
        - As in 1.2.0, ``plan`` and ``verify`` emit all their events, ``bcd_verify``
          is a failed result after a failure, and your own variable such as ``bcd_node_spec``
          only gets a warning.
        - Each pass that installs packages refreshes the index, so a retry finds new
          packages.
        - Maintenance reloads nginx and HAProxy only if an address has changed on
          their network, and says so.
        - Superseded filters and lookups no longer announce their removal.
        - The NodeStatus of a check run has ``inventory``, and advice in AWX names
          variables instead of a command line.
        - The check of the next boot finds GRUB's default entry on ZFS and when a
          pinned entry is gone, and its advice no longer ends kernel updates.
        - The default of ``open`` no longer replaces a driver that is in use.
        - Where drains are kept, patch day takes the longest unpatched hosts first,
          and leaves another request's drain alone.
        - 'With ``bcd_node_spec_complete``, a spec may have only ``acknowledge``,
          and ``"complete": false`` is obeyed.'
        - With ``repository``, Ubuntu's desktop drivers get NVIDIA's Fabric Manager.
      major_changes:
        - With ``bcd_reboot_update_system``, patch day updates the packages with apt,
          dnf or zypper.
        - '``bcd_maintenance_servers``, ``bcd_maintenance_jobs`` and the container
          label ``bcd.dev/workload`` declare which workloads ``bcd_maintenance_restart_workloads``
          may restart.'
        - '``bcd_maintenance_unattended`` supplies the defaults for a timer. Such
          a run continues past hosts that are down or drained, and fails if a host
          has had no patch for 45 days.'
      minor_changes:
        - A converged run imports less, and the controller remembers the program's
          digest in ``~/.ansible/bcd``.
        - A maintenance window may have the day ``daily`` and the zone ``utc``.
        - The example ``docs/examples/gpu_server.yml`` sets up a whole server, with
          Docker, the CUDA toolkit and DCGM.
        - The module ``rollout_state`` has the new option ``new_driver``.
        - The playbook ``status``, the report and the metrics show which hosts are
          patched.
        - The playbooks ``doctor`` and ``verify`` warn of the toolkit's ``no-cgroups
          = true``.
        - The statistics of ``rollout``, ``reboot`` and ``reset`` have ``reasons``,
          with a code for each host that is skipped, waits or fails.
        - The unit ``container-toolkit`` has the new settings ``defaultRuntime`` and
          ``version``.
        - With ``bcd_awx_node_specs``, AWX also gets templates that reboot and roll
          out from NodeSpecs.
        - With ``complete``, ``sign_spec`` signs a node's whole desired state.
      release_summary: A timer can keep a pool patched without a task file, and ``status``
        shows which hosts are overdue. You declare which workloads maintenance may
        restart, and a run without a NodeSpec no longer removes what a control plane
        has set up. After the upgrade, run ``enroll`` on enrolled hosts, and then
        ``doctor``.
    fragments:
      - 1.4.0.yml
    release_date: '2027-01-01'
  1.5.0:
    changes:
      breaking_changes:
        - '**If 1.4.0 has patched your hosts**, some may lack updates although ``status``
          shows them as patched. This preview ignores the recorded dates: ``ansible-playbook
          -i gpus.yml bettercompute.bcd.patch --check --diff -e bcd_reboot_update_system=true
          -e bcd_patch_since=$(date -u +%FT%TZ)``. It shows no updates for a host
          that is skipped, waits or fails. Apply its fixes, and run ``patch``. A timer
          catches up next month, or at once if you set ``bcd_patch_since`` for that
          host. A host now becomes overdue if a conflict, bcd''s lock on the kernel,
          a boot into an old kernel or an update of only the driver leaves it without
          updates.'
        - '**If a timer or an AWX schedule patches with** ``reboot``, it keeps working.
          Move it before you use ``patch``, or hosts may reboot twice: delete ``bcd_reboot_request``
          and ``-e bcd_reboot_request=...``, set ``bcd_maintenance_unattended: true``,
          and run ``patch`` from the service. On AWX, copy ``docs/awx-project/patch.yml``,
          and move the schedule to the template ``bcd patch``. ``patch`` turns on
          ``bcd_reboot_update_system``, ``bcd_reboot_update_driver`` and ``bcd_maintenance_restart_workloads``,
          so set those that you do not want to false.'
        - '**If a timer''s failure alerts you**, expect one when a host has been drained
          and idle for a day. A mirror''s outage fails the run only after a day. A
          failed host is tested again daily and after a boot, instead of in every
          run.'
        - '**If an Ubuntu host has Fabric Manager** and the driver has ``hold: false``,
          the next ``converge`` unlocks the driver, the kernel and Ubuntu''s Fabric
          Manager. Set ``hold: true`` to keep them locked.'
        - '**If you copied the example** ``gpu_server.yml``, replace it, because it
          could reboot a busy host. It now takes its units from the inventory, so
          move yours to ``gpus.yml``, including the toolkit''s ``defaultRuntime: true``.'
        - '**If you exclude a host whose patch has failed**, name it in ``bcd_reboot_ignore_failed``.
          It now stops its pool even from outside ``--limit``.'
        - '**If you keep variables beside a playbook that imports bcd''s**, move ``group_vars``
          and ``host_vars`` beside the inventory. A run that would miss a ``bcd_``
          variable now stops, unless you set ``bcd_ignore_project_vars``.'
        - '**If your controller is one of the hosts**, reboot it yourself. No playbook
          does so any more, even over SSH.'
        - '**New checks can fail a host after maintenance.** Its mounts and RDMA ports
          must return, and under ``patch`` its virtual machines. To accept a loss,
          list ``mounts``, ``rdma`` or ``guests`` in ``bcd_maintenance_ignore_lost``.
          After ``reboot``, a host must also meet the expectations in ``bcd_verify_*``
          that it met before.'
        - '**New checks can prevent a reboot.** A declared job blocks it even without
          a GPU, unless you set ``bcd_maintenance_ignore_declared_jobs``. So does
          a new kernel that lacks a loaded module such as ZFS, unless you set ``bcd_reboot_ignore_next_boot``.'
        - '**Packages now restart their own services during the system update**, which
          follows the drain.'
      bugfixes:
        - Canaries - a new kernel or driver goes to one host first, even in the middle
          of a run, and stops spreading once half of its hosts are sick. A failure
          prints the way back to the old kernel.
        - Control planes - a complete spec with a newer generation and only ``acknowledge``
          is ``PROGRESSING``, with the reason ``OnlyAcknowledged``, while the node
          keeps its units or holds. A new hold waits for the MIG layout, vfio device
          or huge pages that it needs, instead of emitting ``AllocationFailed``.
        - Drains - a patch that finishes a host also ends another request's drain.
          A sick host gets the next free place in the budget, and an unattended run
          does not repeat the soak.
        - Ignored input - a run says so if it cannot obey a unit's tag, if ``defaultRuntime``
          has no effect, as on k3s, or if package locks outlast their setting. Maintenance
          and ``health`` accept a list as ``bcd_hosts``.
        - Output - printed commands keep the login and vault options, and advise ``rollout``
          for a busy host's new driver. ``Next:`` no longer calls unfinished work
          done. A plain reboot is not shown as a patch, nor a program that started
          over as restored.
        - Reboots - a race in creating a directory no longer fails a rebooted host
          with "File exists". The pause after the boot waits for a ``docker compose
          up`` that has yet to start its first container.
        - Updates - omitted updates, failed rpm scriptlets and a newer release of
          Amazon Linux are named. An update stops with advice if apt would remove
          a manually installed package, or if a killed dnf has left duplicates. An
          expired repository key that bcd installed is fetched again, and must have
          the same fingerprint.
      major_changes:
        - The playbook ``patch`` previews and installs updates, and needs no variable.
          It removes old kernels, and leaves a host in service if it needs no update
          or reboot. Its optional settings are ``bcd_patch_every``, ``bcd_patch_since``
          and ``bcd_patch_exclude``.
      minor_changes:
        - A first ``converge`` is faster. On Debian and Ubuntu, bcd no longer rebuilds
          an initramfs without nouveau.
        - The example AWX project spares running jobs. Add the settings of its ``spare_jobs.yml``
          to your copy.
        - The lists of servers and jobs take pods as ``namespace/name``, and pods
          take the label ``bcd.dev/workload``.
        - Updates are downloaded before the drain, and the report shows what each
          host's last patch changed.
        - Without the callback, ``converge`` names each host's changed units and new
          holds.
      release_summary: The new playbook ``patch`` updates a server or a fleet, and
        a host counts as patched only if it has its updates. Release 1.4.0 counted
        some hosts wrongly, so read the porting guide. After the upgrade, run ``enroll``
        on enrolled hosts, and then ``doctor``.
    fragments:
      - 1.5.0.yml
    release_date: '2027-01-02'
  1.6.0:
    changes:
      breaking_changes:
        - '**If a script passes a value with a space**, as in ``-e "bcd_patch_exclude=slurm*,
          containerd"``, Ansible drops the words after the space. A run that would
          change hosts now stops, and prints the quoted form. Use that, or delete
          those words to keep the old value.'
        - '**If you moved** ``group_vars`` **or** ``host_vars`` **from one inventory
          to another**, as an error of 1.5.0 advised, copy them back. The first inventory
          has lost its variables, such as its reboot window.'
        - '**If you set** ``bcd_reboot_skip_drained: false`` **or** ``bcd_rollout_include_drained:
          true`` **for Kubernetes hosts**, the run now also maintains a Node without
          jobs that someone else has cordoned, and evicts its other pods. To leave
          such Nodes alone, set the variable only for Slurm hosts.'
      bugfixes:
        - JSON schemas - ``fleet.json`` and a NodeStatus failed validation against
          an earlier release's schema. Both schemas now admit new keys and codes,
          so a copy from this release stays valid.
        - all modules and playbooks - the lines of a failed command's output were
          joined into one. They are now indented below the error's first line.
        - all playbooks - a run stopped with "bcd's playbooks do not get the variables"
          for a variable that it would not read, or for an import that its ``tags``
          or ``when`` did not select.
        - all playbooks - a run with a second inventory stopped with "bcd's playbooks
          do not get the variables" because of the first one's ``group_vars``.
        - all playbooks - a unit's tag under ``[tags]`` in ``ansible.cfg`` failed
          playbooks such as ``status`` and ``patch`` with "cannot select units".
        - all playbooks - on AWX, ``Next:`` advised variables that the template refuses,
          and the artifacts advised ``-e``.
        - all playbooks - the ``fatal:`` line said only "The summary has the reason"
          or "The lines above have the reason". It now has the cause.
        - ansible-test sanity - on ansible-core 2.16, ``pep8`` reported ``E704``,
          and ``pylint`` reported ``unnecessary-lambda`` and ``unbalanced-dict-unpacking``.
        - ansible-test sanity - on ansible-core 2.16, ``validate-modules`` reported
          ``invalid-documentation`` for ``gpu_verify``, and ``collections-no-underscore-on-deprecation``
          for the private plugins.
        - ansible-test sanity - on ansible-core 2.16, the installed collection failed
          ``future-import-boilerplate`` and ``metaclass-boilerplate``, because its
          modules were checked as Python 2 code. The tarball now has ``tests/config.yml``,
          which declares Python 3.9 or newer.
        - bcd-patch.service example - systemd did not find an ``ansible-playbook``
          from pipx or a venv. The example now has a full path, which you set in your
          copy.
        - bcd_agent role - the rollout that the agent advised for a new driver skipped
          a host with GPU containers.
        - cdi_holds module - the examples went on after a failed assignment. They
          now set ``fail_on``.
        - cdi_holds module and bcd_devices role - ``cpus``, ``cpu_millis`` and ``env``
          of a Kubernetes hold reach no pod. Binding such a hold now warns.
        - cdi_holds module and bcd_devices role - ``passthrough`` was silently ignored
          without assignments. It now gets a warning.
        - cdi_holds module and bcd_devices role - a bound hold whose assignment names
          a device that the host lacks now gets a warning.
        - cdi_holds module and bcd_devices role - a device that stays held although
          ``slot_count`` or ``passthrough`` excludes it now gets a warning.
        - cdi_holds module and bcd_devices role - a hold was silently kept if the
          run lacked root, or if a malformed assignment named its device. It now gets
          a warning.
        - cdi_holds module and bcd_devices role - an edit of a bound hold, such as
          another GPU or other limits, was silently ignored. Every run now warns,
          and says how to change the hold.
        - cdi_holds module and bcd_devices role - for a whole GPU in MIG mode, "No
          device ... with edits was found" advised only to regenerate the CDI spec.
          It now advises a MIG device.
        - container_toolkit module - ``runtimes`` and ``default_runtime`` were silently
          ignored for a containerd whose CRI plugin is disabled. They now get a warning,
          unless the unit also configures Docker.
        - container_toolkit module - the wait for containers said "let a rollout pause
          them", but printed no command.
        - container_toolkit module - the warning that ``default_runtime`` has no effect
          appeared only in the first run.
        - converge and patch playbooks - "does not have a Release file" and "Failed
          to download metadata" showed only ``https://HOST/...``, so all PPAs looked
          alike. The error now names the file that defines the source.
        - converge and plan playbooks - a ``Busy`` wait advised a rollout that could
          not end it, as for a virtual machine's GPU, huge pages in use, an X server
          or a container that would lose its GPU.
        - converge playbook - a NodeStatus advised a rollout, but did not say that
          the rollout needs the same NodeSpec.
        - converge playbook - one run rebuilt the initramfs twice, with ``update-initramfs``
          or ``dracut``, if both ``kernel-modules`` and ``nvidia-driver`` needed a
          rebuild. They now share one, which is listed among the last steps of ``kernel-modules``.
        - cpu module - ``governor`` was silently ignored on a host without cpufreq.
          It now gets a warning.
        - cpu module - ``governor`` was silently lost at boot on a host without systemd.
          It now gets a warning.
        - doctor playbook - the reboot that it advised for "A reboot has been pending"
          skipped a host with GPU containers.
        - documentation - SELinux denies a container its GPU without the boolean ``container_use_xserver_devices``,
          which the troubleshooting guide now names.
        - fabric_manager module - the warning that ``nvidia_driver`` overrules ``hold_kernel``
          appeared only in the first run.
        - gpu_settings and mig_layout modules - an entry of ``gpus`` was silently
          ignored if an earlier entry matched its GPUs, or if the ``vfio`` unit had
          taken them. It now gets a warning.
        - gpu_sharing module - a GPU that MPS skips because of MIG got only a note.
          It now gets a warning when the settings are applied.
        - gpu_sharing module - time slicing has no effect on pods while NVIDIA's device
          plugin gives each GPU to one pod. New settings now warn of that.
        - gpu_sharing module - under MPS, a second user's clients hang until the first
          user's have ended. The first start of MPS and the documentation now say
          so.
        - gpu_sharing module - with time slicing, a second client fails on a GPU in
          EXCLUSIVE_PROCESS mode. Such a GPU now gets a warning.
        - hugepages module - pods did not see a resized pool, and libvirt found no
          usable hugetlbfs mount. The run that makes the change now names the service
          to restart.
        - iommu module - a change of ``passthrough`` on a host whose IOMMU is enabled
          looked applied. Every run now warns until the reboot that puts it into effect.
        - k8s_join module - a new ``api_server`` was silently recorded while the kubelet
          kept the old address. Every run now warns until the kubelet has another.
        - k8s_join module - the examples failed for lack of ``allowed_clusters``.
        - k8s_join module - the kubelet does not start if a script enables swap at
          boot. Swap that neither fstab nor systemd enabled now gets a warning.
        - k8s_join module - the warning that the installed patch release differs from
          ``kubernetes_version`` appeared only in the first run.
        - kernel_modules module - a misspelled option was reported as converged. A
          warning now says that the kernel module has no such parameter.
        - kernel_modules module - an option of a built-in module that the kernel does
          not show was mentioned only once. Every run now warns until the kernel's
          command line has it.
        - mig_layout module - the wait for a MIG mode that stays pending now quotes
          nvidia-smi's output.
        - mig_layout module - the wait for a container advised a MIG device that did
          not exist yet. It now says to remove the container, and to recreate it after
          the change.
        - nvidia_driver module - "Cannot install" listed every package twice before
          the cause. It now names the first, and counts the others.
        - nvidia_driver module - "the lock on ... is not managed by bcd" listed every
          package twice, and its command ran into the next sentence.
        - nvidia_driver module - a new ``nvidia-64k`` or ``nvidia-lowlatency`` kernel
          could come without ``linux-modules-extra``.
        - nvidia_driver module - new kernels of Debian's ``linux-image-6.12-amd64``
          came without their headers.
        - nvidia_driver module - on Ubuntu's FIPS kernels, a run failed with "Cannot
          install the headers for linux-image-hmac".
        - nvidia_driver module - the messages for a kernel that is "kept back" or
          that lacks the driver's module listed several fixes. They now give the one
          that fits the host, with the branch or the pinned version.
        - patch and reboot playbooks - ``bcd_reboot_ignore_failed`` was forgotten
          when its host was switched off or on.
        - patch and reboot playbooks - a healthy canary that its administrator had
          drained and switched off stopped its pool with ``CanaryFailed``.
        - patch and reboot playbooks - a host that boots an older kernel on purpose
          never counted as patched, although its kernels were in ``bcd_patch_exclude``.
        - patch and reboot playbooks - a host without a GPU printed "Testing the GPUs"
          and "Waiting for the GPU clients".
        - patch and reboot playbooks - a kernel that did not fit into ``/boot`` failed
          the update after the drain. Unless removing old kernels makes room, the
          host now fails before the drain, and names a kernel to remove or to exclude.
        - patch and reboot playbooks - a pattern in ``bcd_patch_exclude`` that matches
          no package, such as ``nvidia-.*``, was silently ignored. It now gets a warning.
        - patch and reboot playbooks - a refused update offered up to three fixes,
          such as "Or turn bcd_reboot_update_system off". It now gives one.
        - patch and reboot playbooks - an unattended run repeated a host's failure
          for a day, although ``bcd_reboot_ignore_lost`` or a timeout had been changed
          as it advised.
        - patch and reboot playbooks - despite ``bcd_reboot_ignore_failed``, a host
          stopped its pool again if its Node was not Ready, its reboot had failed
          or had no effect, or its state file was unreadable.
        - patch and reboot playbooks - during a long download, the progress line repeated
          the previous step.
        - patch and reboot playbooks - if the driver did not build for a new kernel,
          every later update failed, even with that kernel excluded. The first failure
          now prints how to go on without the kernel.
        - patch and reboot playbooks - the failure for a lost mount advised a return
          to the old kernel.
        - patch and reboot playbooks - the timer rebooted a host in every run if its
          boot outlasted the timeout. A host that still has its patch is now only
          verified.
        - patch and reboot playbooks - the update moved a driver that bcd does not
          manage to the newest branch, even one that does not support the host's GPUs.
          The driver now keeps its branch while a source offers it. Use ``rollout``
          to change the branch.
        - patch and reboot playbooks - when a canary reported a GPU error after its
          patch, the next host failed with ``CanaryFailed``. The canary now fails
          and prints the way back to its old kernel, and the other hosts are skipped
          with that code.
        - patch and reboot playbooks - with the default budget, the printed command
          with ``bcd_reboot_ignore_failed`` ended in ``BudgetUsedUp``. The advice
          now includes the budget that the other hosts need.
        - patch playbook - ``14.30`` in ``bcd_patch_since`` was read as 14:00. It
          is now refused, so write ``14:30``.
        - patch playbook - a failed canary in ``bcd_reboot_ignore_failed`` was listed
          only as "Up to date". Its failure is now named too.
        - patch playbook - an update could remove the driver's signed module if it
          brought ``linux-modules-nvidia-fs``.
        - patch playbook - the preview and the list of changes merged a 32-bit package,
          such as ``libc6:i386``, into the 64-bit one.
        - patch playbook - the preview and the summary listed "0 packages" or "0 other
          packages".
        - patch playbook - the preview did not name the new kernel when a Debian or
          Proxmox host moved to a backport.
        - patch, reboot and rollout playbooks - a Node that "was cordoned outside
          bcd" could not be maintained. ``bcd_reboot_skip_drained=false`` and ``bcd_rollout_include_drained=true``
          now work as on Slurm, and the cordon stays.
        - patch, reboot, rollout and reset playbooks - "Timed out waiting for last
          boot time check" gave no fix. It now says what to check, and how to raise
          the timeout.
        - patch, reboot, rollout and reset playbooks - a budget above one took several
          Kubernetes control plane nodes down at once, and Slurm's controller rebooted
          while a worker was in maintenance. A control node now goes alone, after
          the workers.
        - patch, reboot, rollout and reset playbooks - a control node counted as verified
          although its etcd, kube-apiserver or slurmctld had not come back.
        - patch, reboot, rollout and reset playbooks - a control node was taken down
          while another one was unavailable. It is now skipped with the new code ``ControlNodeUnavailable``.
        - patch, reboot, rollout and reset playbooks - a host counted as verified
          although a declared server without a GPU no longer ran. It now fails, unless
          ``bcd_maintenance_ignore_lost`` has ``servers``.
        - patch, reboot, rollout and reset playbooks - a host that takes over ten
          minutes to boot failed with "Timed out waiting for last boot time check".
          ``bcd_reboot_timeout`` now defaults to 1800 seconds instead of 600.
        - patch, reboot, rollout and reset playbooks - a host with an idle notebook
          kernel got the advice "let that work end", which never happens.
        - patch, reboot, rollout and reset playbooks - a preview outside the maintenance
          window printed a command that would only wait. It now says that the window
          is closed, and how to begin at once.
        - patch, reboot, rollout and reset playbooks - a reboot silently lost a disk
          that was mounted by hand, and its container started on an empty folder.
          The preview and the summary now name the mount.
        - patch, reboot, rollout and reset playbooks - if a host used up the disruption
          budget during the run, ``BudgetUsedUp`` did not name the variable to raise.
        - patch, reboot, rollout and reset playbooks - one lost mount kept all containers
          stopped. The host still fails, but the containers that do not bind that
          mount start.
        - patch, reboot, rollout and reset playbooks - the advice to exclude an unreachable
          host with ``--limit`` did not help, because the host still used up the budget.
        - plan, verify and health playbooks - "bcd's playbooks do not get the variables"
          stopped a run that changes nothing. It is now a warning, as under ``--check``.
        - reboot playbook - ``bcd_reboot_update_system`` and ``bcd_reboot_update_driver``
          ignored ``bcd_patch_exclude``, and booted a kernel that the site had excluded.
          To install the excluded packages, pass ``-e bcd_patch_exclude=``.
        - reboot playbook - with both ``bcd_reboot_update_system`` and ``bcd_reboot_update_driver``,
          the last update in ``status`` lacked the driver's packages.
        - rollout playbook - a container whose only GPU moved to ``vfio`` was stopped
          and could not start again. Its host is now skipped with ``DevicesWouldBeLost``
          until you remove the container or give it another GPU, unless ``bcd_maintenance_ignore_lost``
          has ``devices``.
        - rollout playbook - a failed host that could not be repaired blocked its
          pool, and the run printed no way past it.
        - status playbook - "hosts have had a complete patch" hid that newer updates
          may be pending. It now says as of when the hosts are patched, and that ``patch
          --check`` shows newer updates.
        - sysctl module - ``net.netfilter.nf_conntrack_max`` and the parameters of
          ``br_netfilter``, IPVS, SCTP and NFS were silently lost at each boot, because
          their kernel module loads later. A warning now gives the line for ``kernel-modules``.
        - sysctl module - a value that containers with their own network do not inherit,
          such as ``net.core.somaxconn``, now gets a warning.
        - sysctl module - a value that the kubelet or kube-proxy overwrites when it
          starts, such as ``vm.overcommit_memory``, now gets a warning.
        - 'sysctl, kernel_modules and kernel_arguments modules - ``state: absent``
          with ``exclusive: false`` and no settings removed nothing, and reported
          ``ok``. It now warns.'
        - 'sysctl, kernel_modules and kernel_arguments modules - the removal of the
          whole unit wrongly advised ``exclusive: false``.'
        - 'unit modules - ``state: gathered``, and the removal of a whole unit, silently
          ignored the task''s settings. They now warn.'
        - unit modules - a step that "succeeded but had no effect" hid its command's
          output, such as nvidia-smi's "Changing power management limit is not supported".
        - 'unit modules - a task with ``exclusive: false`` silently dropped earlier
          settings that its unit cannot merge. It now warns.'
      minor_changes:
        - all modules and playbooks - a task was slow to start on a host that had
          not cached the ``bcd`` program, as in a first ``--check``. The host compiled
          each imported module twice, and now does so once.
        - awx_setup playbook - the survey of ``bcd patch`` also takes ``bcd_patch_max_unavailable``.
          Run ``awx_setup`` again, or that variable in the inventory overrides the
          survey's answer.
        - bcd_converge role - when a second include removes the units of the first,
          the warning names ``bcd_converge_keep_units``.
        - bcd_converge role, host_section and host_plan modules - the result has the
          new key ``state``, which is ``converged``, ``progressing`` or ``failed``.
        - bcd_converge role, host_section and host_plan modules - with the new ``bcd_converge_spare_driver``
          (option ``spare_driver``), an edit of ``branch`` no longer breaks ``nvidia-smi``
          and new containers on a host whose GPUs are in use. The driver waits, and
          the run prints the rollout command.
        - converge and plan playbooks - a failure or a wait that is the same for several
          GPUs is printed once.
        - converge and plan playbooks - a wait lists containers and processes once,
          instead of repeating "has a GPU" for each.
        - converge and plan playbooks - a wait was one long paragraph. Its cause,
          the workloads in the way and its fix now each have a line.
        - converge playbook - "held back for a rollout" no longer quotes the whole
          earlier wait.
        - execution environments - ``ansible-builder introspect`` found no Python
          requirements for the collection. It now finds ``cryptography``, which ``sign_spec``
          needs on the controller.
        - gpu_server.yml example - it now changes the driver of a host whose GPUs
          are idle, as ``converge`` does.
        - host_status module - ``devices`` has the new key ``advice``, with the warnings
          about holds. The ``status`` playbook prints them.
        - patch playbook - ``--diff`` lists one package a line.
        - patch playbook - ``bcd_patch_window`` and similar names were refused with
          "Unknown variable". Every option now has a name with the prefix ``bcd_patch_``,
          which overrides ``bcd_reboot_*``.
        - patch playbook - a host that waits for its window or its turn no longer
          downloads its packages in every run of the timer.
        - patch playbook - each host refreshed its package index and downloaded its
          updates three times. It now does so once, and again only after a wait.
        - patch, reboot and reset playbooks - an ordinary run prints no ``skipping``
          tasks.
        - patch, reboot, rollout and reset playbooks - ``--check`` ended with a line
          such as "No host was rebooted". The preview now comes last.
        - patch, reboot, rollout and reset playbooks - a failure was one long paragraph.
          Its cause, what is out of service and its fix now each have a line.
        - unit modules - a ``Busy`` entry of ``pending`` has the new key ``drainable``
          if a rollout can end the wait.
        - unit modules - an entry of ``pending`` may have the new key ``details``,
          which lists the parts of its ``message`` after the cause.
      release_summary: Maintenance protects the control nodes of Kubernetes and Slurm,
        and verifies declared servers. Settings that have no effect get a warning,
        and an error prints its cause and its fix on separate lines. ``patch`` is
        quicker. After the upgrade, run ``enroll`` on enrolled hosts, and then ``doctor``.
    fragments:
      - 1.6.0.yml
    release_date: '2027-01-04'
  1.7.0:
    changes:
      bugfixes:
        - AWX - jobs and the guide advised setting a variable in the inventory, where
          the next sync erased it from a host or a group. They now name the template's
          variables or the project's files.
        - AWX - the Output page cut a plan, a preview, a summary or a host's findings
          off after 1,024 characters. Long output is now spread over several events,
          and the callback ``pass_report`` prints the end of each long diff.
        - AWX - with the guide's ``bcd_report_dir``, ``plan`` and ``status`` failed
          on Kubernetes with "Cannot write the report". Remove that variable from
          ``bcd_awx_extra_vars``, or mount a volume as the guide now shows.
        - Maintenance playbooks - MicroK8s's control nodes, k0s's controllers without
          a Node and kubespray's etcd hosts were treated as workers, so several could
          be down at once. A stopped k3s or RKE2 server now counts as a control node
          too.
        - Packages - an error of apt 3 ended at "Reached two conflicting decisions",
          without the reason.
        - README - ``job.yml`` kept its hold, so ``rollout`` and ``patch`` skipped
          the host, and it skipped its job if the hold waited. It now fails in that
          case, and always releases the hold.
        - README - its play rebooted a host in every run if a reboot could not help,
          as with the IOMMU off in the firmware. It now fails there. Replace your
          copy with the play in the README of the role ``bcd_converge``.
        - Units - a result lost the key ``advice`` if its advice had become a warning,
          as for an option of a built-in module or a ``defaultRuntime`` without effect.
          ``advice`` now also lists a unit's warnings.
        - awx_setup playbook - with ``bcd_awx_slices``, the node after ``status``
          or ``plan`` got the artifacts of one slice only, and the slices overwrote
          each other's reports. Those templates are no longer sliced. Run ``awx_setup``
          again.
        - bcd_converge role - a unit's warning was printed although a later unit of
          the same run had removed its cause.
        - cdi_holds - a loop keeps only its last hold. The warning "Released the holds"
          now shows one task with all of them.
        - cdi_holds - a mapping for ``env`` gets a readable refusal. Ansible used
          to mask its values, such as every 0, in all output.
        - cdi_holds module and NodeStatus - after an edit of a bound hold, the result
          had lost ``advice``, and the status of a partial NodeSpec ``sections.devices.advice``.
          The key is returned again, beside the warning.
        - container_toolkit - ``docker run --gpus`` failed with "invoking the NVIDIA
          Container Runtime Hook directly" on a converged host whose ``config.toml``
          has ``mode = "cdi"``. The run and ``doctor`` now name that line.
        - container_toolkit - if the site's own task wrote ``daemon.json``, Docker
          restarted in every run, and containers stayed stopped with "unknown or invalid
          runtime name" or "could not select device driver". The run now prints the
          keys for the site's file, and starts the containers with a restart policy
          that failed without them.
        - container_toolkit - in an unprivileged LXC guest, ``docker run --gpus``
          failed with "failed to add device rules". The run and ``doctor`` now name
          ``no-cgroups = true``, and ``doctor`` and ``verify`` no longer advise against
          it there.
        - container_toolkit - on a host without a GPU, the unit restarted Docker and
          then waited for ever with "No NVIDIA driver is loaded". It now skips a host
          that ``nvidia-driver`` skips. Alone, or in an image, it installs as before.
        - container_toolkit - pods of a k3s or RKE2 that started before the toolkit
          was installed failed with ``no runtime for "nvidia" is configured``. The
          run and ``doctor`` now name the restart until the runtime is there.
        - converge playbook - the way to cancel a change that a rollout holds back
          named no command.
        - doctor playbook - a printed command lacked the run's inventory and login.
        - gpu_settings, mig_layout, gpu_sharing, fabric_manager, kernel_modules -
          settings for GPUs that the ``vfio`` unit has taken converged without a warning.
        - hugepages - a different ``vm.nr_hugepages`` in the ``sysctl`` unit was overwritten
          without a warning.
        - hugepages - after the advised restart, a kubelet with the Static memory
          manager failed with "the expected machine state is different from the real
          one". The warning now says how to remove its state file.
        - kernel_modules - the options of a blacklisted module converged without a
          warning.
        - kernel_modules - the refusal to blacklist a built-in module names ``initcall_blacklist``.
        - kernel_modules, kernel_arguments - ``NVreg_EnableGpuFirmware=0`` converged
          without a warning for the open kernel modules, which ignore it.
        - kube_node and maintenance playbooks - in a cluster of one node, a PodDisruptionBudget
          blocked the drain, and the advised ``evict_at_once`` did not help. The message
          now has the ``kubectl`` command that lifts the budget.
        - maintenance playbooks - a declared service that had failed was reported
          only after up to 21 minutes, while bcd waited for the servers that need
          it. It is now reported at once, unless systemd will start it again. So is
          a failed GPU client, and a container that Docker could not start.
        - maintenance playbooks - a host passed its checks if another host's machine
          began to answer at its address. It now counts as unreachable, and a run
          warns if one machine answers for two hosts of a pool from the start.
        - maintenance playbooks - a host was verified although a unit that had been
          converged now failed, such as ``kernel-modules`` with "Cannot load kernel
          module". It now fails with ``RestoreFailed``, unless ``bcd_maintenance_ignore_lost``
          has ``units``.
        - maintenance playbooks - a run that made the ``when`` of its own import false
          printed no summary, and failed no host.
        - maintenance playbooks - on ansible-core 2.21 and newer, a host without ``ansible_connection``
          could get the connection of another host, such as ``local``. A dead host
          then looked available, and the budget was exceeded.
        - maintenance playbooks - under AWX, a job with host names in ``bcd_hosts``
          did not count the other hosts without ``bcd_pool``, so it could exceed the
          disruption budget or take down a second control node.
        - mig_layout - its removal warned that MIG layouts stay in place even if the
          host had none.
        - 'nvidia_driver module - a branch that Ubuntu has retired, such as 570, got
          no driver, with advice to pin its version. bcd now takes a real build, also
          with ``repository: vendor``, or names the next branch. A host on such a
          branch gets a warning.'
        - nvidia_driver module - for a driver from a ``.run`` file whose module is
          missing, the error advised setting ``version`` even if it was set.
        - nvidia_driver module - if only the default of ``open`` asked for a driver
          that no source offers, the error blamed the branch. It now names ``open``.
        - nvidia_driver module - nouveau stayed blacklisted when no repository offered
          the first driver.
        - nvidia_driver module - the error "No repository on this host provides driver"
          listed package names. It now lists the branches that the host's sources
          offer.
        - 'nvidia_driver module - with RPM Fusion''s driver, ``hold: true`` locked
          half of the packages, and ``dnf upgrade`` failed. The next run lifts those
          locks, and warns of each setting that has no effect on such a driver.'
        - patch and reboot playbooks - an update whose download fitted on the disk
          failed with ``No space left on device``, and left half a driver and stopped
          servers. It is now refused before the drain, and again before the servers
          stop. Check mode shows the refusal.
        - patch and reset playbooks - the command printed after a run by hand also
          took the hosts that the run had finished.
        - patch playbook - an unlocked driver left the branch in its settings once
          the sources had dropped or retired it. It now stays, and the run says how
          to move on.
        - patch playbook - it failed with "The update would remove" on a host that
          had the transitional packages of an earlier driver branch.
        - patch playbook - the advice for the controller's own host had no ``--limit``,
          so following it drained and rebooted workers that were already patched.
        - patch, reboot and rollout playbooks - a control node became the canary while
          its workers were still draining. It now waits as ``Queued`` until one of
          them has passed, or until they have reached ``bcd_maintenance_max_drain_days``.
        - patch, reboot and rollout playbooks - a control node went first, as the
          canary, in a downtime with all workers drained, if it had a sick GPU, or
          if it had missed a round. It now follows a worker.
        - patch, reboot and rollout playbooks - a host was rebooted into a kernel
          that lacked a module of ``kernel-modules``, ``k8s-join``, ``fabric-manager``
          or ``vfio``, as when ``linux-modules-extra`` has no metapackage. The next-boot
          check now reports ``OtherModuleMissing`` and names the package. ``bcd_reboot_ignore_next_boot``
          overrides it.
        - patch, reboot and rollout playbooks - a worker ended its long drain for
          a control node that could not use its place.
        - patch, reboot, rollout and reset playbooks - a control node with a long
          job stayed cordoned past ``bcd_maintenance_max_drain_days``, and the other
          control nodes were never patched.
        - playbooks - ``node_specs`` and ``uninstall`` stopped the site's playbook
          for missing input, although the ``when`` of their import was false for all
          hosts.
        - playbooks - an ``import_playbook`` of ``reboot``, ``patch``, ``rollout``
          or ``reset`` crashed if its ``when`` was false for any host. Such a host
          is now left out as by ``--limit``, and still counts towards its pool's budget.
        - playbooks - if the ``when`` of their import was false for the first host,
          ``adopt`` and ``health`` failed with an undefined variable, and ``plan``
          and ``status`` wrote no report.
        - reboot and patch playbooks - after a boot, bcd waited 15 minutes for a ``docker
          compose up`` of which one container had exited.
        - reboot and reset playbooks - with ``--limit`` of a healthy host, they said
          only that nothing is left to do. They now print the command with ``bcd_reboot_request``
          or ``bcd_reset_gpus``.
        - reboot playbook - the advice to use a new ``bcd_reboot_request`` for one
          host rebooted every host.
        - reboot playbook - with ``vfio``, every run rebooted a host whose firmware
          has the IOMMU off.
        - reset and reboot playbooks - the last lines advised another reset or reboot
          for a GPU that these had just not cured, even after "bcd does not try again".
          They now lead from a reset to a reboot, and then to the hardware.
        - reset playbook - a control node with a sick GPU was skipped with ``ControlNodeUnavailable``
          until the patch timer had drained all other control nodes. It now waits
          as ``Queued``, and is next.
        - reset playbook - it said that nothing is left to do for a GPU that needs
          a reboot.
        - rollout and patch playbooks - on Ubuntu 26.04, a rollout of a locked prebuilt
          module failed with "Cannot plan the host", and a locked update was reported
          as a dependency conflict. bcd now always uses apt's classic solver.
        - rollout playbook - the preview said "Not removing sysctl" of settings that
          a task with ``exclusive=false`` had set.
        - rollout playbook - the printed rollback also changed hosts of other pools.
        - rollout playbook - the summary said "Do not use this GPU" of a host that
          was rolled back and verified.
        - rollout playbook and package installation - a driver or another package
          that did not fit on the disk was left half installed. It is now refused
          first, with the space that it needs.
        - rollout, reboot, patch and reset playbooks - a host that is skipped for
          a hold is told how to release it.
        - status, converge, plan and doctor playbooks - the command for one host's
          unfinished maintenance ran on the whole inventory. It now has ``--limit``,
          and stays on one line.
        - vfio - a GPU that shows the host's console stayed ``Busy``, and a rollout
          could not move it. It now moves at the next boot, and the console goes dark.
          Deselect such a GPU if the host needs its console.
        - vfio - a container that requests two GPUs no longer started after a rollout
          had moved one of them. The move now waits for it, and for a container whose
          GPU would get another index.
        - vfio module - for a GPU without an IOMMU group, the error said "Add the
          iommu unit" on a host that had the unit.
      minor_changes:
        - GPU selectors - a PCI ID such as ``10de:2330`` selects every GPU that has
          it. Units accept the ID of a selected GPU's audio function beside it, so
          the list of ``vfio-pci ids=`` can be copied.
        - Maintenance playbooks - a real run sends and compiles the ``bcd`` program
          once for each host, instead of up to three times. A host of the run keeps
          it in ``/var/cache/bcd-hostconfig`` even if nothing is due.
        - Manual - "Getting started" takes one Docker or k3s server from its first
          driver to its monthly patch, also if Ansible runs on that server.
        - Messages - advice says "the extra variable NAME=VALUE" and "the inventory
          files", both in a shell and in a job of AWX. Whole commands still have ``-e``.
        - bcd capture - a capture from an earlier release still replays when bcd queries
          more fields of nvidia-smi. A field that the capture lacks has no value.
        - bcd_converge role - ``bcd_converge_status.converge_again`` says whether
          a unit waits for a reboot or a prerequisite.
        - bcd_converge role and the units' modules - the new result key ``reboot_now``
          says whether to reboot now. Unlike ``reboot_required``, it is false if the
          next boot is broken, or if the last reboot had no effect.
        - 'host_doctor - the check ``daemon-reload`` names the containers that report
          "Failed to initialize NVML: Unknown Error" after ``systemctl daemon-reload``.'
        - host_info - each GPU has its ``pci_id``.
        - 'nvidia_driver module - with ``branch: auto``, a host keeps the driver that
          it has, and a bare host gets the newest branch for its GPUs. On enrolled
          hosts, run ``enroll`` first.'
        - status playbook - the patch progress says "queued" instead of "waiting for
          a turn". The reason code is unchanged.
        - testing - ``make test-hardware`` runs the new molecule scenario ``hardware``
          from a clone. It tests bcd on a spare host with a real GPU, and leaves captures
          and a table of results for a bug report.
      release_summary: 'Fixes for the hosts that sites already have: Ubuntu''s retired
        driver branches, hosts without a GPU, k3s, full disks, small clusters and
        AWX. ``branch: auto`` keeps a host''s driver, and ``make test-hardware`` tests
        bcd on a real GPU. After the upgrade, run ``enroll`` on enrolled hosts, and
        then ``doctor``.'
      security_fixes:
        - Packages - the password of a source that ``dnf config-manager --add-repo``
          had named after its URL appeared in errors, notes and captures. It is now
          masked in the source's id and file name.
    fragments:
      - 1.7.0.yml
    release_date: '2027-01-04'
  2.0.0:
    changes:
      breaking_changes:
        - '**01. If you copied the README''s** ``job.yml``, copy it again. Its ``assignments:
          []`` now fails with "An empty list of assignments releases nothing", and
          the hold stays. If it has failed, release that hold once, with ``bettercompute.bcd.cdi_holds:
          {assignments: [{allocation_id: job_42}], state: absent}``. In a task of
          your own, name the hold in the same way, or add ``exclusive: true`` to release
          every hold as before.'
        - '**02. If you copied the README''s** ``site.yml``, copy it again. The old
          play fails a host that needs a second reboot. A site that follows the README
          has no other step to take in advance. Each of the others applies only in
          the case that it names, and the rarest come last.'
        - '**03. If you omitted** ``cdiOnly`` **to keep users from each other''s GPUs**,
          set ``cdiOnly: true`` on ``container-toolkit``. Without it, a new host lets
          any container take any GPU through ``NVIDIA_VISIBLE_DEVICES``. A host that
          accepts only CDI keeps that. The default is still true in a NodeSpec or
          FleetConfig, with bcd''s device plugin, and through the helper unless root
          has set ``allow_non_cdi``.'
        - '**04. If you remove a unit by deleting it** from ``bcd_converge_units``
          or ``units``, it now stays on the host, and ``{}`` removes nothing. Write
          ``absent`` in place of its settings, or ``unmanaged`` for the six units
          of step 37. ``bcd_converge_keep_units: false``, or ``keep_units: false``
          for ``host_section``, removes units as before, also those of a task that
          lacks ``exclusive: false``.'
        - '**05. If the role,** ``converge`` **or** ``host_section`` **fails for a
          unit that waits** as ``Busy`` or ``NotReady``, or for a reboot that cannot
          help, apply the fix that it prints. Such a run used to pass with a warning.
          To let it pass, set ``bcd_converge_fail_on`` or ``fail_on`` to ``failed``.
          NodeSpecs and check mode are not affected.'
        - '**06. If a play reboots on** ``reboot_now``, as the README''s does, it
          now leaves a host up while a reboot would end a job, a hold''s workload,
          a virtual machine, or a pod that has a GPU or is a job. To reboot regardless,
          test ``reboot_required``.'
        - '**07. If** ``rollout``, ``patch``, ``reboot`` **or** ``reset`` **fails
          with "was skipped"**, a run by hand has skipped a host, which used to exit
          0. To let every skip pass, set ``bcd_maintenance_fail_on_skipped: false``.
          A host that an administrator has drained or cordoned, or that waits for
          its window, still passes.'
        - '**08. If you add hosts with** ``branch: auto``, a bare one gets the newest
          supported production or long-term branch, such as 595 instead of 610. With
          ``repository`` set, Debian gets that source''s driver instead of its own
          550. To give new hosts the branch that your older ones keep, set ``branch``
          to its number.'
        - '**09. If a bare Ubuntu host prefers NVIDIA''s repository**, as with ``cuda-keyring``,
          it now gets NVIDIA''s packages, so that installing ``nvlink5`` no longer
          removes the driver. Under Secure Boot, a host without an enrolled key still
          gets Ubuntu''s signed module. For Ubuntu''s packages on every host, set
          ``packager: ubuntu-server`` on ``nvidia-driver``.'
        - '**10. If a host runs k3s or RKE2 without the** ``nvidia`` **runtime**,
          ``container-toolkit`` restarts that service, whose pods keep running. It
          fails if your own template leaves the runtime out. To leave them alone,
          set ``runtimes`` without ``containerd``.'
        - '**11. If the README''s** ``cdiOnly: false`` **fails a run**, ``mode = "cdi"``
          in the toolkit''s ``config.toml`` breaks ``docker run --gpus``. To keep
          that mode, delete ``cdiOnly``.'
        - '**12. If maintenance skips a host with "The reboot would end these jobs"**
          or "Cannot tell whether a job runs", note that a training run or a running
          notebook cell is now a job even without a GPU. To reboot regardless, add
          ``-e bcd_maintenance_ignore_declared_jobs=true`` to the command.'
        - '**13. If a host fails with "The service ... has failed" or "does not stay
          up"**, an enabled service worked before the host''s reboot, and has failed
          or crashes in a loop since. It used to pass, so a patch that broke a database
          reached every host. To accept that, set ``bcd_maintenance_ignore_lost: [servers]``.'
        - '**14. If maintenance skips a host with "A reboot would lose"** a mount,
          add that mount to ``/etc/fstab``. It was mounted by hand, and a container,
          a pod, Docker''s data or an enabled service uses it. They used to start
          on the empty mount point.'
        - '**15. If a driver change must wait on a host where only a display or a
          monitor uses the driver**, add ``-e bcd_converge_max_disruption=service``
          to ``converge``. In the inventory, that would hold ``rollout`` back too.
          ``bcd_converge_spare_driver: true`` no longer spares such a host, so it
          gets the new packages and needs a reboot.'
        - '**16. If a host has the helper, the agent, the device plugin or the** ``bcd``
          **command**, run ``enroll`` as root, or the role ``bcd_program`` if the
          host is not enrolled. Until then, a run without ``become`` fails with "bcd
          helper on this host is from another major release". After this release''s
          first run, the other programs fail with "was written by a newer release",
          and repair nothing. The new helper refuses a 1.x collection.'
        - '**17. If** ``converge``, **the role or a module fails with "Driver ...
          stays"**, a job, server, container or pod uses the driver that it would
          replace. Run ``rollout``. To install the packages as before, set ``bcd_converge_spare_driver:
          false``, or ``spare_driver: false`` for a module. NodeSpecs, and any signed
          spec, still install them. If you sign your inventory''s units, keep ``bcd_converge_spare_driver:
          true``.'
        - '**18. If** ``rollout`` **or** ``reset`` **must skip a host whose server
          has a GPU**, as before, set ``bcd_rollout_restart_workloads`` or ``bcd_reset_restart_workloads``
          to false. They now stop a server such as vLLM and start it again, as ``patch``
          does.'
        - '**19. If** ``reboot`` **skips a host with "The host is in use"**, a job
          runs on its GPUs. Without a request, the reboot used to end the job. To
          end it, add ``-e bcd_reboot_ignore_processes=true`` to the command. In the
          inventory, ``patch`` would obey that too.'
        - '**20. If you delete a setting from a task of a unit''s module**, it now
          stays on the host, because a task adds its settings to those that the unit
          has. Name it in a task with ``state: absent``, or ``state: unmanaged`` for
          the six modules of step 37. Or set ``exclusive: true``.'
        - '**21. If you delete a setting from** ``units``, or from a ``bcd_converge_units``
          that a play, ``vars_files`` or a role sets, it now stays on the host. Move
          the variable to the inventory, or set ``bcd_converge_keep_units: false``,
          or ``keep_units: false`` for ``host_section``, as in step 04. Settings that
          a play passed under an earlier release count as the inventory''s until that
          play runs again.'
        - '**22. If a unit''s module fails for a wait**, such as a mistyped sysctl,
          a MIG layout on a busy GPU or a join without a token, apply the fix that
          it prints. To let it pass as before, register its result as ``unit`` and
          add ``failed_when: unit.reason is defined``.'
        - '**23. If** ``reboot`` **without a request must begin with a full wave**,
          add ``-e bcd_reboot_canary=100%``. It now begins with one canary, observes
          ``bcd_maintenance_soak``, and stops the pool if a node does not return to
          service.'
        - '**24. If** ``reboot`` **without a request must reboot a Node under its
          pods**, add ``-e ''bcd_reboot_drain=false bcd_reboot_wait_for_jobs=false
          bcd_reboot_ignore_processes=true''`` to the command. It now waits for the
          Node''s Jobs, evicts its other pods, and skips the host if a PodDisruptionBudget
          refuses that.'
        - '**25. If** ``rollout`` **or** ``reset`` **skips a Node with "still has
          jobs"**, it has waited an hour for the pods of Jobs and pods without a controller.
          To evict them as before, set ``bcd_rollout_wait_for_jobs`` or ``bcd_reset_wait_for_jobs``
          to false.'
        - '**26. If you count on a change to branch 560 or later to bring the open
          kernel module**, set ``open: true``. A host with the proprietary module
          now keeps it.'
        - '**27. If** ``health`` **fails a host as "sick (cannot compute)"**, its
          installed driver is not loaded, does not match its library, or lacks Fabric
          Manager. To let it pass as before, set ``bcd_health_fail_on``, or ``fail_on``
          of ``gpu_health``, to ``replace``.'
        - '**28. If** ``doctor`` **fails a host for a driver that cannot compute**,
          or for a sick GPU although ``health`` has never run there, apply the fix
          that it prints. To only report failures, set ``bcd_doctor_fail_on``, or
          ``fail_on`` of ``host_doctor``, to ``never``.'
        - '**29. If maintenance skips a host with "A reboot would end these virtual
          machines"**, name those that may restart with the host, or their containers,
          in ``bcd_maintenance_servers``. ``rollout``, ``reboot`` and ``reset`` used
          to end them, and ``patch`` a guest in a container. ``bcd_reboot_with_holds``
          does not override this.'
        - '**30. If you release a hold by dropping it from a list**, set ``exclusive:
          true`` on ``cdi_holds``, or ``bcd_devices_exclusive: true`` for the role
          and ``converge``. A task''s list or a play''s variable now releases nothing.
          The host''s ``bcd_devices_assignments`` releases only its own holds: not
          a task''s, nor one that an earlier release bound and the variable has not
          listed since.'
        - '**31. If a run fails for a hold that cannot be bound, or waits** as ``Busy``
          or ``NotReady``, apply the fix that it prints. To let it pass as before,
          set ``fail_on: never`` on ``cdi_holds``, or ``bcd_devices_fail_on: failed``
          for the role and ``converge``. NodeSpecs are not affected.'
        - '**32. If a release fails with "It cannot be released while"** a container
          runs, stop that container first. NodeSpecs are not affected.'
        - '**33. If you have edited the assignment of a bound hold**, the next run
          replaces the hold, or fails while its container runs. The edit used to be
          ignored with a warning. In a NodeSpec the hold stays and fails as ``hold-differs``,
          now also without ``complete``, so give it a new ``allocation_id``. To keep
          the hold as it is, undo the edit.'
        - '**34. If you read other tasks'' devices from** ``cdi_devices`` of ``cdi_holds``,
          read ``cdi_devices`` of each entry of ``holds``. The result now has only
          the devices of the task''s own assignments.'
        - '**35. If a workload manager gets "Permission denied" for a hold''s env
          file**, set ``bcd_config_env_file_group`` to its group, and run ``enroll``
          and then ``converge``. ``enroll`` also turns the agent on, unless you set
          ``bcd_enroll_agent: false``. Only root and the group ``docker`` can read
          the file of a hold with an ``env``, also under a NodeSpec.'
        - '**36. If a plain hold fails with "this host has no CDI spec from NVIDIA"**,
          converge ``container-toolkit`` with ``cdi: true``. NodeSpecs are not affected.'
        - '**37. If** ``state: absent`` **fails with "Cannot be absent"**, write ``state:
          unmanaged``. ``hugepages``, ``nvidia_driver``, ``fabric_manager``, ``gpu_settings``,
          ``mig_layout`` and ``container_toolkit`` leave their work in place.'
        - '**38. If a task has** ``state: absent`` **and settings**, it now removes
          only those. To remove the whole unit, give no settings.'
        - '**39. If a task and the inventory both report a change on every run**,
          they give one sysctl, kernel module option or kernel argument different
          values, and the later one wins. Keep the setting in one of them.'
        - '**40. If** ``reboot`` **stops with "reboot installs no updates"**, run
          the ``patch`` command that it prints. ``bcd_reboot_update_system`` or ``bcd_reboot_update_driver``
          is true beside a request, or is an extra variable. ``patch`` also finishes
          an update, or a drain for one, that ``reboot`` began under an earlier release.'
        - '**41. If a timer or an AWX schedule patches with** ``reboot``, move it
          to ``patch``, even in the middle of a round. Delete ``bcd_reboot_request``,
          and set ``bcd_maintenance_unattended: true``. Rename ``bcd_reboot_update_*``
          to ``bcd_patch_update_*``, and set one that you do not want to false. Then
          run ``sed -i ''s/bcd[.]reboot/bcd.patch/; s/ -e bcd_reboot_request=[^)]*)//''
          /etc/systemd/system/bcd-patch.service`` and ``systemctl daemon-reload``.
          On AWX, give the template ``bcd patch`` the schedule, notifications, timeout
          and instance groups of ``bcd reboot``, and delete the old schedule.'
        - '**42. If you have** ``holdKernel: true`` **and the module is not prebuilt**,
          as with DKMS, the host now gets no new kernel. To keep its kernel updates,
          remove ``holdKernel``.'
        - '**43. If a run says "This host limits its driver by"** apt''s preferences
          or dnf''s versionlock, lift the pin, or name a driver that it allows. bcd
          used to override the pin. Now a first installation or a change of ``branch``
          or ``version`` fails, and ``patch`` keeps the driver back, also for your
          ``nvidia-driver-pinning`` package.'
        - '**44. If a run says "repository is turned off in"** a file, turn that source
          on to get its packages. bcd used to turn its own source back on, and to
          add an enabled copy of yours, from which your upgrades then took packages
          such as NCCL. It now removes that copy.'
        - '**45. If a run fails because** ``defaultRuntime`` **or the toolkit misses
          a runtime**, make the printed change, or list only the other runtimes in
          ``runtimes``. This concerns ``defaultRuntime`` with Docker''s snap, k3s,
          RKE2, k0s, MicroK8s or no runtime at all, and ``cdiOnly: true`` with Docker''s
          snap. It also concerns a listed runtime without CRI or too old for the CDI
          spec, and a CRI-O whose crun the toolkit cannot find.'
        - '**46. If** ``reboot`` **must take a Slurm node that an administrator has
          drained**, add ``-e bcd_reboot_skip_drained=false`` to the command. It now
          leaves such a node alone.'
        - '**47. If an unattended** ``rollout``, ``reboot`` **or** ``reset`` **fails
          with "It has been skipped since"**, it has skipped that host for ``bcd_reboot_overdue_days``,
          by default 45. To let it skip for ever, set ``bcd_maintenance_fail_on_skipped:
          false``.'
        - '**48. If** ``state: drained`` **of** ``kube_node`` **or** ``slurm_node``
          **fails** while pods or jobs remain, or the API server does not answer,
          raise ``timeout`` or retry. To let the next task run beside them as before,
          register the result as ``node`` and add ``failed_when: node.reason is defined``.'
        - '**49. If** ``kube_node`` **fails with "did not finish"**, it has waited
          for a Job''s pod, a pod without a controller or one labelled as a job. To
          evict them as before, set ``wait_for_jobs: false``.'
        - '**50. If** ``slurm_gres`` **fails as** ``Busy``, the node has jobs, or
          is a GPU host without slurmd. To wait for the jobs, register the result
          as ``slurm`` and retry with ``until: slurm is succeeded``.'
        - '**51. If** ``slurm_gres`` **leaves a node drained for a task prolog**,
          set the printed ``TaskProlog`` in ``slurm.conf``.'
        - '**52. If** ``slurm_gres`` **fails with "a device that it would get is in
          use"**, a process outside Slurm computes on that device. Stop the process,
          or list its GPU in ``exclude``.'
        - '**53. If you delete** ``exclude`` **or** ``exclude_devices`` **from a task
          of** ``slurm_gres``, the last exclusions now stay. To give those devices
          to Slurm, set the option to ``[]``.'
        - '**54. If** ``k8s-join`` **fails for a setting that is not in effect**,
          make the printed change, or set the value that the worker has. It used to
          warn of a new ``apiServer`` or other ``taints`` on a member, a missing ``resolvConf``,
          and a join with another patch release than ``kubernetesVersion``.'
        - '**55. If** ``rollout`` **skips a worker during an upgrade of Kubernetes**,
          finish the upgrade first. ``k8s-join`` is ``progressing`` until then, and
          ``converge`` still passes.'
        - '**56. If a FleetConfig''s host fails with "The section lacks this unit"**,
          the FleetConfig has dropped a unit whose removal would disturb workloads.
          Set the unit to ``absent`` or ``unmanaged`` in ``bcd_converge_overrides``.'
        - '**57. If a FleetConfig''s host fails as** ``Busy`` **for its MIG layout**,
          run ``rollout``. A busy GPU keeps the pool''s layout back, and the host
          used to be reported as converged.'
        - '**58. If a pool''s** ``policy.kubernetes`` **has** ``gpu: device-plugin``,
          ``gpu: true`` **or** ``gpuApi: dra``, ``enroll`` now installs the device
          plugin, where it used to warn that a host has none. To stay without the
          plugin, set ``gpu: false`` there.'
        - '**59. If you enroll a new host without an authorized key, a member or a
          pin**, it gets no helper, which nobody could use. To install it regardless,
          or to get the ``bcd`` command without the agent, set ``bcd_enroll_helper:
          true``. A helper that is there is still upgraded.'
        - '**60. If a run fails with "The driver lacks"** one of the ``components``,
          the driver is from a ``.run`` file or another packager. Add the component
          with the driver''s own tools, or set ``components: []`` for that host.'
        - '**61. If a run fails with "bcd cannot set the locks"**, remove ``hold``
          and ``holdKernel`` for that host. Its driver is from RPM Fusion, ELRepo
          or negativo17.'
        - '**62. If** ``holdKernel`` **fails a run because it has no effect**, set
          it on ``nvidia-driver``, which overrules that of ``fabric-manager``. Beside
          a prebuilt driver that has no lock, it also needs ``hold: true``.'
        - '**63. If** ``governor`` **fails a run on a physical host without a frequency
          driver**, let the operating system control the frequency in the firmware''s
          settings, or remove ``governor``.'
        - '**64. If** ``governor`` **fails a run because** ``power-profiles-daemon``
          **resets it at boot**, run ``systemctl mask --now power-profiles-daemon``.'
        - '**65. If a sysctl fails a run because it cannot last**, remove it for that
          host. That is one that a running kubelet replaces, a ``vm.nr_hugepages``
          that contradicts the unit ``hugepages``, or, with "The next boot does not
          set", one of a module that ``modprobe.d`` disables.'
        - '**66. If a kernel module''s option fails a run**, correct or remove it.
          The module lacks that option, reverses that switch, or ignores it, as NVIDIA''s
          open modules do ``NVreg_EnableGpuFirmware=0``. To keep that one, set ``open:
          false`` on ``nvidia-driver``.'
        - '**67. If time slicing fails a run because NVIDIA''s device plugin offers
          each GPU once**, set ``sharing.timeSlicing`` in the plugin''s configuration.'
        - '**68. If time slicing fails a run because a GPU is in** ``EXCLUSIVE_PROCESS``
          **mode**, run the ``nvidia-smi`` command that it prints.'
        - '**69. If a power limit fails a run beside** ``persistenceMode: false``,
          set ``persistenceMode: true``. An idle GPU would lose the limit.'
        - '**70. If a run fails with "Persistence mode was not verified"**, ``nvidia-smi``
          does not answer. Repair the GPU, or set ``bcd_converge_fail_on: failed``.'
        - '**71. If an entry of** ``gpus`` **fails a run because an earlier one hides
          it**, put the narrower entry first. This concerns ``gpu-settings`` and ``mig-layout``.'
        - '**72. If a new entry of** ``gpus`` **is refused with "would lose"**, it
          takes a GPU from a wider entry of ``gpu-settings`` and omits one of its
          settings. Repeat that setting in the new entry.'
        - '**73. If a run fails with "Ignored gpus"**, remove that entry of ``gpus``.
          It names a single GPU that ``vfio`` has taken.'
        - '**74. If** ``branch: auto`` **fails a host whose driver supports only an
          old card for the console**, and not the GPUs that compute, set ``branch``
          to the number that the message names.'
        - '**75. If** ``branch: auto`` **fails a bare host with "the disabled dnf
          module nvidia-driver"**, run ``dnf module reset nvidia-driver``, or name
          a branch. bcd used to enable the module.'
        - '**76. If a run stops with "This is a chroot"**, set ``target: image``,
          or ``bcd_converge_target: image`` for the roles. It used to set sysctls
          and huge pages in the builder''s kernel.'
        - '**77. If** ``converge`` **or a role stops for** ``bcd_maintenance_dry_run``,
          or for an extra variable such as ``bcd_reboot_dry_run``, use ``--check``,
          or unset the variable. They used to ignore it and change the host.'
        - '**78. If an unattended run fails with "Its dry run would keep this unattended
          run from changing any other host"**, remove the ``dry_run`` variable from
          the hosts that have it. Such a run used to change no host, and pass.'
        - '**79. If** ``rollout`` **fails with "The host has an unfinished change"**,
          run it without ``bcd_converge_only`` and ``--skip-tags``. It used to return
          the host to service without the unit that they left out.'
        - '**80. If you remove a unit through** ``bcd_converge_only`` **or** ``bcd_converge_known``,
          set it to ``absent`` or ``unmanaged`` instead. The first now fails with
          "the section lacks it", and the second leaves a task''s unit alone. So do
          ``only`` and ``known`` of ``host_section``.'
        - '**81. If a package download fails through the proxy in a task''s** ``environment``,
          add the mirror to ``no_proxy`` there. The download is no longer repeated
          without the proxy.'
        - '**82. If an explicit** ``passthrough`` **of** ``iommu`` **requests a reboot**
          on a host whose IOMMU is on, the running kernel has the other mode. To leave
          ``true`` to a later boot, omit it.'
        - '**83. If** ``vfio`` **fails for a GPU that keeps the firmware''s console**,
          as before Linux 6.0, add ``initcall_blacklist=sysfb_init`` to ``kernel-arguments``.'
        - '**84. If** ``hugepages`` **refuses a total on a host with NUMA nodes without
          CPUs**, such as a GB200, lower it to the pages that the CPUs need. All pages
          now go to the nodes with CPUs.'
        - '**85. If a MIG layout fails a run on a host without systemd**, the next
          boot would lose it. If you converge after each boot, set ``bcd_converge_fail_on:
          failed``.'
        - '**86. If a new hold fails as** ``device-unhealthy`` on a host where ``health``
          has never run, its GPU is sick. To bind it regardless, set the health setting
          ``allow_holds``.'
        - '**87. If a new hold on a slot fails for the** ``replicas`` **of** ``gpu-sharing``,
          raise them, or set ``slot_count``. NodeSpecs are not affected.'
        - '**88. If a new Kubernetes hold fails with "Pods do not get the hold''s"**
          ``cpus``, ``cpu_millis`` or ``env``, move those to the pod''s spec. NodeSpecs
          are not affected.'
        - '**89. If a new plain hold fails with "No container could use"**, its CDI
          spec is too new for every runtime. Unset ``max_cdi_version``. NodeSpecs
          are not affected.'
        - '**90. If you pass** ``passthrough`` **or** ``instances`` **without assignments**,
          they are no longer ignored. Remove them from a task of ``cdi_holds`` that
          only acknowledges events. ``bcd_devices_passthrough`` fails the host until
          you set ``bcd_devices_assignments: []`` in the inventory.'
        - '**91. If a NodeSpec without** ``complete`` **is refused as** ``StaleGeneration``,
          raise its generation.'
        - '**92. If an inventory must replace the units or holds of a NodeSpec**,
          converge the host once with ``bcd_converge_take_over`` and ``bcd_devices_take_over``
          set to true. A run without a spec now keeps those of every spec, also of
          one without ``complete`` or from ``bcd converge --spec``.'
        - '**93. If a host gets NodeSpecs and also units from tasks**, add those units
          to the spec. It now removes at once a task''s unit that it lacks, even if
          that disturbs workloads. A task with ``exclusive: false`` outlasts an unsigned
          spec.'
        - '**94. If** ``bcd converge`` **without a spec exits with 2 for a driver
          that is in use**, run ``rollout`` to change that driver.'
        - '**95. If a pool''s** ``profile`` **is** ``null`` **or empty**, delete the
          key. It removed every unit, and the inventory and the schema now refuse
          it.'
        - '**96. If a task uses an option that only bcd''s playbooks set**, remove
          it. ``host_section``, ``host_plan``, ``cdi_holds`` and ``gpu_health`` fail
          with "Unsupported parameters" for ``node_spec``, ``if_converged``, ``rejected``,
          ``planned_changes``, ``describe_node``, ``describe_units`` and ``may_cordon``,
          and no longer return ``declined`` or ``node``. The lookup ``converge_units``
          refuses ``managed``.'
        - '**97. If a task records a rollout with** ``rollout_state``, leave that
          to the playbook ``rollout``. The module keeps the states ``absent`` and
          ``unplanned``. It refuses ``draining``, ``applying``, ``postponed``, ``failed``,
          ``rolling_back``, ``rolled_back``, ``done`` and ``planned``, and their options
          ``units``, ``run``, ``variables``, ``condition``, ``drained``, ``ignore_processes``,
          ``ignore_slurm``, ``reason``, ``check_source``, ``new_driver`` and ``remove_units``.'
        - '**98. If a variable of your own has the name of an option of** ``patch``,
          such as ``bcd_patch_window``, rename it. It now sets that option even if
          another variable''s template mentions it, so ``bcd_patch_dry_run`` is no
          longer ignored there.'
        - '**99. If a host fails with "the host was set up without discovery"**, set
          ``bcd_fleet_discovery`` to true or false. Release 0.1.0 set it up, and a
          discovered label would add or remove a unit.'
      bugfixes:
        - GPU units - ``fabric-manager``, ``gpu-settings``, ``mig-layout`` and ``gpu-sharing``
          waited for ever on a host without a GPU. They skip it when ``nvidia-driver``
          does.
        - GPU units - bcd no longer queries nvidia-smi for ``driver_version``, which
          driver 610 deprecates.
        - Maintenance playbooks - a host whose GPU test still failed was listed as
          verified. The summary now names those GPUs.
        - Maintenance playbooks - a training run was not recognized if its script
          has a dot or a capital in its name, such as ``finetune_qwen2.5.py``.
        - Maintenance playbooks - a viewer or tmux in a container or a service counted
          as a training run if one of its arguments was ``train.py`` or ``train``.
        - Maintenance playbooks - after a reboot, a kubelet with the Static memory
          manager could fail with "the expected machine state is different from the
          real one". Every reboot now deletes ``memory_manager_state``, and so does
          the first boot after a change of ``hugepages``.
        - Maintenance playbooks - after a reboot, containers were started before a
          share that a service, cron or a boot script mounts, such as with rclone.
          bcd now waits for it, as for one in fstab.
        - Maintenance playbooks - if a Job outlasted the window, the only Kubernetes
          node of a pool stayed cordoned until its next window. The first run after
          the window now uncordons it.
        - Maintenance playbooks - with Ansible on the server, or after a killed run,
          the paused workloads stayed stopped even after the reboot. The host now
          starts them once their mounts are back, and the next run verifies it. Workloads
          that an earlier release has paused still wait for that run.
        - Maintenance playbooks, node_specs playbook - a host with a space, a colon
          or a comma in its name was left out, and the run passed. The ``--limit``
          of an advised command missed it too.
        - Packages - with apt 3 and Apport, a preview could leave the crash report
          ``/var/crash/apt-edsp.0.crash``.
        - README - its ``job.yml`` released every other hold, so a server could not
          restart and two jobs got the same GPU.
        - README - its play failed a host that needs two reboots, and rebooted a host
          under a job.
        - The units' modules - a second task undid the first at the next boot, such
          as its power limit.
        - adopt playbook - following its note to disable a MIG boot service lost all
          MIG devices at the next boot. The inventory now has the layouts.
        - awx_setup playbook - a run without ``bcd_awx_credentials`` detached the
          templates' credentials. They now stay, and only an empty list detaches them.
        - bcd_converge role - ``bcd_converge_units`` in ``host_vars``, a second play
          with the role, or a mistyped label of a FleetConfig took a worker out of
          its cluster.
        - bcd_converge role - a message with the words "unit in only" had ``bcd_converge_only``
          in place of the word "only".
        - bcd_converge role - after an uninstall or the loss of the state files, the
          first run dropped the sysctls and kernel modules that tasks had set.
        - container-toolkit unit - in an unprivileged LXC guest, ``docker run --gpus``
          failed with ``bpf_prog_query(BPF_CGROUP_DEVICE) failed``. The unit now sets
          ``no-cgroups``.
        - container-toolkit unit - pods of a k3s or RKE2 that had started before the
          toolkit's installation had no ``nvidia`` runtime.
        - container-toolkit unit - with CRI-O's own packages, pods with the ``nvidia``
          RuntimeClass did not start, because it found no crun.
        - container-toolkit unit - with no settings, ``docker run --gpus all`` started
          its container without a GPU.
        - converge playbook - it needed two runs to release a hold and change the
          MIG layout of its GPU.
        - converge playbook - with ``--skip-tags``, a run that removes the units that
          the inventory lacks left ``vfio`` and ``kernel-arguments`` on the host.
        - converge playbook - with ``--tags``, the advised retry of a failed rollout
          selected only the tagged units.
        - doctor playbook - it reported nothing about an added GPU that the loaded
          driver does not support.
        - holds - a truncated ``restore-holds.py`` was never rewritten.
        - holds - the error for an invalid ``cpus`` or ``mems`` did not name the hold.
        - hugepages unit - it advised a reboot for pages that the kernel would ignore
          because of another argument. It now names that argument.
        - hugepages unit - on GB200, two thirds of the pages landed in the GPUs' memory.
        - k8s-join unit - pods got no network if containerd looked for CNI plugins
          in an empty directory other than ``/usr/lib/cni``, such as ``/usr/libexec/cni``.
        - kernel-modules unit - ``nvidia_peermem`` and the driver's other modules
          failed on a host without a GPU. They are left out when ``nvidia-driver``
          skips the host.
        - nvidia-driver and mig-layout units - a change left the GPU units of other
          tasks undone, such as the CDI spec or the power limit. The run applies them
          again.
        - 'nvidia-driver unit - ``branch: auto`` removed a bare host''s ``nvidia-driver-pinning``
          package or switched its dnf stream, and installed another branch. It now
          follows them. A named branch replaces them only if they exclude it, and
          warns.'
        - nvidia-driver unit - a vGPU guest without a driver got the datacenter driver,
          which cannot run there. It is now refused.
        - nvidia-driver unit - an old card for the console, such as a GT 710, gave
          a bare host branch 470 or blocked every named branch. It now stays without
          a driver, and neither ``verify`` nor ``bcd_gpus_expected`` counts it as
          missing. With a named branch that does not support it, every GPU unit skips
          a host that has no other GPU, unless the card has a driver.
        - nvidia-driver unit - in an LXC guest, a run failed, or installed kernel
          headers, DKMS and another driver than the hypervisor's. It now installs
          nothing, checks that the libraries match, and locks their packages.
        - nvidia-driver unit - with ``hold``, bcd took a dnf versionlock that you
          had set before the first installation for its own, and a patch lifted it.
        - 'nvidia-driver unit - with a negative apt pin on a dependency of the newest
          driver, the run failed with "held broken packages". ``branch: auto`` now
          takes a driver that apt can install.'
        - 'patch playbook - ``patch_dry_run: true``, without the prefix ``bcd_``,
          was ignored and the hosts were rebooted. It now stops the run, as the same
          slip does in the other maintenance playbooks.'
        - patch playbook - after ``version`` of ``nvidia-driver`` was deleted or changed
          in the inventory, a host kept the old driver and was "Up to date". It now
          fails before its drain, and the run names ``converge`` or ``rollout``. A
          ``version`` that stays names the newer driver that it keeps back.
        - patch playbook - after one run with the controller's clock ahead, scheduled
          runs patched no host until that date, and reported none as overdue. A date
          in the future now counts as unknown, also in ``status`` and the metrics.
        - patch playbook - if you had turned off the driver's source, it advised another
          branch. It now names the source's file, and so do the errors about a missing
          Fabric Manager or a driver for a rollback.
        - patch playbook - the advised command for an unfinished patch lacked its
          request and its ``update_system`` or ``update_driver``, so it could install
          more than that patch had asked for.
        - 'patch playbook, nvidia-driver unit - on RHEL with precompiled kmods, the
          advice to converge with ``hold: false`` installed a kernel without a module.
          Until NVIDIA offers that kmod, bcd says that the kernel waits for it.'
        - 'patch playbook, nvidia-driver unit - the advice to set ``version``, as
          after a bad driver, led to a refusal with ``branch: auto``. It now says
          to set ``version`` instead of ``branch``.'
        - rollout and patch playbooks - a host without a working GPU passed as the
          canary, so a bad driver reached the next wave. The next host is now the
          canary.
        - rollout playbook - a deleted pod kept its GPU in use, and blocked the host,
          while the kubelet still had its checkpoint entry and its directory.
        - rollout playbook - a rollback dropped the sysctls, modules and other settings
          that tasks had added to a unit since the rollout had begun.
        - rollout playbook - on a host whose patch had failed, refused settings gave
          "No change is needed" and exit status 0. The run now fails with the refusal.
          A host that is skipped, as for a cordon, shows its refusal too.
        - sysctl unit - the parameters of a module that loads late, such as ``nf_conntrack``,
          were lost at the next boot. The boot now loads the module first.
        - vfio unit - libvirt did not find a new hook until you restarted it. The
          unit now reloads it.
      major_changes:
        - Exit status - a run fails if a setting has no effect, a hold is not bound,
          or maintenance by hand skips a host. NodeSpecs still report their state
          in the NodeStatus.
        - 'Maintenance playbooks - ``rollout``, ``reboot`` and ``reset`` have the
          defaults of ``patch``: they drain, wait for Jobs, restart servers, and end
          no job or guest. You can delete ``bcd_maintenance_restart_workloads: true``,
          ``bcd_maintenance_wait_for_jobs: true`` and ``bcd_converge_spare_driver:
          true`` from the README''s inventory. Keep the last one if you sign your
          specs.'
        - 'Units and holds - an inventory, roles and tasks can share a host. Their
          settings merge, and a unit stays until you set it to ``absent`` or ``unmanaged``.
          A task needs ``exclusive: false`` only beside ``bcd_converge_keep_units:
          false`` or a NodeSpec.'
        - patch playbook - it installs a new kernel, and builds its DKMS modules,
          before the drain. If that fails, the host fails in service and keeps its
          old kernel, where it used to stay down with a broken next boot. The kernel
          still waits for the outage if the update also changes the driver, if the
          drain may be kept, and under a timer with Slurm or Kubernetes.
      minor_changes:
        - Output - a ``config.toml``, kubeconfig or CDI spec that is refused for its
          encoding gets a message that names UTF-8.
        - Output - tables, progress lines, the fleet report and the helper's journal
          show a control character as an escape such as ``\x1b``, as the ``bcd`` command
          does.
        - awx_setup playbook - the workflow's last ``converge`` also follows a ``reboot``
          job that has failed, so one host does not keep the others from finishing.
          Give the template ``bcd reboot`` a notification to learn of its failures.
        - bcd_converge and bcd_devices roles - the line that lists a host's changes
          names removed units and released holds, in place of the warnings about them.
        - cdi_holds module, bcd_devices role - add ``state`` and ``exclusive``.
        - doctor and status playbooks - they report an installed ``bcd`` program of
          another major release.
        - holds - a host that release 0.1.0 set up now also keeps at most 10,000 undelivered
          events when root runs the pass.
        - host_config module, bcd_config role - add ``env_file_group``.
        - host_doctor module - it runs through the ``bcd`` program, as ``host_status``
          does, and so takes a fraction of the time.
        - host_section module, the units' modules - a wait for a reboot names the
          work that the reboot would end in ``running_work``.
        - nvidia-driver unit - the new setting ``packager`` selects ``ubuntu-server``,
          ``ubuntu-desktop``, ``distribution`` or ``nvidia``. Changing it is a driver
          change, with its rollout and rollback. ``adopt`` and ``state=gathered``
          write it where the distribution has a choice.
        - 'nvidia-driver unit - with ``branch: auto``, the run prints the branch that
          a bare host gets, and why.'
        - nvidia_driver module - add the option ``spare_driver``.
        - 'patch playbook - with ``bcd_patch_update_system: false`` and ``bcd_patch_update_driver:
          true``, it updates only the driver.'
        - plan and status playbooks - they list the units that a host has and the
          inventory lacks. ``host_section`` and ``host_plan`` return them as ``unlisted``.
        - plan playbook - it takes the controller about half the CPU time. One task
          shows the diffs of the units and the holds, and only the last task reports
          a host that could not be planned.
        - status playbook - it lists the pools whose hosts run different driver branches.
      release_summary: 'bcd is now safe by default: a run changes only what it names,
        takes nothing from running work, and passes only if its settings are in effect
        or just a reboot is missing. ``patch`` installs a new kernel while the host
        is still in service. **If you omitted** ``cdiOnly`` **to keep users from each
        other''s GPUs, set it to true before you upgrade.** A site that follows the
        README of 1.7.0 must take steps 01 and 02 of the porting guide. After the
        upgrade, run ``enroll`` on enrolled hosts, and then ``doctor``.'
      removed_features:
        - Filter plugins - the collection has no public filter any more, and the manual
          taught none. Calling one fails with a message that names its successor,
          if it has one. Removed are ``awx_problem``, ``awx_step``, ``fleet_report``,
          ``fleet_report_page``, ``from_host_section``, ``hosts_that_hold``, ``layout_waits``,
          ``plan_verdict``, ``reboot_elsewhere``, ``reboot_end``, ``reboot_plan``,
          ``reboot_stays_up``, ``reboot_turns``, ``rollout_assess``, ``rollout_obstacle``,
          ``rollout_pass``, ``rollout_plan``, ``rollout_report``, ``signed_body``,
          ``to_host_section`` and ``unit_tags``. ``host_units`` is private and has
          lost its argument ``frozen_layout``, but its name still resolves, so inventories
          that AWX has synced from a FleetConfig keep working.
        - Lookup plugins - ``check_vars``, ``program``, ``role_var`` and ``rollout_options``
          are removed, and ``host_labels`` is private and has lost its option ``needed``.
          ``converge_units`` is the only public lookup.
        - bcd_converge role - ``bcd_converge_mode``. All units converge in one pass,
          and ``tasks`` is refused. Delete the variable.
        - bcd_devices role - ``bcd_devices_max_disruption``, which had no effect.
        - doctor playbook - the check ``driver-components``, which searched apt's
          history for packages that release 1.1.0 had removed. To restore such packages,
          set ``components`` on ``nvidia-driver``.
        - host_gather, save_inventory and save_report modules - use the playbooks
          ``adopt``, ``plan`` and ``status``.
        - host_intent and host_reapply modules - verify a signed spec with ``host_plan``,
          or with ``cdi_holds`` in check mode. After a reboot, converge the host;
          the playbook ``reboot`` applies the waiting units itself.
        - rollout_state module - the results ``rollback_note`` and ``units``, which
          only its removed states returned.
      security_fixes:
        - holds - every account could read a hold's ``env`` in its env file, and the
          lines of an env file that a workload manager had submitted through the helper.
          Only root and one group can now, and the first pass over a host's units
          or holds protects the existing files. Replace any secret that such a file
          had.
    fragments:
      - 2.0.0.yml
    release_date: '2027-01-08'
  3.0.0:
    changes:
      breaking_changes:
        - 01. If the helper refuses every request after the upgrade, or the agent
          still repairs a dropped unit, the host has the program of 2.0.0. Run ``enroll``
          again.
        - '02. If a host with a plain hold is now patched, rolled out, rebooted or
          reset, that is the new default. To skip such hosts as before, set ``bcd_maintenance_keep_holds:
          false``.'
        - 03. If a playbook now skips a host, or ``reboot_now`` is false, for a program
          that never ends, that program works and no boot starts it again. Add the
          name that the message gives to ``bcd_maintenance_servers``.
        - '04. If ``branch: auto`` now gives a new host an older branch than its pool
          has, the pool''s ends within six months. To keep the pool alike, name its
          branch.'
        - 05. If the agent no longer repairs a unit, or ``patch`` no longer updates
          a driver, its writer has dropped it, and ``converge`` names it. List the
          unit in the inventory again.
        - '06. If ``doctor`` now fails with ``bcd_doctor_fail_on: warning``, NVIDIA
          may have ended the host''s driver branch. Roll out the branch that it names.'
        - 07. If maintenance now fails for a host whose GPUs were already broken,
          none of them works, or ``reboot`` or ``reset`` has left one that needs another
          run. Follow the printed command.
        - 08. If maintenance now fails for a host that has returned slower, it has
          fewer PCIe lanes, a lasting slowdown, half of its speed or a slower RDMA
          port. To accept that, add ``speed`` or ``rdma`` to ``bcd_maintenance_ignore_lost``.
        - 09. If a GPU now gets no new hold after ``verify``, or with ``cordon`` its
          host is cordoned, it has failed its test. Reset it, or clear it with ``bcd_health_clear``.
        - 10. If ``verify`` now fails for a GPU that passes its test, ``health`` finds
          it sick. To only test, add ``health`` to ``bcd_verify_skip``.
        - 11. If ``reset`` now fails with the verdict ``replace``, the GPU needs its
          third repair within seven days. Replace it, or clear it with ``bcd_health_clear``.
        - 12. If a host now reboots into its running kernel and returns to service
          after a failed patch, its new kernel is broken. The run still fails, and
          prints the command that brings that kernel back.
        - 13. If a key or a hold that you delete now stays, or an empty list of assignments
          fails the run, its variable comes from ``set_fact`` or ``include_vars``,
          which only add. Pass it in the ``vars`` of the role's call, beside a name
          in ``bcd_writer``. Run that once with the key or the hold, and then delete
          it.
        - 14. If a setting that two writers list leaves the host when one deletes
          it, that writer had listed it last. Run the other writer again.
        - 15. If a run now removes a key that another writer has set, ``bcd_converge_units``
          or an override has null for it, an override has a shorter list, or ``gpus``
          is ``[]``. To leave it alone, delete that line.
        - 16. If ``reboot_now`` is now false for a mount, a workload uses it and no
          boot mounts it. Add it to ``/etc/fstab``.
        - 17. If ``patch`` fails with "The update would remove" on a host with ``packager``
          and another packager's source, such as that of ``cuda-keyring``, the host
          lacks the new pin. Run ``converge`` before ``patch``.
        - '18. If the device plugin now withholds a sick GPU on a host where ``health``
          never ran, recover the GPU. To offer it anyway, clear it with ``bcd_health_clear``,
          or set the health setting ``monitor: false``.'
        - 19. If ``container-toolkit`` now waits with "CRI-O has not started" or "has
          no nvidia runtime for its pods", that runtime gives no pod a GPU. Follow
          the message, or list only the other runtimes in ``runtimes``.
        - 20. If ``patch`` or ``reboot`` now runs DCGM, ``bcd_verify_dcgm_level``
          is set. To keep it to ``verify``, pass the variable only to that playbook.
        - 21. If a NodeSpec that stayed ``PROGRESSING`` is now ``FAILED``, and ``converge``
          fails for its host, no retry could have applied it. Fix the cause that its
          ``message`` names, and send it again.
        - '22. If ``events`` of ``cdi_holds`` lacks those of other or earlier holds,
          a task now gets only its own. Add ``acknowledge: []`` to get all.'
        - 23. If a host with ``[host] units = false`` now binds holds, or its agent
          repairs holds and checks its GPUs, that key no longer turns all of bcd off.
          To keep bcd from the host, disable ``bcd-agent.timer`` and ``bcd-helper.socket``,
          and leave it out of ``bcd_hosts``.
        - 24. If an LXC guest's packaged NVIDIA libraries are now replaced, they did
          not match the hypervisor's driver. To manage them yourself, remove ``nvidia-driver``
          from the guest's units.
        - '25. If a task with ``state: absent``, ``exclusive: false`` and no settings
          now removes its unit, it used to do nothing. Delete the task, or list the
          settings to remove.'
        - 26. If a variable of your own is now merged over the units, its name begins
          with ``bcd_converge_overrides_``. Rename it.
        - '27. If an ``env`` line is now refused, its key has a colon or a space,
          as in ``TOKEN: abc=``. Write ``TOKEN=abc=``.'
        - 28. If a run now stops at a line of ``/etc/bcd/config.toml``, that line
          is not TOML 1.0, as with ``007``, a no-break space or a trailing comma in
          an inline table. Correct it. What ``host_config`` wrote needs no edit.
      bugfixes:
        - Agent - it reinstalled a driver that had been deleted from the inventory.
          A dropped unit now stays on the host, and nothing enforces it until an input
          lists it again.
        - Boot services - ``nvidia-persistenced`` or a service of bcd did not start
          at boot ("Found ordering cycle") if a site ordered ``nvidia-cdi-refresh``
          or DCGM before that daemon or Fabric Manager. The next pass follows the
          site's order.
        - Drains - ``torchrun`` in the pod of a StatefulSet, as in a Kubeflow notebook,
          was evicted. That pod is now a job.
        - Health checks - a copy of a disk on a machine with fewer GPUs, a resized
          virtual machine and a GPU under ``nvidia-smi drain`` were sick.
        - Health checks - after "cannot compute", holds still bound, no cordon followed,
          and ``status`` showed healthy GPUs.
        - Holds - ``[host] units = false`` also refused holds, with "this host's configuration
          is managed outside bcd". It now refuses only units, so a NodeSpec or an
          inventory with only holds converges there.
        - Holds - a hold was released or edited under a service that had its env file
          and a GPU open.
        - Holds - an id such as ``1/2g.20gb`` was only "not present". The message
          now has the host's devices and the right forms.
        - Holds - no refusal said that the hold in its way was idle, or how to release
          it.
        - Holds - unread events made every later task slower, and finally caused a
          warning in every run.
        - Maintenance - a GPU that stayed lost after a reboot kept holds off the other
          GPUs, and failed ``gpu-settings``.
        - Migration guide - its settings gave the open modules in place of ``cuda-drivers-580``
          and ``nvidia.nvidia_driver``, the server series in place of ``ubuntu-drivers
          install``, and no NVENC, OpenGL or X driver in place of ``nvidia-driver-580``.
        - NodeSpecs - ``governor`` on a server without cpufreq stayed ``PROGRESSING``
          for ever. So did a setting that is in effect but that tuned or another file
          overrides at boot. Both are now ``CONVERGED``, with a warning.
        - NodeSpecs - an unknown module option, time slicing on a GPU in exclusive
          mode, and other causes that only a person can remove stayed ``PROGRESSING``
          for ever, and the agent retried them every 30 seconds. They are now ``FAILED``.
        - NodeStatus - it lacked ``GpuUnhealthy`` until ``health`` had run on the
          host.
        - Overrides - a host's ``bcd_converge_overrides`` hid those of its group in
          the manual's cluster. The group now has a layer of its own.
        - Overrides - null or a shorter list removed nothing if a play passed the
          units.
        - Pauses - after a killed run, a boot or the next run started a service that
          had been disabled since.
        - README - its job started on a GPU that another container had, and kept the
          GPU if it was interrupted.
        - Reboots - ``patch``, ``reboot`` and ``reboot_now`` ended jobs without a
          GPU unless their name suggested training. They now spare any program that
          works and that no boot starts again, the jobs of batch systems, and every
          virtual machine on ``/dev/kvm``.
        - Reboots - ``ssh train``, or an idle ``training_portal.py`` in an enabled
          service, kept its host from a reboot.
        - 'Signed specs - the play in ``SECURITY.md`` replaced a driver under a running
          job. Add ``bcd_converge_spare_driver: true`` to your copy.'
        - Slurm - with 26.11, the return of a node that was down also returned a GPU
          that an administrator had drained.
        - 'Unit modules - ``state: absent`` with ``exclusive: false`` and no settings
          removed nothing. It now removes the unit.'
        - Unit modules - a failed task also took back settings that were in effect.
          It now takes back only the others.
        - Unit modules - after a task was killed or met a full disk, a later pass
          carried it out.
        - Verification - with ``*`` among the servers, a service that ``default.target``
          wants was not verified.
        - 'Writers - ``layout: "off"`` passed with MIG on if a task had split one
          GPU, and warned only once. Every run now names that entry, its writer and
          ``gpus: []``.'
        - 'Writers - a GPU that a task had given to ``vfio`` stayed there, even with
          ``gpus: []``. That now removes every entry, in a module too.'
        - Writers - a setting that a play or a task had once set, such as ``mitigations=off``,
          survived its deletion from the inventory. A setting now belongs to the writer
          that listed it last. A claim that a task stored under 2.0.0 ends when another
          writer lists the key, or sets it to null.
        - Writers - a task's key that could no longer be set, as for an interface
          that had gone, failed every ``converge`` without a way out. The error now
          names its writer, and how to remove it.
        - Writers - two teams' inventories removed each other's settings and holds.
          Give each a name in ``bcd_writer``.
        - Writers - units or assignments from ``set_fact`` or ``include_vars`` removed
          the inventory's settings, and released its idle holds. They now only add.
        - config.toml - a file that passed on Python 3.15 could be refused on an older
          Python.
        - container_toolkit - an ``nvidia`` runtime of CRI-O, k3s or RKE2 counted
          as working although its program was gone.
        - container_toolkit - k3s and RKE2 were restarted, or waited for, although
          a file in ``config-v3.toml.d`` or ``config.toml.d`` had the ``nvidia`` runtime
          or made it the default.
        - container_toolkit - the unit converged although CRI-O had failed.
        - converge playbook - if one edit changed a MIG layout and moved a hold to
          a new device, each waited for the other in every run.
        - converge playbook - it said nothing about a unit that had been deleted from
          the inventory. It now names the unit, and how to remove it.
        - gpu_verify module - a GPU that failed before its test, because it or its
          processes could not be read, also failed the check ``counts`` with "CUDA
          found 0 of the 1 GPU(s) tested". It still fails, and now counts as ``not_tested``.
        - mig_layout module - where root could not read the processes, the wait for
          a busy GPU advised ``docker rm``, although no container was known.
        - 'nvidia_driver - beside ``cuda-keyring``, a system upgrade replaced the
          packages of ``packager: ubuntu-desktop`` or Debian''s with NVIDIA''s, and
          ``converge`` swapped them back. Ubuntu''s newer build likewise replaced
          those of ``packager: nvidia``.'
        - nvidia_driver - if one mirror had both the distribution's packages and ``repository``,
          a system upgrade replaced the distribution's driver with NVIDIA's.
        - patch playbook - a host whose driver was not loaded was "Patched and verified",
          and served as the canary.
        - patch playbook - after it had removed a broken kernel, it advised commands
          that needed that kernel.
        - patch playbook - another installer's lock counted as a bad kernel and stopped
          the pool, and its ``/run/reboot-required`` was deleted.
        - patch playbook - if a kernel failed during the outage, the host's servers
          stayed down, and its next boot had no driver.
        - patch playbook - the build for a new kernel took as much CPU as a job in
          another cgroup.
        - patch playbook - with NVIDIA's packages of branch 535, every run downgraded
          ``nvidia-modprobe``, upgraded it again and rebooted the host.
        - reboot_now - it was true under a job in ``bcd_maintenance_jobs``, and under
          a mount that the boot does not make. It was false under a server in ``bcd_maintenance_servers``.
        - vfio - the PCI address of a selected GPU's audio function was refused with
          "matches no GPU".
      major_changes:
        - Holds - ``count`` and ``profile`` let the host choose free, healthy devices,
          which the result has as ``chosen``. Outside a NodeSpec, ``binding`` defaults
          to ``BINDING_HOLD``.
        - Writers - ``bcd_writer`` names an inventory or a role. It then removes its
          own settings and holds when it no longer lists them, and leaves those of
          other writers alone.
        - gpu_verify - the CUDA test checks all free memory and every multiprocessor,
          on all GPUs at once, and returns ``speeds``.
        - patch and rollout playbooks - with apt, they build NVIDIA's module before
          the drain, so a failed build costs no outage.
      minor_changes:
        - Health checks - ``status`` and the agent check the GPUs without an earlier
          ``health``, and ``converge`` notices a missing GPU.
        - Health checks - a GPU that needs its third repair within seven days has
          the verdict ``replace``.
        - Holds - a container can request a plain hold as ``bcd.dev/gpu=<allocation_id>``.
          The next ``converge`` or task adds that name to each existing hold.
        - Holds - with ``expires``, a task's hold gives way once it is idle, so an
          interrupted job keeps no GPU.
        - Maintenance - ``process:NAME`` in ``bcd_maintenance_servers`` or ``bcd_maintenance_jobs``
          declares a program.
        - Maintenance - a rootless Podman container on a hold is paused like root's,
          if its user lingers.
        - Maintenance - the skip for a job names its process, its user and the evidence.
          ``kube_node`` returns them as ``work``.
        - 'Overrides - every ``bcd_converge_overrides_*`` variable is a layer. The
          layers merge in the order of their names, and ``bcd_converge_overrides``
          last. With a signed spec, ``bcd_converge_overrides: {}`` excludes them all.'
        - Writers - a literal null in ``bcd_converge_units`` removes a key, whoever
          set it, unless a NodeSpec did.
        - Writers - a run names each setting that it removes.
        - 'bcd_converge role - ``tasks_from: with_reboots`` reboots a host as its
          units need, and replaces the tasks that a play had to copy from the README.'
        - doctor - the check ``boot-order`` names an ordering cycle of systemd that
          includes a service of bcd.
        - doctor - the check ``python`` says why tasks are slow under an interpreter
          that other accounts can modify.
        - 'nvidia_driver - ``branch: auto`` gives a bare host no branch with under
          six months of support left, if the sources offer a longer one. Until March
          2027 that is 580 instead of 595, where 620 is not offered.'
        - nvidia_driver - an LXC guest gets the libraries of the hypervisor's driver
          version, and follows a change of that version. They come from ``repository``
          if its own sources lack them.
        - patch playbook, host_doctor, host_status - they warn if NVIDIA has ended
          the driver's branch, and name the branches to roll out. The doctor's check
          is ``driver-branch``, and the status has ``ended_branch``.
        - plan and status playbooks - they show the settings of other writers, and
          who set each.
        - status playbook - it ends with one table of all GPUs, with each owner's
          account and memory, in place of each host's lists of GPUs and holds. The
          HTML report has it too, and ``fleet.json`` and ``host_status`` as ``gpu_usage``.
        - testing - ``make check-gpu`` checks bcd on a real GPU, and changes nothing.
      release_summary: '``patch`` and ``rollout`` build NVIDIA''s module before the
        drain, and a kernel that fails no longer keeps a host''s servers down. No
        reboot ends a job, with or without a GPU. A hold can ask for any free GPU,
        several inventories and roles can share a host, and a GPU that fails its test
        gets no new work. A site that follows the README of 2.0.0 has no step to take
        in advance. After the upgrade, run ``enroll`` on enrolled hosts, and then
        ``doctor``.'
      removed_features:
        - Roles - ``bcd_converge_mode`` and ``bcd_devices_max_disruption``, which
          had no effect, are now unknown variables.
      security_fixes:
        - 'Captures - an ``env`` line such as ``TOKEN: c2VjcmV0==`` was shown up to
          its first ``=``.'
    fragments:
      - 3.0.0.yml
    release_date: '2027-01-10'
