# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter rollout_obstacle."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

DOCUMENTATION = r"""
name: rollout_obstacle
short_description: Check that nothing uses a drained host
version_added: 1.0.0
description:
  - Finds the holds, virtual machines, Slurm jobs, GPU pods and GPU processes that remain after a drain.
  - Deprecated, because the C(bettercompute.bcd.rollout) playbook no longer uses it. It stays for existing playbooks.
positional: options
options:
  _input:
    description: The registered result of M(bettercompute.bcd.host_info) with its option C(availability).
    type: dict
    required: true
  options:
    description: The result of P(bettercompute.bcd.rollout_options#lookup).
    type: dict
    required: true
  reboots:
    description: Whether to also check that the next kernel has an NVIDIA module.
    type: bool
    default: false
  before:
    description:
      - The same result from the start of the run. On a host that an earlier rollout left half changed, a failure of
        C(nvidia-smi) is no obstacle, and the processes that have a GPU open count instead.
    type: dict
    version_added: 1.1.0
  plan:
    description: The result of M(bettercompute.bcd.host_plan), to also find who keeps its units waiting.
    type: dict
    version_added: 1.1.0
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show why the host must wait
  ansible.builtin.debug:
    msg: "{{ info | bettercompute.bcd.rollout_obstacle(options) }}"
"""

RETURN = r"""
_value:
  description: Why the host must not be disrupted, or an empty string.
  type: str
"""


def rollout_obstacle(
    probe: Any, options: Mapping[str, Any], reboots: bool = False, before: Any = None, plan: Any = None
) -> str:
    """Return why the host must not be disrupted, or ""."""
    from ..plugin_utils.legacy.guards import obstacle
    from ..plugin_utils.legacy.options import Options
    from ..plugin_utils.templates import defuse_templates

    return str(defuse_templates(obstacle(probe, Options(**options), reboots, before, plan)))


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"rollout_obstacle": rollout_obstacle}
