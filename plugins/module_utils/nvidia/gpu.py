# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""GPU records, the selectors by which settings choose GPUs, and atom ids.

An atom is a device that an allocation can hold: a whole GPU (its UUID), a MIG device (`<gpu>/gi<g>/ci<c>`) or a slot
of a shared GPU (`<gpu>/s<k>`). A MIG device's own UUID is accepted too.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, NamedTuple

from ..engine.settings import Field
from ..errors import NotReady, Refused, StepFailed
from ..formats.coercion import to_int
from ..formats.gpu_selector import ALL, ANY_MODEL, PCI_ID, UUID, selector_advice, to_address, to_selector
from ..formats.pci_address import normalize_pci_address

if TYPE_CHECKING:
    from ..engine.plan import PlanBuilder

# nvidia-smi's placeholders for a missing value. A query prints them in brackets, and -q -x without.
NO_VALUE = frozenset(
    (
        "",
        "N/A",
        "Not Supported",
        "Unknown Error",
        "GPU is lost",
        "GPU requires reset",
        "Insufficient Permissions",
        "Resource not in correct state to perform requested operation",
        "Requested functionality has been deprecated",
    )
)
# These mean that the GPU lacks the feature. Any other text in brackets is a GPU or driver error.
NOT_SUPPORTED = frozenset(("[N/A]", "N/A", "[Not Supported]", "Not Supported"))
MODES = {"Enabled": True, "Disabled": False}  # MIG and ECC modes

SELECTOR_FORMATS = {
    "uuid": 'a GPU UUID such as "GPU-5f1c2a90-0000-4000-8000-000000000001"',
    "pci": 'a PCI address with its domain, such as "0000:17:00.0", or an NVIDIA PCI ID such as 10de:2330',
    "index": "an index of 0 or more",
    "model": 'a product name pattern such as "*H100*"',
}
BY_PCI_ID = "PCI ID"  # the kind of a selector whose key pci has an ID in place of an address

# Device classes.
GPU = "gpu"
MIG = "gpu.mig"

ATOM = re.compile(r"GPU-[^/\s]+(?:/gi\d+/ci\d+|/s\d+)?|MIG-\S+")
SLOT = re.compile(r"[^/]+/s\d+")

SELECT: tuple[Field, ...] = (
    Field("uuid", "uuid", (str,)),
    Field("pci", "pci", (str,), coerce=to_address),
    Field("index", "index", (int,)),
    Field("model", "model", (str,)),
)
SELECT_FIELD = Field("select", "select", (dict,), SELECT, spec={"required": True}, hint=selector_advice)


class Gpu(NamedTuple):
    """A GPU as nvidia-smi lists it. The index follows PCI order, and changes when a GPU is added or removed."""

    index: int  # type: ignore[assignment]  # nvidia-smi's name; tuple.index is not used
    uuid: str  # "GPU-5f1c2a90-..."
    pci: str  # as nvidia-smi prints it, "00000000:17:00.0"
    name: str  # the product's name, "NVIDIA H100 80GB HBM3"
    beside_lost_gpu: bool = False
    taken_before: int = 0  # the GPUs at lower addresses that the vfio unit has taken; a selector counts them
    lent_before: str = ""  # the address of a GPU before it that another program has moved to vfio-pci in this boot
    pci_id: str = ""  # "10de:2684"; see pci.with_pci_ids
    functions: tuple[tuple[str, str], ...] = ()  # the address and PCI ID of each other function, such as its audio

    @property
    def selector_index(self) -> int:
        """The index by which settings select this GPU. See gpu_index.py."""
        return self.index + self.taken_before

    @property
    def selector(self) -> str:
        """The argument of `nvidia-smi -i`. To find a UUID it opens every GPU, and fails if any of them is lost."""
        return self.pci if self.beside_lost_gpu else self.uuid


class Select(NamedTuple):
    """A GPU selector. `kind` is uuid, pci, index, model or BY_PCI_ID."""

    kind: str
    value: str | int

    def __str__(self) -> str:
        return ALL if self == EVERY_GPU else f"{self.kind} {self.value!r}"


EVERY_GPU = Select("model", ANY_MODEL)


class MigDevice(NamedTuple):
    """A MIG device (a compute instance) in `nvidia-smi -L`, which numbers them in order of GPU instance id."""

    profile: str  # "3g.20gb", "1c.7g.80gb"
    index: int  # type: ignore[assignment]  # see Gpu.index
    uuid: str  # "MIG-<uuid>", up to R460 "MIG-GPU-<uuid>/<gi>/<ci>"


class ListedGpu(NamedTuple):
    """A GPU in `nvidia-smi -L`, with its MIG devices."""

    index: int  # type: ignore[assignment]  # see Gpu.index
    name: str
    uuid: str
    devices: tuple[MigDevice, ...] = ()


