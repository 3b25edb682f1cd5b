# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Documentation shared by host_plan and host_section."""

from __future__ import annotations


class ModuleDocFragment:
    """The options, notes and attributes of the two modules that take a whole section."""

    DOCUMENTATION = r"""
options:
  units:
    description:
      - A dictionary of unit names and their settings. They are added to those that the host has, as a unit's own
        module adds them. The host's other units are left alone.
      - The README lists the units. The module of the same name documents each unit's settings, such as
        M(bettercompute.bcd.nvidia_driver) for V(nvidia-driver). V(sysctl) takes a flat dictionary of parameters and
        values.
      - Names can be in snake_case, camelCase or hyphenated. Numbers and booleans can be strings. A null setting counts
        as omitted.
      - A list can be a single item, a comma-separated string or JSON text. A list is also accepted for CPUs, for the
        options of a kernel module and for a MIG layout.
      - The spellings of NVIDIA's tools are accepted, such as V(R580), V(500.00 W), V(Enabled), V(MIG 1g.10gb),
        V(nvidia.com/mig-1g.10gb.me), V(all-disabled) and V(all-enabled).
      - Ambiguous input is refused. This includes an unquoted version or PCI address, V(16,384) as a count of pages, two
        spellings of one key, null for a label, and an empty string for a number, boolean or list.
      - A unit's own module accepts less, because Ansible validates its types and choices first.
      - Write V({}) for a unit without settings. V(iommu), V(fabric-manager) and V(container-toolkit) also accept null,
        if every unit name in the section is known. In other cases null is refused, because it may be an indentation
        error.
      - V(absent) in place of the settings removes a unit. The units that leave their work on the host take
        V(unmanaged) instead, as in their modules.
      - If a unit is unknown or its settings are refused, that unit fails, the others are applied, and no unit is
        removed.
      - One of O(units), O(wire_units) or O(signed_spec) is required.
    type: dict
  wire_units:
    description:
      - The section in the control plane's wire format, as an alternative to O(units).
      - It is parsed strictly. Names must be spelled like V(kernel-modules) and V(perNuma), and values must have the
        exact type.
      - A duplicate unit fails the whole section. A duplicate key, C(NaN) or trailing text in the settings fails that
        unit.
    type: list
    elements: dict
    suboptions:
      unit:
        description: The name of the unit, such as V(kernel-modules).
        type: str
        required: true
      settings:
        description: The unit's settings, as a string that contains one JSON object.
        type: raw
        required: true
  known:
    description:
      - Units to remove if the section lacks them, even if the host's state file was lost. A task's settings in them
        stay, unless O(keep_units=false).
    type: list
    elements: str
  generation:
    description:
      - A version number for the section, which you increase with each change. It is returned as
        RV(section.observed_generation) once the section has converged or failed terminally.
      - See O(allow_older_generation) for how the host treats an older number.
    type: int
  allow_older_generation:
    description:
      - Whether to apply a O(generation) older than the newest one that the host has accepted, even if it removes a unit
        or setting, or changes the driver, the MIG layout or GPU sharing. By default such a run is refused.
      - The given generation then counts as the newest.
      - Applies to this run only, and never to O(signed_spec).
    type: bool
    default: false
    version_added: 1.0.0
  complete:
    description:
      - Whether the units are one section of the node's whole desired state, whose other section goes to
        M(bettercompute.bcd.cdi_holds). A complete NodeSpec sets this.
      - O(generation) is then required.
    type: bool
    default: false
    version_added: 1.3.0
  take_over:
    description:
      - Whether input without a spec replaces the units that NodeSpecs have brought, and removes those that it
        lacks. The host then forgets that a control plane owned them.
    type: bool
    default: false
    version_added: 1.4.0
  max_disruption:
    description:
      - The most disruptive kind of step that may run. Steps above this level are planned but not run, and are reported
        with the reason V(HeldBack).
      - V(none) allows writing files and kernel parameters, loading kernel modules, installing packages and starting
        stopped services.
      - V(service) also allows restarting services, reloading kernel modules and turning swap off.
      - V(gpu) also allows replacing the driver, resetting GPUs, and changing MIG and compute modes.
      - No level reboots the host.
    type: str
    choices: [none, service, gpu]
    default: gpu
  force_leave:
    description:
      - Whether to reset a Kubernetes worker when V(k8s-join) is removed, even if its pods could not be evicted. This
        kills the pods and ignores their PodDisruptionBudgets. By default the unit waits with the reason V(Busy).
      - Applies to this run only. The agent never forces a reset.
    type: bool
    default: false
    version_added: 1.0.0
  ignore_rollout:
    description:
      - Whether to apply changes that an unfinished or failed rollout has planned for the host. By default such a unit
        keeps its settings and waits with the reason V(HeldBack), and that entry of C(pending) has C(by_rollout=true).
      - Settings from before the rollout, and those that need no step, are not held back. If the host had already
        accepted the new settings, drift is repaired, and only disruptive steps and driver packages wait.
      - The overridden units are no longer held back afterwards, unless the rollout has begun or failed on this host.
    type: bool
    default: false
    version_added: 1.1.0
  keep_units:
    description:
      - If V(false), the section replaces the host's units and settings, and removes those that it lacks. It spares
        those of a NodeSpec, and of tasks with C(exclusive=false). If a task applied the unit and its removal would
        disturb workloads, the removal waits with the reason V(HeldBack) until the section names the unit as V(absent).
      - If V(true), a FleetConfig or a NodeSpec keeps the units that it lacks, and those that an inventory lacks stay
        enforced. The agent still carries out the removals of O(signed_spec).
    type: bool
    version_added: 1.1.0
  spare_driver:
    description:
      - Whether to leave a driver alone while a job, server, container or pod uses it. V(nvidia-driver) then waits with
        the reason V(Busy). A display or a monitor does not count.
      - If V(false), the unit installs the packages, and C(nvidia-smi) and new GPU programs fail until the reboot.
      - The default is V(true), and V(false) for a NodeSpec or a signed spec. A rollout ignores this option.
    type: bool
    version_added: 1.6.0
  target:
    description:
      - V(host) configures the running machine.
      - V(image) prepares a container, a chroot or an image builder's virtual machine. It writes files, installs
        packages and enables services, and neither reads nor changes the running kernel or a GPU. RV(ignore:deferred)
        lists the remaining work, and a unit that has any is V(progressing).
      - V(image) needs root. It is refused with a signed spec, and on a host in service, such as one that has booted and
        loaded the NVIDIA driver.
    type: str
    choices: [host, image]
    default: host
    version_added: 1.2.0
  signed_spec:
    description:
      - A signed spec for this host, as returned in RV(bettercompute.bcd.sign_spec#module:envelope). It provides the
        section and the generation. If O(units), O(wire_units) or O(generation) is also given, it must match the spec.
      - Required if C(/etc/bcd/config.toml) on the host pins a signer, and refused if it does not.
      - Requires the Python package C(cryptography) on the host.
    type: dict
  secrets:
    description:
      - A dictionary of secret references and their string values. V(k8s-join) looks up its bootstrap token under its
        C(joinTokenRef), or under V(token) if that is not set.
      - A secret is needed only when a pending step uses it. RV(secrets_needed) lists the missing ones.
      - Set C(ansible_pipelining=true) on a task that passes secrets, as the C(bcd_converge) role does. Without
        pipelining, Ansible can copy the module and its options to a file on the host, which remains if the run is
        killed.
    type: dict
  node_id:
    description: The control plane's ID for this node. V(k8s-join) sets it as the Node label C(bcd.dev/node-id).
    type: str
  site:
    description: The site that the node belongs to. V(k8s-join) sets it as the Node label C(bcd.dev/site).
    type: str
  only:
    description:
      - Apply only these units. The other units are planned against the resulting host, and affect neither
        RV(ignore:changed) nor whether the task fails.
      - By default all units are applied.
    type: list
    elements: str
  fail_on:
    description:
      - Which outcomes fail the task. The task fails once, after all units were processed, and still returns the full
        result.
      - If unset, the task fails as with V(failed), and also if a unit waits as V(Busy) or V(NotReady), for a reboot
        that cannot help, or for its removal to be named. It passes if a unit waits for a reboot that can help or behind
        one, for O(max_disruption), O(only), a rollout, C(slurm.conf) or a Kubernetes release. No wait fails check mode
        or a NodeSpec.
      - V(terminal) fails on errors that a retry cannot fix, such as refused settings.
      - V(failed) also fails if a step failed.
      - V(progressing) also fails if a unit is waiting, for example for a reboot.
      - V(never) does not fail on the outcome of any unit. Check RV(section.state) instead.
    type: str
    choices: [terminal, failed, progressing, never]
  fail_on_secrets:
    description:
      - Whether M(bettercompute.bcd.host_section) also fails when a unit is waiting for a secret, regardless of
        O(fail_on). This lets a playbook look up secrets in a C(rescue) block, only for the hosts that need them.
      - Ignored in check mode and by M(bettercompute.bcd.host_plan).
    type: bool
    default: false
  label:
    description:
      - The name under which the host appears in the run's custom statistics. Defaults to the kernel's hostname.
    type: str
notes:
  - A host from the P(bettercompute.bcd.fleet#inventory) inventory that takes its MIG layout from its pool keeps its
    current layout while GPUs are in use. The fact C(bcd_layout_waits) then describes the postponed change.
attributes:
  check_mode:
    description: Reports the planned steps without changing the host.
    support: full
  diff_mode:
    description: Shows changes to files and kernel parameters.
    support: full
  facts:
    description: Returns the whole result as RV(ignore:ansible_facts.bcd_converge_status).
    support: full
"""
