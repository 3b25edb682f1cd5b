# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
argument_specs:
  main:
    short_description: Converge all units of a host
    version_added: 0.1.0
    author:
      - bettercompute (@bettercompute)
    description:
      - Applies every unit in a host's section, and reports all units that have not converged in one message. Never
        reboots the host. A wait names the command that would end it.
      - Sets C(bcd_converge_status) to the result of M(bettercompute.bcd.host_section), even if the role fails. Its
        added key C(converge_again) says whether a unit waits for a reboot or a prerequisite, except in check mode.
        Pending reboots are also in the custom statistic C(bcd_converge_reboot_required).
      - Set C(bcd_converge_join_token) to the Kubernetes bootstrap token, as a lookup or a vaulted variable. It is
        evaluated once, only when the host is ready to join, and never in check mode. The lookup can use
        C(bcd_converge_join_token_ref), which is the C(joinTokenRef) of the host's V(k8s-join) unit, or V(token) if that
        is not set. The variable is not listed as an option, because Ansible would then evaluate it on every host.
      - Set C(bcd_writer) to give the input a name of up to 64 letters, digits, C(_), C(.) or C(-). A named writer
        removes its own settings that a listed unit lacks, and no others. Set it in the inventory to name that
        inventory. In a play, it counts only in the C(vars) of the call that also passes O(bcd_converge_units).
      - Import the role with C(rolespec_validate=false). The modules validate the same values, so Ansible's extra
        validation only costs time.
      - A variable that is set but cannot be templated fails the host. Use C(omit) to leave a variable unset.
      - In check mode, the role plans the whole host.
    options:
      bcd_converge_units:
        description:
          - The host's section, as a dictionary of unit names and their settings. See
            O(bettercompute.bcd.host_section#module:units) for the units and the accepted spellings.
          - The host's other units are left alone. To remove one, write V(absent) in place of its settings, or
            V(unmanaged) for a unit that leaves its work on the host.
          - From the inventory or C(-e), or with C(bcd_writer), it also removes the settings that it has set earlier,
            and that a listed unit now lacks. From a play, a role, C(set_fact) or C(include_vars), it only adds.
          - A literal null as the value of a setting removes that setting, whichever writer set it. A template that
            evaluates to null only omits it.
          - Null and an empty string are refused.
          - Required unless O(bcd_converge_wire_units) or O(bcd_converge_signed_spec) is given.
          - A NodeSpec from C(bcd_node_spec_dir) or C(bcd_node_spec_file) replaces all three. Its status is written to
            C(bcd_node_status_dir). See C(docs/control-planes.md).
        type: dict
      bcd_converge_overrides:
        description:
          - Settings to merge recursively over O(bcd_converge_units), O(bcd_converge_wire_units) or the units from a
            FleetConfig. Use this to change one setting for a host without repeating its group's section.
          - A list replaces the original list. A literal null removes a key or a unit, but a template that evaluates to
            null is an error. Use V({}) to add a unit without settings.
          - Null removes a key whichever writer set it, and so does a list for the items that it leaves out of the
            units. Only the settings of a NodeSpec stay.
          - Each variable C(bcd_converge_overrides_*) is a further layer. The layers merge in the order of their names,
            and this variable last. Give a group's overrides such a name, or a host's overrides replace them.
          - Refused if there are no units, or together with O(bcd_converge_signed_spec). Beside a signed spec, V({})
            excludes all layers.
        type: dict
      bcd_converge_wire_units:
        description:
          - The section in the control plane's wire format, as an alternative to O(bcd_converge_units). It is parsed
            strictly. See O(bettercompute.bcd.host_section#module:wire_units).
        type: list
        elements: dict
        options:
          unit:
            description: The name of the unit, such as V(kernel-modules).
            type: str
            required: true
          settings:
            description: The unit's settings, as a string that contains one JSON object.
            type: raw
            required: true
      bcd_converge_fail_on:
        description:
          - Which outcomes fail the role on a host. The role fails once, after all units were processed.
          - If unset, the role fails unless the settings are in effect, only a reboot is missing, or you have chosen the
            wait. See O(bettercompute.bcd.host_section#module:fail_on).
          - V(terminal) fails on errors that a retry cannot fix, such as refused settings. V(failed) also fails if a
            step failed. V(progressing) also fails if a unit is waiting. V(never) does not fail on the outcome of any
            unit.
        type: str
        choices: [terminal, failed, progressing, never]
      bcd_converge_max_disruption:
        description:
          - The most disruptive kind of step that may run. Steps above this level are reported with the reason
            V(HeldBack). Defaults to V(gpu).
          - V(none) allows writing files and kernel parameters, loading kernel modules, installing packages and starting
            stopped services. V(service) also allows restarting services, reloading kernel modules and turning swap off.
            V(gpu) also allows replacing the driver, resetting GPUs, and changing MIG and compute modes.
          - Null and an empty string are refused.
          - If it is unset, the C(module_defaults) of M(bettercompute.bcd.host_section) or of the action group
            C(bettercompute.bcd.all) apply.
        type: str
        choices: [none, service, gpu]
      bcd_converge_force_leave:
        description:
          - Whether to reset a Kubernetes worker when V(k8s-join) is removed, even if its pods could not be evicted.
            This kills the pods and ignores their PodDisruptionBudgets.
          - Defaults to V(false). Set it for a single run with C(-e).
        type: bool
      bcd_converge_ignore_rollout:
        description:
          - Whether to apply changes that an unfinished or failed rollout has planned for the host. By default they are
            reported with the reason V(HeldBack).
          - Defaults to V(false). Set it for a single run with C(-e).
        type: bool
        version_added: 1.1.0
      bcd_converge_keep_units:
        description:
          - If V(false), the section replaces the host's units and settings, and removes those that it lacks. It spares
            those of a NodeSpec, and of tasks with C(exclusive=false).
          - If V(true), a FleetConfig or a NodeSpec keeps the units that it lacks, as the variables do by default. The
            agent still removes the units that a signed spec lacks.
        type: bool
        version_added: 1.2.0
      bcd_converge_spare_driver:
        description:
          - Whether to leave a driver alone while a job, server, container or pod uses it. The unit then waits with the
            reason V(Busy), and the role prints the rollout that makes the change.
          - If V(false), the role installs the packages, and C(nvidia-smi) and new GPU programs fail until the reboot.
          - Defaults to V(true), and to V(false) for a NodeSpec. The playbook C(rollout) ignores this variable.
        type: bool
        version_added: 1.6.0
      bcd_converge_target:
        description:
          - V(image) prepares a container, a chroot or an image builder's virtual machine, and leaves the running kernel
            and the GPUs alone. Defaults to V(host).
        type: str
        choices: [host, image]
        version_added: 1.2.0
      bcd_converge_only:
        description:
          - Apply only these units, and plan the others. A list or a comma-separated string. By default all units are
            applied. An empty string is refused.
          - Unit names in C(--tags) and C(--skip-tags) narrow the selection further.
          - The tag of a unit is its name with the prefix C(bcd_), as in C(bcd_sysctl). The bare name works too, unless
            you have tagged the role or its play. C(--skip-tags always) disables unit tags.
        type: list
        elements: str
      bcd_converge_known:
        description:
          - Units to remove if the section lacks them, even if the host's state file was lost.
        type: list
        elements: str
      bcd_converge_generation:
        description:
          - A version number for the section, which you increase with each change. It is returned as
            C(observed_generation) once the section has converged or failed terminally.
        type: int
      bcd_converge_allow_older_generation:
        description:
          - Whether to apply a generation older than the newest one that the host has accepted, even if it removes a
            unit or setting, or changes the driver, the MIG layout or GPU sharing. Never applies to a signed spec.
          - Defaults to V(false). Set it for a single run with C(-e).
        type: bool
      bcd_converge_take_over:
        description:
          - Whether the variables replace the units that NodeSpecs have brought, and remove those that they
            lack. Otherwise a run without a spec keeps them.
          - Defaults to V(false). Set it for a single run with C(-e), when a host leaves its control plane.
        type: bool
      bcd_converge_signed_spec:
        description:
          - A signed spec for this host, as returned by M(bettercompute.bcd.sign_spec). It provides the section and the
            generation. If these are also set as variables, they must match the spec.
          - If the spec does not manage units, the role does nothing.
          - Required if C(/etc/bcd/config.toml) on the host pins a signer, and refused if it does not.
        type: dict
      bcd_converge_secrets:
        description:
          - A dictionary of secret references and their values, for the units that need them.
          - For a join token, prefer C(bcd_converge_join_token), which is evaluated only when it is needed.
        type: dict
        no_log: true
      bcd_converge_node_id:
        description: The control plane's ID for this node. V(k8s-join) sets it as the Node label C(bcd.dev/node-id).
        type: str
      bcd_converge_site:
        description: The site that the node belongs to. V(k8s-join) sets it as the Node label C(bcd.dev/site).
        type: str
      bcd_converge_label:
        description: The name under which the host appears in the run's custom statistics.
        type: str
        default: "{{ inventory_hostname }}"
  with_reboots:
    short_description: Converge all units of a host, and reboot it as they need
    version_added: 3.0.0
    author:
      - bettercompute (@bettercompute)
    description:
      - Runs the entry point V(main), and takes the same variables. While its result has C(reboot_now), reboots the host
        with M(ansible.builtin.reboot) and runs it again, at most twice. Fails a host that is still unfinished.
      - Drains nothing, and never reboots under a job. For hosts in service, use the playbook C(reboot).
