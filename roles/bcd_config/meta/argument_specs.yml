# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
argument_specs:
  main:
    short_description: Configure a host's trusted signers, policy and bcd account
    version_added: 0.1.0
    author:
      - bettercompute (@bettercompute)
    description:
      - Manages C(/etc/bcd/config.toml) and the join record with M(bettercompute.bcd.host_config), and creates the
        C(bcd) account and group.
      - A setting whose variable is not set keeps its current value on the host. To remove a setting, give an empty
        value.
      - The account has no password, and root owns its home C(/var/lib/bcd) and its authorized keys.
      - If the join record fails verification, the role stops before it writes a pin or creates the account.
    options:
      bcd_config_allowed_clusters:
        description:
          - The Kubernetes clusters that the host may join, each as C(https://host[:port]#sha256:<64 hex digits>). The
            two parts are the API server and the SHA-256 hash of the cluster CA's public key. V([]) allows none.
        type: list
        elements: str
      bcd_config_allowed_sysctls:
        description:
          - Hardening sysctls that may be lowered on the host, such as C(kernel.perf_event_paranoid) for GPU profilers.
            Use full names, without wildcards. V([]) allows none.
          - Parameters that run a program as root cannot be allowed. Removing a name does not revert the parameter's
            value.
        type: list
        elements: str
      bcd_config_allowed_sources:
        description:
          - The package sources that the helper may add without a signed spec, each as V(vendor), C(URL#FINGERPRINT) or
            C(vendor#FINGERPRINT). V([]) allows none.
        type: list
        elements: str
      bcd_config_allowed_kernel_arguments:
        description:
          - The kernel arguments that the helper may set without a signed spec, besides its built-in list, each as a
            name or C(name=value). V([]) allows none.
        type: list
        elements: str
        version_added: 1.1.0
      bcd_config_proxy:
        description:
          - The proxy for package managers and key downloads, as C(http://host:port) with an optional login. Only root
            can read it on the host. An empty string removes it.
          - The role installs C(cryptography) through it only if it has no login.
        type: str
        no_log: true
      bcd_config_no_proxy:
        description: The hosts and domains to reach without O(bcd_config_proxy). V([]) removes the list.
        type: list
        elements: str
      bcd_config_kubelet_kubeconfig:
        description:
          - The path of the kubeconfig with which bcd reads, cordons and drains the host's Node.
          - By default it is found from the kubelet. An empty string restores that.
        type: str
      bcd_config_kubelet_node_name:
        description:
          - The name of the host's Node.
          - By default it is found from the kubelet. An empty string restores that.
        type: str
      bcd_config_kubelet_root_dir:
        description:
          - The kubelet's root directory.
          - By default it is found from the kubelet. An empty string restores that.
        type: str
      bcd_config_kubelet_runtime_socket:
        description:
          - The path of the container runtime's socket.
          - By default it is found from the kubelet. An empty string restores that.
        type: str
      bcd_config_metrics_directory:
        description:
          - The directory of node_exporter's textfile collector, in which each pass writes C(bcd.prom). An empty string
            turns metrics off and removes the file.
        type: str
      bcd_config_allow_non_cdi:
        description:
          - Whether an unsigned request to the helper may set C(cdiOnly) of C(container-toolkit) to V(false), with which
            any container can take any GPU. Off until it is set.
          - Stored as C(allow_non_cdi) under C([containers]).
        type: bool
        version_added: 1.2.0
      bcd_config_env_file_group:
        description:
          - The group that may read the env file of a hold with an C(env), beside root. Defaults to C(docker), if that
            exists. The next pass over the holds applies it.
          - Stored as C(env_file_group) under C([containers]). An empty string removes it.
        type: str
        version_added: 2.0.0
      bcd_config_condition_events:
        description:
          - Whether the host journals each change of a condition as an event of type C(node.condition.changed). Off
            until it is set.
          - The role C(bcd_devices) delivers the events. It reads this variable too, to visit a host without holds.
        type: bool
        version_added: 1.1.0
      bcd_config_health:
        description:
          - The settings of GPU health checks. They replace all earlier ones, and V({}) removes them. Any setting turns
            monitoring on, as does the first run of M(bettercompute.bcd.gpu_health).
        type: dict
        version_added: 1.0.0
        options:
          monitor:
            description:
              - Whether passes and the agent check the GPUs. With V(false), only M(bettercompute.bcd.gpu_health) does.
            type: bool
          cordon:
            description:
              - Whether to cordon the host's Kubernetes Node and drain its Slurm node during the conditions
                C(GpuUnhealthy), C(FabricManagerDown) and C(MPSDown). Running work is not evicted. Off if omitted.
            type: bool
          max_cordons:
            description:
              - How many hosts of a pool health checks may cordon, as a number or a percentage, which is rounded down to
                at least one host. V(50%) if omitted.
            type: str
            version_added: 1.1.0
          allow_holds:
            description: Whether a sick GPU may get new holds. Off if omitted.
            type: bool
          verdicts:
            description:
              - Overrides of the verdict table. Each key is the code of a finding, such as C(xid-48) or C(link-width),
                and each value is V(ignore), V(reset), V(reboot) or V(replace).
            type: dict
      bcd_config_host_units:
        description: Whether units may be applied to the host. If V(false), every unit is refused, but no hold.
        type: bool
      bcd_config_command_roots:
        description:
          - The SHA-256 digests, in hex, of the DER-encoded root CA certificates that signed specs must chain to. Once a
            root CA is pinned, the host refuses unsigned changes. V([]) removes the pin.
        type: list
        elements: str
      bcd_config_join_pin:
        description:
          - The public key that signs trust bundles and join records, as C(sha256/) followed by the base64 SHA-256
            digest of its SubjectPublicKeyInfo. An empty string removes the pin and the join record.
        type: str
      bcd_config_join_record:
        description:
          - The signed envelope from the control plane that assigns the host its node ID. It is verified against the new
            or existing join pin.
          - A record for a different node rebinds the host to that node. V({}) removes the record.
        type: dict
      bcd_config_signing_key:
        description:
          - The path on the host of the node's private key, which the helper may use to sign reports. An empty string
            removes the setting.
        type: str
        no_log: false
      bcd_config_authorized_keys:
        description:
          - The SSH public keys that may log in as the C(bcd) account, as C(authorized_keys) lines. A string with one
            key per line, such as the result of a file lookup, also works. Private keys are refused.
          - The list replaces the existing keys, and V([]) disables login. If omitted, the existing keys are kept. A new
            host has none.
        type: list
        elements: str
      bcd_config_members:
        description:
          - Existing accounts to add to the C(bcd) group, so that they can use the helper. A list or a comma-separated
            string. The role never removes members.
          - Membership takes effect at the account's next login, so close any persistent Ansible connection.
        type: list
        elements: str
        default: []
      bcd_config_python:
        description:
          - The Python interpreter that verifies signatures. Defaults to C(bcd_program_python), which defaults to
            V(/usr/bin/python3).
        type: str
      bcd_config_cryptography_package:
        description:
          - The package that provides C(cryptography) for O(bcd_config_python). It is installed if the host has a pin
            and the library is missing.
        type: str
        default: python3-cryptography
