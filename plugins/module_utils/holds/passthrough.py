# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Track the GPUs that are passed through to virtual machines by VFIO, so that no hold gets them.

A GPU that the section no longer assigns stays with its machine until that machine restarts. nvidia-smi cannot show
the UUID of a GPU on vfio-pci, so a state file records the GPUs that each running machine was given.
"""

from __future__ import annotations

from collections.abc import Mapping

from ..engine.host import Host
from ..engine.plan import PlanBuilder
from ..engine.step import remove
from ..engine.unit_names import VFIO
from ..formats.pci_address import normalize_pci_address
from ..nvidia.pci import gpus
from ..tenants.guests import ON_VFIO, PASSTHROUGH_FILE, RECORD, PassedGpu
from ..tenants.qemu import Domain
from .assignment import Section
from .planned import first_planned
from .state import State

GROUP = "VFIO passthrough"  # the space keeps it distinct from allocation ids


def passthrough_owners(section: Section, observed: State) -> Mapping[str, str]:
    """Return the instance that has each passed-through GPU, by UUID. A running machine overrides the section."""
    taken = () if first_planned(observed, VFIO) else observed.taken  # the unit may return them
    by_gpu = dict(section.passthrough)
    cards = {normalize_pci_address(card.pci): card.uuid for card in observed.cards if card.pci}
    by_gpu.update(
        {
            cards[normalize_pci_address(address)]: ON_VFIO
            for address in (*observed.vfio, *(gpu.pci for gpu in taken))
            if normalize_pci_address(address) in cards
        }
    )
    by_gpu.update({gpu.uuid: ON_VFIO for gpu in taken if gpu.uuid and gpu.uuid not in by_gpu})
    by_gpu.update({passed.gpu: passed.instance for passed in desired_record(section, observed) if passed.started})
    for domain in observed.domains:
        name = _instance_name(domain, section)
        by_gpu.update(
            {cards[normalize_pci_address(at)]: name for at in domain.pci if normalize_pci_address(at) in cards}
        )
    return by_gpu


def plan_record(builder: PlanBuilder, section: Section, observed: State) -> None:
    """Plan to update the state file, in its own step group, if it is out of date."""
    with builder.group(GROUP):
        wanted = desired_record(section, observed)
        if wanted == tuple(sorted(observed.passed)):
            return
        if wanted:
            action = "Record the GPUs passed through to virtual machines: " + ", ".join(passed.gpu for passed in wanted)
            builder.add(PASSTHROUGH_FILE.write_step(wanted, action))
        else:
            builder.add(
                remove(RECORD, "Clear the list of passed-through GPUs (their virtual machines restarted without them)")
            )


def desired_record(section: Section, observed: State) -> tuple[PassedGpu, ...]:
    """Return the entries that the state file should have, sorted by GPU.

    A GPU stays with the run of the machine that it was recorded for. A GPU recorded before the machine started
    belongs to the next run.
    """
    running = {name.lower(): domain.started for domain in observed.domains for name in domain.names}
    by_gpu = {gpu: PassedGpu(gpu, name, running.get(name.lower(), 0)) for gpu, name in section.passthrough.items()}
    for passed in observed.passed:
        started = running.get(passed.instance.lower(), 0)
        if started and passed.started in (0, started):
            by_gpu[passed.gpu] = passed._replace(started=started)
    return tuple(by_gpu[gpu] for gpu in sorted(by_gpu))


def _instance_name(domain: Domain, section: Section) -> str:
    """Return the section's name for a machine, or else the machine's own name."""
    known = {instance.lower(): instance for instance in section.passthrough.values()}
    known.update({instance.id.lower(): instance.id for instance in section.instances})
    return next((known[name.lower()] for name in domain.names if name.lower() in known), domain.names[0])


def gpus_on_vfio(host: Host) -> frozenset[str]:
    """Return the addresses of NVIDIA GPUs bound to vfio-pci or a variant such as nvgrace-gpu-vfio-pci."""
    return frozenset(gpu.address for gpu in gpus(host) if gpu.is_on_vfio)
