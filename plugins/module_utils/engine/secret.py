# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Secrets that a step needs, such as a bootstrap token, and the run context that carries them.

A run step names its secret by reference and has SLOT in its standard input. The reconcile loop inserts the value
just before it starts the command, and masks it in error messages. So no plan, state file, diff or command line
contains a secret.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from ..formats.redaction import MASK, mask

if TYPE_CHECKING:  # the controller imports this file
    from .step import Step

SLOT = "<the secret>"  # the placeholder in a step's standard input
DEFAULT_SECRET_REFERENCE = "token"  # the reference of a secret for which the settings name none
SECRETS_OPTION_HINT = "secrets (bcd_converge_join_token in the role)"


class Secret:
    """A string that prints as `***` and compares by value."""

    __slots__ = ("_value",)

    def __init__(self, value: str) -> None:
        self._value = value

    def reveal(self) -> str:
        """Return the plain value."""
        return self._value

    @property
    def digest(self) -> str:
        """A prefix of the value's SHA-256, with which a state file can tell secrets apart."""
        return hashlib.sha256(self._value.encode("utf-8", "surrogateescape")).hexdigest()[:16]

    def __repr__(self) -> str:
        return MASK

    __str__ = __repr__

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Secret) and other._value == self._value

    def __hash__(self) -> int:
        return hash(self._value)


class RunContext(NamedTuple):
    """The inputs of a run other than the settings.

    `secrets` maps references to values. `node_id` and `site` are the control plane's names for this node and its
    site, or "". `option` is the module option that takes the unit's only secret, or "" if secrets are passed by
    reference. `force_leave` allows resetting a Kubernetes worker whose pods were not evicted. `units` are those
    that the run reconciles together, and is empty for a unit's own module.
    """

    secrets: Mapping[str, Secret] = {}
    node_id: str = ""
    site: str = ""
    option: str = ""
    force_leave: bool = False
    is_spec: bool = False  # the settings come from a NodeSpec
    is_maintenance: bool = False  # a playbook judges the waits itself, so none of a NodeSpec's becomes a failure
    units: frozenset[str] = frozenset()
    unselected: frozenset[str] = frozenset()  # the section's units that the option `only` leaves out
    writes_cdi_spec: bool = False  # one of `units` regenerates NVIDIA's CDI spec
    open_driver: bool | None = None  # the setting `open` of nvidia-driver, if that is one of `units`
    driver: Mapping[str, Any] = {}  # the unchecked settings of nvidia-driver, if the run's section has them
    postpones_shared: bool = False  # the unit stops at a step that `is_shared`, and is reconciled again later
    postponed: Mapping[str, Step] = {}  # by unit: the shared step at which it has stopped

    def missing(self, reference: str, predicted: bool = False) -> str:
        """Return the end of a message that names a missing secret and, outside check mode, how to supply it."""
        which, where = ("a secret", self.option) if self.option else (f"the secret {reference!r}", SECRETS_OPTION_HINT)
        return f"{which} in a real run." if predicted else f"{which}, which was not given. Set {where} and run again."

    def insert_secret(self, step: Step) -> Step:
        """Return the step with its secret in place of SLOT, if the run has that secret."""
        secret = self.secrets.get(step.secret)
        return step if secret is None else step._replace(text=step.text.replace(SLOT, secret.reveal()))

    def masked(self, text: str, others: tuple[str, ...] = ()) -> str:
        """Mask every secret in a text, and also the part after its last dot: a bootstrap token's secret half."""
        values = [secret.reveal() for secret in self.secrets.values()]
        return mask(text, (*values, *(value.rpartition(".")[2] for value in values), *others))
