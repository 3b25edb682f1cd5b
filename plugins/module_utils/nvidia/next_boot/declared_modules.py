# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Find the modules that bcd's units load at boot, and that the running kernel has but the next one lacks."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress
from typing import NamedTuple

from ...engine.host import Host
from ...engine.unit_names import FABRIC_MANAGER, K8S_JOIN, KERNEL_MODULES, VFIO
from ...errors import StepFailed
from ...system.kernel.modules import has_module, kernel_name, running_release
from ..vfio import read_record

# The first unit that loads a module is named. Removing it from kernel-modules helps only if no other needs it.
LOAD_FILES = {
    K8S_JOIN: "/etc/modules-load.d/90-bcd-k8s.conf",
    FABRIC_MANAGER: "/etc/modules-load.d/bcd-fabric-manager.conf",
    KERNEL_MODULES: "/etc/modules-load.d/bcd.conf",
}


class DeclaredModule(NamedTuple):
    """A `name` that a unit loads. It may be an alias, and `module` is what it loads in the running kernel."""

    unit: str
    name: str
    module: str


def find_missing(host: Host, release: str, ignored: Collection[str]) -> list[DeclaredModule]:
    """Return the declared modules that a boot into this kernel would lose, except the `ignored` ones."""
    declared: dict[str, str] = {}
    for unit, name in _read_declarations(host):
        declared.setdefault(name.replace("-", "_"), unit)
    if not declared or not host.exists(f"/lib/modules/{release}/modules.dep"):  # without an index, nothing is known
        return []
    missing = []
    for name, unit in declared.items():
        if kernel_name(name) in ignored or _resolve(host, release, name) != []:
            continue
        modules = _resolve(host, running_release(host), name)
        if modules and kernel_name(modules[0]) not in ignored:
            missing.append(DeclaredModule(unit, name, modules[0]))
    return missing


def _read_declarations(host: Host) -> Iterator[tuple[str, str]]:
    """Yield each unit with a module that it loads at boot."""
    with suppress(StepFailed):  # the unit reports a damaged record, which must not hide the boot's other problems
        for taken in read_record(host).values():
            yield from ((VFIO, driver) for driver in taken.drivers.values())
    for unit, path in LOAD_FILES.items():
        lines = map(str.strip, (host.read(path) or "").splitlines())
        yield from ((unit, line) for line in lines if line and not line.startswith(("#", ";")))


def _resolve(host: Host, release: str, name: str) -> list[str] | None:
    """Return the modules of a kernel that a name or alias stands for, or None if modprobe does not tell."""
    if has_module(host, release, name):
        return [name]
    answer = host.ask(("modprobe", "--dry-run", "--resolve-alias", "--set-version", release, "--", name))
    if answer.rc != 0:
        return [] if f"Module {name} not found" in answer.err else None
    return [module for module in answer.out.split() if has_module(host, release, module)]  # modprobe.d may name any
