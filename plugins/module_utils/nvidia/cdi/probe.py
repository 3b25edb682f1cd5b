# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Probe NVIDIA's CDI specs where runtimes find them, and the device nodes and libraries that they depend on.

Holds and Kubernetes drivers add and remove their own specs in the same directories, and other entries of /dev come
and go. These probes ignore them, so that they do not appear as drift.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from typing import Any, NamedTuple

from ...engine.host import Host
from ...errors import Refused, Unreadable
from ...formats.text import is_utf8
from ...formats.yaml_subset import parse_json_or_yaml
from ..device_nodes import parse_majors
from ..driver import driver_gpus
from .spec import VENDOR_KIND, DeviceNumbers, device_names, host_paths
from .validation import spec_errors

FOLDER = "/etc/cdi"
EXTENSIONS = (".json", ".yaml", ".yml")
HOLD_PREFIX = "bcd-"  # the specs of holds, which have a kind of their own
DRIVER_LIBRARY = re.compile(r"lib(?:\w+_nvidia|nvidia-[\w-]+|cuda|nvcuvid|nvoptix)\.so[0-9.]*")
REQUIRED_KEYS = ("cdiVersion", "kind")


class VendorSpec(NamedTuple):
    """A spec file of kind nvidia.com/gpu. If it is invalid, `spec` is None and `error` gives the reason."""

    path: str
    spec: Any
    error: str = ""


def vendor_specs(host: Host, prepare: Callable[[Any], Any] | None = None) -> tuple[VendorSpec, ...]:
    """Return NVIDIA's JSON and YAML specs from both directories. A later file overrides an earlier one.

    `prepare` transforms each parsed spec before it is validated.
    """
    candidates = (_vendor_spec(path, text, prepare) for path, text in vendor_texts(host))
    return tuple(spec for spec in candidates if spec is not None)


def _vendor_spec(path: str, text: str, prepare: Callable[[Any], Any] | None) -> VendorSpec | None:
    """Parse and validate a file that mentions NVIDIA's kind. Return None if it is of another kind."""
    try:
        spec = _parse_spec(path, text)
    except Refused as error:
        return VendorSpec(path, None, error.message.removesuffix("."))
    if not isinstance(spec, dict):
        return VendorSpec(path, None, "the spec is not a mapping")
    if spec.get("kind") != VENDOR_KIND:
        return None
    spec = prepare(spec) if prepare else spec
    errors = spec_errors(spec)
    return VendorSpec(path, None if errors else spec, "; ".join(errors[:3]))


def _parse_spec(path: str, text: str) -> Any:
    if path.endswith(".json") and not is_utf8(text):
        raise Refused(f"{path}: invalid UTF-8. Save the file as UTF-8.")
    try:
        return json.loads(text) if path.endswith(".json") else parse_json_or_yaml(text, path)
    except (ValueError, RecursionError) as error:
        raise Refused(f"{path}: {error}") from None


def broken_spec_files(host: Host, known: tuple[VendorSpec, ...]) -> tuple[tuple[str, str], ...]:
    """Return the path and error of each file that is not a CDI spec of any kind, except those in `known`."""
    skipped = {spec.path for spec in known}
    return tuple(
        (path, error)
        for path in _spec_paths(host)
        if path not in skipped and (error := _format_error(path, _read_spec(host, path)))
    )


def describe_duplicates(specs: tuple[VendorSpec, ...]) -> tuple[str, ...]:
    """Return a sentence for each set of files in one directory that define the same device."""
    paths: dict[tuple[str, str], list[str]] = {}
    for path, spec, _error in specs:
        if spec is not None and not path.endswith(".yml"):  # runtimes skip that extension
            for name in device_names(spec):
                paths.setdefault((path.rpartition("/")[0], name), []).append(path)
    sentences: dict[str, str] = {}
    for (folder, name), files in paths.items():
        if len(files) > 1:
            problem = f"Several specs in {folder} define {VENDOR_KIND}={name}, so runtimes cannot resolve it"
            sentences.setdefault(", ".join(files), problem)
    return tuple(f"{problem}: {files}." for files, problem in sentences.items())


def device_numbers(host: Host) -> DeviceNumbers:
    """Return the device numbers of the loaded driver."""
    return DeviceNumbers(
        parse_majors(majors(host)),
        {gpu.uuid: gpu.minor for gpu in driver_gpus(host) if gpu.uuid and gpu.minor is not None},
    )


def missing_paths(host: Host, spec: Any) -> tuple[str, ...]:
    """Return the paths that a valid spec names and the host lacks."""
    return tuple(path for path in host_paths(spec) if not host.exists(path))


def runtime_folder(host: Host) -> str:
    """Return the directory of transient specs. The path avoids symbolic links, because root never writes through
    one.
    """
    return "/run/cdi" if (host.link("/var/run") or "").rstrip("/").endswith("run") else "/var/run/cdi"


def vendor_texts(host: Host) -> list[tuple[str, str]]:
    """Return the path and text of each file that mentions NVIDIA's kind, in rising precedence."""
    candidates = ((path, _read_spec(host, path)) for path in _spec_paths(host))
    return [(path, text) for path, text in candidates if text is not None and VENDOR_KIND in text]


def device_nodes(host: Host) -> list[str]:
    """Return NVIDIA's device nodes, including those of MIG devices, sorted."""
    nodes = [f"/dev/{name}" for name in host.names("/dev") if name.startswith("nvidia")]
    return sorted({*nodes, *(f"{node}/{name}" for node in nodes if "-caps" in node for name in host.names(node))})


def majors(host: Host) -> str:
    """Return the lines of /proc/devices for NVIDIA's character devices."""
    characters = (host.read("/proc/devices") or "").partition("Block")[0]
    return "".join(line for line in characters.splitlines(keepends=True) if "nvidia" in line)


def driver_libraries(host: Host) -> list[str]:
    """Return the names of the driver's libraries in the linker's cache, where nvidia-ctk looks for them."""
    return sorted(set(DRIVER_LIBRARY.findall(host.read("/etc/ld.so.cache") or "")))


def link_targets(host: Host, links: list[str]) -> list[str | None]:
    """Return each link's literal target, or None if the path is missing or not a link."""
    return [host.link(link) for link in links]


def _spec_paths(host: Host) -> list[str]:
    """Return the spec files in both directories, except those of holds."""
    folders = (FOLDER, runtime_folder(host))
    names = [(folder, name) for folder in folders for name in host.names(folder)]
    return [
        f"{folder}/{name}" for folder, name in names if name.endswith(EXTENSIONS) and not name.startswith(HOLD_PREFIX)
    ]


def _read_spec(host: Host, path: str) -> str | None:
    """Return a file's text, or None for a directory.

    Docker creates a directory for a missing mount source, and runtimes skip it.
    """
    try:
        return host.read(path) or ""
    except Unreadable:
        if host.exists(f"{path}/."):
            return None
        raise


def _format_error(path: str, text: str | None) -> str:
    """Return why the text cannot be a spec, or "". YAML is only searched for the required keys."""
    if text is None:
        return "it is a directory"
    if not text.strip():
        return "it is empty"
    spec = None
    if path.endswith(".json"):
        try:
            spec = json.loads(text)
        except (ValueError, RecursionError) as error:
            return f"it is not valid JSON: {error}"
        if not isinstance(spec, dict):
            return "it is not a mapping"
    missing = [key for key in REQUIRED_KEYS if key not in (text if spec is None else spec)]
    return f"it has no {' and no '.join(missing)}" if missing else ""
