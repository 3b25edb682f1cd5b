# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The filter rollout_pass."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from ..module_utils.engine.results import SectionResult

DOCUMENTATION = r"""
name: rollout_pass
short_description: Decide what follows from a pass in a rollout
version_added: 1.0.0
description:
  - Judges the units that a pass applied.
  - Deprecated, because the C(bettercompute.bcd.rollout) playbook no longer uses it. It stays for existing playbooks.
options:
  _input:
    description: The registered result of M(bettercompute.bcd.host_section) or of a rollback.
    type: dict
    required: true
  only:
    description: The units that count. By default all do.
    type: list
    elements: str
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Show whether the host must reboot
  ansible.builtin.debug:
    msg: "{{ (result | bettercompute.bcd.rollout_pass).needs_reboot }}"
"""

RETURN = r"""
_value:
  description: The decision.
  type: dict
  contains:
    problem:
      description: Why the units have not converged, or an empty string.
      type: str
    needs_drain:
      description: Whether the remaining work would disturb the host's workloads.
      type: bool
    needs_reboot:
      description: Whether a reboot is needed, and the driver did not fail to install.
      type: bool
    is_settling:
      description: Whether the units only wait for something to become ready.
      type: bool
"""


def rollout_pass(result: SectionResult, only: list[str] | None = None) -> dict[str, Any]:
    """Return what follows from a pass."""
    from ..plugin_utils.legacy.assessment import judge_pass
    from ..plugin_utils.templates import defuse_templates

    decision: dict[str, Any] = defuse_templates(judge_pass(result, only)._asdict())
    return decision


class FilterModule:
    """Registers the filter with Ansible."""

    def filters(self) -> dict[str, Callable[..., Any]]:
        """Return the filter by its name."""
        return {"rollout_pass": rollout_pass}
