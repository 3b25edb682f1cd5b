# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the CRI plugin's settings from a containerd configuration, and compute and merge bcd's changes to them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from copy import deepcopy
from typing import Any

from ..container_runtime import NVIDIA, NVIDIA_RUNTIME_BINARY, with_cdi_spec_dir
from .model import Parts

Table = dict[str, Any]

OLD_CRI = "io.containerd.grpc.v1.cri"  # in config version 2
NEW_CRI = "io.containerd.cri.v1.runtime"  # in version 3
RUNC = "io.containerd.runc.v2"
RUNC_TYPES = "io.containerd.runc."  # the prefix of the runtime types that have the SystemdCgroup option
PLAIN_BINARIES = ("", "runc", "crun")  # these add no GPU; any other may be the site's wrapper of NVIDIA's
BINARY_NAME = "BinaryName"
SYSTEMD_CGROUP = "SystemdCgroup"
POD_SETTINGS = ("base_runtime_spec", "cni_conf_dir", "container_annotations", "pod_annotations", "snapshotter")


def is_v2(dump: Mapping[str, Any]) -> bool:
    """Whether a dump comes from containerd 2.x, which merges files key by key."""
    version = dump.get("version", 2)
    return isinstance(version, int) and version >= 3


def cri_of(dump: Table) -> Table | None:
    """Return the CRI plugin's table in a dump as containerd understands it, or None if it has none.

    A dump repeats a runtime's options as they are written, such as kubespray's `systemdCgroup`. The result also has
    the value in effect under the documented name: containerd 1.x prefers that name, and 2.x the one that sorts last.
    """
    written = table_at(dump, "plugins", NEW_CRI if is_v2(dump) else OLD_CRI)
    if written is None:
        return None
    cri = deepcopy(written)
    if is_v2(dump):
        cri.setdefault("enable_cdi", True)  # from 2.4, CDI is always on and the key is gone
    for runtime in runtimes_of(cri):
        options = options_of(cri, runtime)
        for name in (BINARY_NAME, SYSTEMD_CGROUP):
            keys = spellings(options, name)
            if keys and (is_v2(dump) or name not in keys):
                options[name] = options[keys[-1]]
    return cri


def spellings(options: Table, name: str) -> list[str]:
    """Return the sorted keys that containerd takes for this runtime option."""
    return sorted(key for key in options if key.lower() == name.lower())


def options_of(cri: Table, runtime: str) -> Table:
    """Return a runtime's options, which are empty if there is no such runtime."""
    return table_at(runtimes_of(cri), runtime, "options") or {}


def nvidia_options_in(file: Table) -> Table:
    """Return the options that one configuration file gives the nvidia runtime."""
    return options_of(table_at(file, "plugins", NEW_CRI) or table_at(file, "plugins", OLD_CRI) or {}, NVIDIA)


def runtimes_of(cri: Table) -> Table:
    """Return the CRI plugin's runtimes by name."""
    return table_at(cri, "containerd", "runtimes") or {}


def supports_cdi(cri: Table) -> bool:
    return "enable_cdi" in cri


def with_cdi_spec_dirs(cri: Table, kube: bool) -> list[str] | None:
    """Return cdi_spec_dirs with the required directories added, or None if none is missing.

    Kubernetes also needs /var/run/cdi, where device plugins and drivers write their specifications.
    """
    configured = cri.get("cdi_spec_dirs")
    extended = with_cdi_spec_dir(configured)
    folders = strings(configured) if extended is None else extended
    if kube and not {"/var/run/cdi", "/run/cdi"} & {*folders}:
        return [*folders, "/var/run/cdi"]
    return extended


def default_runtime(cri: Table) -> str:
    """Return the name of the runtime for pods without a RuntimeClass."""
    return str((table_at(cri, "containerd") or {}).get("default_runtime_name") or "runc")


def uses_systemd_cgroup(cri: Table, runtime: str = "") -> bool:
    """Whether this runtime, or else the default one, uses the systemd cgroup driver."""
    return bool(options_of(cri, runtime or default_runtime(cri)).get(SYSTEMD_CGROUP))


def runtimes_without_systemd_cgroup(cri: Table) -> list[str]:
    """Return the runc-type runtimes, including nvidia, that do not use the systemd cgroup driver."""
    return [
        name
        for name, runtime in runtimes_of(cri).items()
        if isinstance(runtime, dict)
        and str(runtime.get("runtime_type", "")).startswith(RUNC_TYPES)
        and (table_at(runtime, "options") or {}).get("SystemdCgroup") is not True
    ]


