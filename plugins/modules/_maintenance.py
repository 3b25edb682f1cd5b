#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: _maintenance
short_description: Lease and probe a host for a rollout, reboot or reset (private)
version_added: 1.1.0
description:
  - Only the collection's own playbooks may use this module. It can change in any release.
options:
  run:
    description: The ID of the run.
    type: str
    default: ""
  holder:
    description: A description of the run, for other operators.
    type: str
    default: ""
  patience:
    description: The seconds for which passes wait for the host's lock while the lease lasts.
    type: int
    default: 0
  lease:
    description: What to do with the host's lease. The lease of another live run is returned, and never changed.
    type: str
    choices: [read, hold, release]
    default: read
  probe:
    description: Whether to return the facts of M(bettercompute.bcd.host_info) with C(availability).
    type: bool
    default: false
  labels:
    description: Whether those facts include the discovered labels.
    type: bool
    default: false
  health:
    description: Whether those facts include the health findings, and the reserved devices that are not usable.
    type: bool
    default: false
  diagnoses:
    description: Whether the probe of a host that is unverified or quarantined includes its findings.
    type: bool
    default: false
  check_health:
    description: Whether to run the health check of a monitored host, which lifts its own cordon.
    type: bool
    default: false
  rebooted:
    description: Whether to record that the units' reboot is verified.
    type: bool
    default: false
  applied:
    description: Whether to return the last applied settings.
    type: bool
    default: false
  spec_units:
    description: The options of a pass without units. Returns the control plane's units that it would apply instead.
    type: dict
  omitted:
    description: The waiting units that the rollout's section lacks, which the agent must not begin.
    type: list
    elements: str
  unverified:
    description: The record of work that has yet to be verified. An empty one removes it.
    type: dict
  layout:
    description: Settings of mig-layout, for which to predict the Gres of the Slurm node.
    type: dict
  kept_drain:
    description: The record of a drain that outlasts the run. An empty one removes it.
    type: dict
  patch:
    description: The record of a requested reboot.
    type: dict
  baseline:
    description: Add what the host can do to that record. C(tests_gpus) also tests the GPUs, except the C(spared) ones.
    type: dict
  restore:
    description: Restore those of the C(units) that are worse than in the baseline, within the disruption C(limit).
    type: dict
  driver:
    description: Settings of the nvidia-driver unit, which a package source must offer.
    type: dict
  toolkit:
    description: The same for the container-toolkit unit.
    type: dict
    version_added: 1.4.0
  update_driver:
    description: Whether to check or to install the newest release of the applied driver.
    type: str
    choices: [check, install]
  update_system:
    description: Whether to check or to install the updates of all packages that are not locked.
    type: str
    choices: [check, install]
    version_added: 1.4.0
  clients:
    description: What to do with the GPU clients.
    type: str
    choices: [pause, restore]
  playbook:
    description: The playbook that pauses them.
    type: str
    default: rollout
  pause_services:
    description: The systemd services to pause beside the known monitors.
    type: list
    elements: str
    default: []
  pause_containers:
    description: The Docker containers to pause beside the known monitors.
    type: list
    elements: str
    default: []
  pause_holds:
    description: Whether the clients include the plain holds.
    type: bool
    default: false
  pause_workloads:
    description: Whether every service and container that can be started again is paused, or started after a reboot.
    type: bool
    default: false
  servers:
    description: The names and shell patterns of the services and containers that the site has declared servers.
    type: list
    elements: str
    default: []
  jobs:
    description: The same for its jobs.
    type: list
    elements: str
    default: []
  spared:
    description: The services and containers that O(pause_workloads) does not pause.
    type: list
    elements: str
    default: []
  pause_pods:
    description: Whether the clients include the pods of DaemonSets.
    type: bool
    default: true
  stable_time:
    description: The seconds for which a workload must stay up after its start. With 0, none is watched.
    type: int
    default: 0
  ready_timeout:
    description: The seconds in which a container must pass its health check again.
    type: int
    default: 0
  ended:
    description: The work that the run ends, which is added to the record of unverified work.
    type: dict
  losses:
    description: Whether to return the workloads of the baseline that have not come back.
    type: bool
    default: false
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Probe the host
  bettercompute.bcd._maintenance:
    probe: true
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.python_version import require_supported_python

require_supported_python()

OPTIONS = {
    "run": {"type": "str", "default": ""},
    "holder": {"type": "str", "default": ""},
    "patience": {"type": "int", "default": 0},
    "lease": {"type": "str", "choices": ["read", "hold", "release"], "default": "read"},
    "probe": {"type": "bool", "default": False},
    "labels": {"type": "bool", "default": False},
    "health": {"type": "bool", "default": False},
    "diagnoses": {"type": "bool", "default": False},
    "check_health": {"type": "bool", "default": False},
    "rebooted": {"type": "bool", "default": False},
    "applied": {"type": "bool", "default": False},
    "spec_units": {"type": "dict"},
    "omitted": {"type": "list", "elements": "str"},
    "unverified": {"type": "dict"},
    "layout": {"type": "dict"},
    "kept_drain": {"type": "dict"},
    "patch": {"type": "dict"},
    "baseline": {"type": "dict"},
    "restore": {"type": "dict"},
    "driver": {"type": "dict"},
    "toolkit": {"type": "dict"},
    "update_driver": {"type": "str", "choices": ["check", "install"]},
    "update_system": {"type": "str", "choices": ["check", "install"]},
    "clients": {"type": "str", "choices": ["pause", "restore"]},
    "playbook": {"type": "str", "default": "rollout"},
    "pause_services": {"type": "list", "elements": "str", "default": []},
    "pause_containers": {"type": "list", "elements": "str", "default": []},
    "pause_holds": {"type": "bool", "default": False},
    "pause_workloads": {"type": "bool", "default": False},
    "servers": {"type": "list", "elements": "str", "default": []},
    "jobs": {"type": "list", "elements": "str", "default": []},
    "spared": {"type": "list", "elements": "str", "default": []},
    "pause_pods": {"type": "bool", "default": True},
    "stable_time": {"type": "int", "default": 0},
    "ready_timeout": {"type": "int", "default": 0},
    "ended": {"type": "dict"},
    "losses": {"type": "bool", "default": False},
}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.app.ansible_module import create_module, exit_with
    from ansible_collections.bettercompute.bcd.plugins.module_utils.app.maintenance.request import maintenance_result

    module = create_module(OPTIONS)
    exit_with(module, maintenance_result(module.params, module.check_mode))


if __name__ == "__main__":
    main()