class Card(NamedTuple):
    """A GPU with the UUIDs of its MIG devices, keyed by (GPU instance, compute instance).

    `error` is set if the GPU is present but does not respond. `mig` may be an Unknown, which raises when it is used.
    """

    uuid: str
    pci: str = ""
    mig: Mapping[tuple[int, int], str] = {}
    error: str = ""


def field_value(text: str) -> str | None:
    """Return a field's value, or None for a placeholder or any text in square brackets."""
    plain = text.strip()
    if plain.startswith("[") and plain.endswith("]"):
        return None
    return None if plain in NO_VALUE else plain


def matches(select: Select, gpu: Gpu) -> bool:
    """Return whether the selector matches the GPU. A model is a case-sensitive glob over the whole product name.

    Raises NotReady for an index that may have meant another GPU before one left the driver.
    """
    if select.kind == "index":
        if gpu.lent_before and int(select.value) >= gpu.selector_index:
            raise NotReady(
                f"Index {select.value} is ambiguous while another program has GPU {gpu.lent_before} on vfio-pci, "
                "because nvidia-smi has renumbered the other GPUs. Select them by PCI address or UUID."
            )
        return select.value == gpu.selector_index
    wanted = str(select.value)
    if select.kind == "uuid":
        return wanted.lower() == gpu.uuid.lower()
    if select.kind == "pci":
        return is_address(select, gpu.pci)
    if select.kind == BY_PCI_ID:
        return wanted == gpu.pci_id
    return fnmatchcase(gpu.name, wanted)


def first_match(selects: tuple[Select, ...], gpu: Gpu) -> int | None:
    """Return the position of the first selector that matches the GPU, or None."""
    return next((at for at, select in enumerate(selects) if matches(select, gpu)), None)


def names_function(select: Select, selects: Sequence[Select], gpus: Iterable[Gpu]) -> bool:
    """Return whether the selector names another function of a selected GPU, as a list from `lspci` does.

    It selects nothing by itself: GPUs of different models share such an ID.
    """
    return any(_is_function_of(select, gpu) and first_match(tuple(selects), gpu) is not None for gpu in gpus)


def _is_function_of(select: Select, gpu: Gpu) -> bool:
    if select.kind == "pci":
        return any(is_address(select, address) for address, _pci_id in gpu.functions)
    return select.kind == BY_PCI_ID and any(select.value == pci_id for _address, pci_id in gpu.functions)


def is_address(select: Select, address: str) -> bool:
    """Return whether the selector is this PCI address, in any spelling."""
    return select.kind == "pci" and normalize_pci_address(str(select.value)) == normalize_pci_address(address)


def is_unmatched(select: Select, selects: Sequence[Select], gpus: Collection[Gpu]) -> bool:
    """Return whether one of an option's selectors names neither a GPU nor a function of a selected one."""
    return not (any(matches(select, gpu) for gpu in gpus) or names_function(select, selects, gpus))


def report_unused_entries(
    builder: PlanBuilder,
    unit: str,
    selects: tuple[Select, ...],
    gpus: Sequence[Gpu],
    taken: Sequence[Gpu],
    values: Sequence[object],
) -> None:
    """Report the entries of `gpus` that no GPU uses. Each must match one of these GPUs, or one that vfio has taken.

    `values` has what each entry asks for, or None if any GPU on vfio-pci complies. The unit waits for a value that is
    lost. An entry for a model is skipped like a host whose GPUs are all taken, because other hosts may need it.
    """
    if not gpus:
        builder.warn(describe_all_taken(unit))
        return
    for number, select in enumerate(selects):
        used = [first_match(selects, gpu) or 0 for gpu in gpus if matches(select, gpu)]
        if number in used or names_function(select, selects, (*gpus, *taken)):
            continue
        is_for_model = select.kind in ("model", BY_PCI_ID)
        if used:
            earlier = selects[used[0]]
            if is_for_model and earlier not in (select, EVERY_GPU):
                continue
            cause = f"a GPU uses only the first entry that matches it, gpus[{used[0]}] ({earlier})"
            fix = "Put the narrower entry first, or merge the two."
            is_lost = any(values[other] != values[number] for other in used)
        else:
            cause = "the vfio unit has taken its GPUs for virtual machines"
            fix = "Remove the entry, or take those GPUs out of vfio."
            is_lost = values[number] is not None and not is_for_model
        message = f"{unit}: Ignored gpus[{number}] ({select}), because {cause}. {fix}"
        if is_lost:
            builder.wait_for_site(message)
        else:
            builder.warn(message)


def describe_all_taken(unit: str) -> str:
    """Return the warning of a unit that the vfio unit has left without a GPU."""
    return (
        f"{unit}: This unit has no effect, because the vfio unit takes every GPU for virtual machines. Remove {unit} "
        "from this host, or take a GPU out of vfio."
    )


def missing_value_error(unit: str, gpu: Gpu, what: str, text: str) -> StepFailed:
    """Return the error for a GPU that reports a placeholder where a value is required."""
    return StepFailed(
        f"{unit}: nvidia-smi reports {text} as the {what} of GPU {gpu.index} ({gpu.uuid}). Check the kernel log for "
        "NVRM and Xid errors, then reset or replace the GPU."
    )