def cri_changes(cri: Table, parts: Parts, missing_binaries: Collection[str] = (), had_systemd: bool = False) -> Table:
    """Return the CRI plugin keys that the parts need on top of its effective table. It is empty if they need none.

    `had_systemd` means that bcd's drop-in already gives the nvidia runtime the systemd cgroup driver.
    """
    managed: Table = {}
    if (parts.cdi or parts.kube) and supports_cdi(cri):
        if cri["enable_cdi"] is not True:
            managed["enable_cdi"] = True
        folders = with_cdi_spec_dirs(cri, parts.kube)
        if folders:
            managed["cdi_spec_dirs"] = folders
    if parts.kube:
        for name in runtimes_without_systemd_cgroup(cri):
            _set_option(managed, cri, name, SYSTEMD_CGROUP, True)
    if not parts.toolkit:
        return managed
    systemd = uses_systemd_cgroup(cri)
    if NVIDIA not in runtimes_of(cri):
        if default_runtime(cri) == NVIDIA:
            systemd = uses_systemd_cgroup(cri, "runc")
        options = {BINARY_NAME: NVIDIA_RUNTIME_BINARY, SYSTEMD_CGROUP: parts.kube or systemd}
        runtime = {"privileged_without_host_devices": False, "runtime_type": RUNC, "options": options}
        deep_update(managed, {"containerd": {"runtimes": {NVIDIA: runtime}}})
    elif _runtime_type(cri, NVIDIA).startswith(RUNC_TYPES):
        _complete_nvidia_runtime(managed, cri, missing_binaries, had_systemd)
    if parts.default_runtime and default_runtime(cri) != NVIDIA:
        _make_nvidia_default(managed, cri, kube=parts.kube)
    return managed


def _make_nvidia_default(managed: Table, cri: Table, *, kube: bool) -> None:
    """Add the default runtime to `managed`, with the settings that every pod has had from the earlier one."""
    deep_update(managed, {"containerd": {"default_runtime_name": NVIDIA}})
    earlier = runtimes_of(cri).get(default_runtime(cri), {})
    if not str(earlier.get("runtime_type")).startswith(RUNC_TYPES):
        return
    own = runtimes_of(cri).get(NVIDIA, {})
    inherited = {key: earlier[key] for key in POD_SETTINGS if earlier.get(key) and not own.get(key)}
    if inherited:
        deep_update(managed, {"containerd": {"runtimes": {NVIDIA: inherited}}})
    systemd = kube or uses_systemd_cgroup(cri)
    if own and uses_systemd_cgroup(cri, NVIDIA) != systemd:  # no pod starts with another driver than the kubelet's
        _set_option(managed, cri, NVIDIA, SYSTEMD_CGROUP, systemd)


def _complete_nvidia_runtime(managed: Table, cri: Table, missing_binaries: Collection[str], had_systemd: bool) -> None:
    """Add to `managed` only the keys without which the site's own nvidia runtime cannot work."""
    options = options_of(cri, NVIDIA)
    binary = options.get(BINARY_NAME)
    if str(binary or "").rpartition("/")[2] in PLAIN_BINARIES or binary in missing_binaries:
        _set_option(managed, cri, NVIDIA, BINARY_NAME, NVIDIA_RUNTIME_BINARY)
    elif not runtimes_of(cri)[NVIDIA].get("runtime_type"):
        _set_option(managed, cri, NVIDIA, BINARY_NAME, binary)
    if options.get(SYSTEMD_CGROUP):
        return
    follows_default = SYSTEMD_CGROUP not in options and uses_systemd_cgroup(cri)
    pods_depend_on_it = had_systemd and uses_systemd_cgroup(cri, "runc")
    if follows_default or pods_depend_on_it:
        _set_option(managed, cri, NVIDIA, SYSTEMD_CGROUP, True)


def _set_option(managed: Table, cri: Table, runtime: str, name: str, value: Any) -> None:
    """Add a runtime's type and one option to `managed`, in each spelling that the site uses."""
    options = dict.fromkeys((name, *spellings(options_of(cri, runtime), name)), value)
    table = {"runtime_type": _runtime_type(cri, runtime), "options": options}
    deep_update(managed, {"containerd": {"runtimes": {runtime: table}}})


def _runtime_type(cri: Table, runtime: str) -> str:
    return str(runtimes_of(cri)[runtime].get("runtime_type") or RUNC)


def full_cri_table(table: Mapping[str, Any], managed: Mapping[str, Any], effective: Table) -> Table:
    """Return the whole CRI table for a containerd 1.x drop-in: `table`, as it is without bcd, plus bcd's keys.

    The default runtimes exist only while no file defines a runtime, so they are copied from the `effective` table.
    """

    result = deepcopy(dict(table))
    deep_update(result, managed)
    written = runtimes_of(result)
    for name, runtime in runtimes_of(effective).items():
        if written and name not in runtimes_of(dict(table)):
            carried = deepcopy(runtime)
            deep_update(carried, runtimes_of(dict(managed)).get(name, {}))
            written[name] = carried
    return result


def deep_update(table: Table, over: Mapping[str, Any]) -> None:
    """Merge the keys of `over` into the table, recursively."""
    for key, value in over.items():
        if isinstance(value, dict):
            under = table.get(key)
            if not isinstance(under, dict):
                under = table[key] = {}
            deep_update(under, value)
        else:
            table[key] = value


def strings(value: Any) -> list[str]:
    """Return the strings in a list, or an empty list for any other value."""
    return [word for word in value if isinstance(word, str)] if isinstance(value, list) else []


def table_at(table: Table, *path: str) -> Table | None:
    """Return the nested table at a path, or None."""
    value: Any = table
    for word in path:
        value = value.get(word) if isinstance(value, dict) else None
    return value if isinstance(value, dict) else None