def parse_selects(given: Sequence[Any], option: str) -> tuple[Select, ...]:
    """Parse a module's list of selectors, in any spelling. Raises Refused."""

    def parse(selector: Any, where: str) -> Select:
        if not isinstance(selector, Mapping):
            raise Refused(f"Invalid {where} {selector!r}. {selector_advice(selector)}")
        coerced = {"pci": to_address(selector.get("pci")), "index": to_int(selector.get("index"))}
        return check_select({**selector, **coerced}, where)

    return tuple(parse(to_selector(item), f"{option}[{at}]") for at, item in enumerate(given))


def check_select(given: Mapping[str, Any], where: str) -> Select:
    """Parse a mapping with exactly one of uuid, pci, index and model, or raise Refused.

    `where` locates it in messages: "mig-layout: gpus[0].select".
    """
    kinds = [field for field in SELECT if given.get(field.wire) is not None]
    unknown = sorted(set(given) - {field.wire for field in SELECT})
    if unknown or len(kinds) != 1:
        keys = ", ".join(unknown or [field.wire for field in kinds]) or "nothing"
        raise Refused(f"{where} needs exactly one of uuid, pci, index and model, but has {keys}.")
    kind = kinds[0].wire
    types = kinds[0].types
    wanted = given[kind]
    if type(wanted) not in types or not _is_valid_selector(kind, wanted):
        raise Refused(f"{where}.{kind} has the invalid value {wanted!r}. Use {SELECTOR_FORMATS[kind]}.")
    return from_wire(kind, wanted)


def from_wire(key: str, value: str | int) -> Select:
    """Return the selector for the key and the value of a valid mapping."""
    if key == "pci" and PCI_ID.fullmatch(str(value)):
        return Select(BY_PCI_ID, str(value).lower())
    return Select(key, value)


def _is_valid_selector(kind: str, wanted: Any) -> bool:
    if kind == "uuid":
        return UUID.fullmatch(wanted) is not None
    if kind == "pci":
        return bool(normalize_pci_address(wanted) or PCI_ID.fullmatch(wanted))
    return bool(wanted >= 0 if kind == "index" else wanted.strip())


def describe_unmatched(where: str, select: Select, gpus: Sequence[Gpu]) -> str:
    """Return the message for a selector that matches none of the GPUs, with the values that it could have named.

    Values are unique and in nvidia-smi's order. A GPU with an unknown model is listed by its address.
    """
    label, values = {
        "index": ("indexes", [str(gpu.selector_index) for gpu in gpus]),
        "uuid": ("UUIDs", [gpu.uuid for gpu in gpus]),
        "pci": ("PCI addresses", [gpu.pci for gpu in gpus]),
        BY_PCI_ID: ("PCI IDs", [gpu.pci_id or gpu.pci for gpu in gpus]),
        "model": ("models", [gpu.name or gpu.pci for gpu in gpus]),
    }[select.kind]
    candidates = f"This host's GPUs have the {label} {', '.join(dict.fromkeys(values))}."
    if not gpus:
        candidates = "This host has no NVIDIA GPU."
    if owner := next((gpu for gpu in gpus if _is_function_of(select, gpu)), None):
        missing = owner.pci_id if select.kind == BY_PCI_ID else owner.pci
        candidates = f"It belongs to another function of GPU {owner.pci}, such as its audio. Add {missing}."
    return f"{where} ({select}) matches no GPU. {candidates}"


def resolve_atoms(name: str, gpus: Iterable[Gpu]) -> list[str]:
    """Return the atoms that a name stands for if it has a selector in place of the UUID, as "0/gi1/ci0" has."""
    head, slash, part = name.partition("/")
    selector = to_selector(head)
    selects = parse_selects([selector], "device") if isinstance(selector, Mapping) else ()
    return [gpu.uuid + slash + part for select in selects for gpu in gpus if is_gpu(gpu.uuid) and matches(select, gpu)]


def is_atom(given: Any) -> bool:
    """Return whether the value is an atom id."""
    return isinstance(given, str) and ATOM.fullmatch(given) is not None


def is_gpu(given: Any) -> bool:
    """Return whether the value is the id of a whole GPU."""
    return is_atom(given) and str(given).startswith("GPU-") and "/" not in given


def is_slot(atom: str) -> bool:
    """Return whether the atom is a slot of a shared GPU."""
    return SLOT.fullmatch(atom) is not None


def mig_atom(gpu: str, gi: int, ci: int) -> str:
    """Return the atom id of a compute instance."""
    return f"{gpu}/gi{gi}/ci{ci}"


def parent_gpu(atom: str) -> str | None:
    """Return the UUID of an atom's GPU, or None for a MIG UUID. Up to R460, MIG UUIDs contain the GPU's."""
    plain = atom[len("MIG-") :] if atom.startswith("MIG-GPU-") else atom
    return None if plain.startswith("MIG-") else plain.partition("/")[0]
