# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Configure CRI-O for the nvidia runtime and CDI."""

from __future__ import annotations

from hashlib import sha256
from typing import NamedTuple

from ...engine.file_steps import HEADER, file_matches
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder, follow_up
from ...engine.step import fail, remove, write
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...errors import BcdError, Refused
from ...formats import toml
from ...formats.toml import render
from ...system.container_runtime import (
    NVIDIA,
    NVIDIA_RUNTIME_BINARY,
    installed,
    is_down_after_restart,
    is_missing_binary,
    refuse_link,
    restart,
    restart_follow_up,
    start_follow_up,
    with_cdi_spec_dir,
)
from ...system.containerd.merge import PLAIN_BINARIES, Table, strings, table_at
from ...system.containerd.validation import describe_differences
from ...system.kubernetes.kubelet import find_kubelet
from ...system.systemd.probe import probe_service
from ...system.systemd.steps import control
from .config import CONFIG, Repair, parse_toolkit_config

CRIO_CONFIG = "/etc/crio/crio.conf"
CRIO_DROP_IN_DIRECTORY = "/etc/crio/crio.conf.d"
CRIO_DROP_IN = f"{CRIO_DROP_IN_DIRECTORY}/99-zz-bcd-nvidia.conf"
CRIO_SERVICE = "crio"
CDI_KEY = "cdi_spec_dirs"
DEFAULT_KEY = "default_runtime"
ADD_RUNTIME = f"Add the path of CRI-O's own, such as /usr/libexec/crio/crun, to runtimes in {CONFIG}."
RUNTIME_TABLE = "nvidia-container-runtime"  # in the toolkit's config.toml
PACKAGED_RUNTIMES = ("/usr/libexec/crio/crun", "/usr/libexec/crio/runc")  # of CRI-O's own packages, outside PATH
MONITOR_KEYS = ("monitor_path", "monitor_cgroup", "monitor_exec_cgroup")


class CrioConfig(NamedTuple):
    """The (path, text) of CRI-O's other configuration files in reading order, and bcd's drop-in."""

    files: tuple[tuple[str, str], ...]
    drop_in: File | None
    has_low_level_runtime: bool = True  # nvidia-container-runtime finds the runc or crun that it wraps
    missing_binary: str = ""  # the program that the other files give the nvidia runtime, if it does not exist

    def has_key(self, key: str) -> bool:
        """Return whether bcd's drop-in sets this key."""
        return self.drop_in is not None and key in self.drop_in.text


def finds_low_level_runtime(host: Host) -> bool:
    """Return whether nvidia-container-runtime finds a runc or crun."""
    return any(host.exists(name) if name.startswith("/") else host.which(name) for name in _low_level_runtimes(host))


def low_level_repair(host: Host) -> Repair | None:
    """Return the setting that gives nvidia-container-runtime CRI-O's own runtime, if it finds no other."""
    packaged = next(filter(host.exists, PACKAGED_RUNTIMES), None)
    if packaged is None or finds_low_level_runtime(host):
        return None
    return Repair(RUNTIME_TABLE, "runtimes", [*_low_level_runtimes(host), packaged], "CRI-O's is not in PATH")


def _low_level_runtimes(host: Host) -> list[str]:
    table = table_at(parse_toolkit_config(host.read(CONFIG) or ""), RUNTIME_TABLE) or {}
    return list(strings(table.get("runtimes"))) or ["runc", "crun"]


def find_missing_binary(host: Host, observed: CrioConfig) -> str:
    """Return the program of the site's nvidia runtime if it is gone, or ""."""
    try:
        binary = _nvidia_binary(_effective_config(observed, ""))
    except Refused:  # `plan_crio` reports invalid TOML, without stopping the other runtimes
        return ""
    return binary if is_missing_binary(host, binary) else ""


def _nvidia_binary(config: Table) -> str:
    return str((table_at(config, "runtimes", NVIDIA) or {}).get("runtime_path", ""))


def is_failing(host: Host, *, is_named: bool) -> bool:
    """Return whether CRI-O has failed or is still trying to start, and is no leftover that the settings omit."""
    if probe_service(host, f"{CRIO_SERVICE}.service").active not in ("failed", "activating"):
        return False
    return is_named or not _uses_other_runtime(host)


def _uses_other_runtime(host: Host) -> bool:
    try:
        kubelet = find_kubelet(host)
    except BcdError:
        return False
    if kubelet is None:
        return bool({"containerd", "docker"}.intersection(installed(host)))
    # A kubelet exits without its runtime, and its socket may then be only the default.
    return CRIO_SERVICE not in kubelet.runtime_socket and host.exists(kubelet.runtime_socket)


def wait_for_crio(builder: PlanBuilder, history: History) -> None:
    """Wait for a failing CRI-O, unless bcd's own restart has left it so: `plan_crio` undoes that."""
    if not is_down_after_restart(CRIO_SERVICE, history):
        builder.wait_for_site(
            f"{UNIT}: CRI-O has not started, so no pod gets the {NVIDIA} runtime.\n"
            f"Check journalctl -u {CRIO_SERVICE}, fix the cause, and run systemctl restart {CRIO_SERVICE}.\n"
            "If CRI-O is not in use, list the other runtimes in runtimes.",
            in_spec="progressing",
        )


def plan_crio(
    builder: PlanBuilder, observed: CrioConfig, history: History, *, cdi: bool, default_runtime: bool
) -> None:
    """Plan the drop-in and the restart if the other files lack the runtime, the default or the spec directory.

    CRI-O always has CDI enabled.
    """
    text = render_drop_in(observed, cdi=cdi, default_runtime=default_runtime)
    rejected = follow_up("reject", sha256(repr((history.boot_id, observed.files, text)).encode()).hexdigest())
    if rejected in history.follow_ups or (observed.drop_in and is_down_after_restart(CRIO_SERVICE, history)):
        _plan_rollback(builder, observed, rejected, history)
        return
    if DEFAULT_KEY in text and not observed.has_low_level_runtime:
        raise Refused(
            f"{UNIT}: CRI-O's {NVIDIA} runtime finds neither runc nor crun, so no pod would start with defaultRuntime: "
            f"true. {ADD_RUNTIME}"
        )
    if NVIDIA_RUNTIME_BINARY in text and not observed.has_low_level_runtime:
        builder.wait_for_site(
            f"{UNIT}: CRI-O's {NVIDIA} runtime finds neither runc nor crun, so pods with that RuntimeClass cannot "
            f"start.\n{ADD_RUNTIME}"
        )
    keys = changed_keys(observed, text)
    schedules = (restart_follow_up(CRIO_SERVICE),) if keys else ()
    why = f" (changes {', '.join(keys)})" if keys else ""
    if text and not file_matches(observed.drop_in, text):
        refuse_link(CRIO_DROP_IN, observed.drop_in)
        builder.add(write(CRIO_DROP_IN, text, f"Write {CRIO_DROP_IN}{why}", schedules=schedules))
    elif not text and observed.drop_in is not None:
        builder.add(remove(CRIO_DROP_IN, f"Remove {CRIO_DROP_IN}{why}", schedules=schedules))
    restart(builder, CRIO_SERVICE, bool(keys), history)


def _plan_rollback(builder: PlanBuilder, observed: CrioConfig, rejected: str, history: History) -> None:
    """Start CRI-O without the drop-in. The follow-up `rejected` keeps later passes from trying the same files."""
    message = (
        f"{UNIT}: CRI-O did not start with {CRIO_DROP_IN}, so that file was removed. Check journalctl -u "
        f"{CRIO_SERVICE}. It is retried after a change to CRI-O's configuration, or a reboot."
    )
    with builder.group("crio rollback"):  # the failed restart has ended its own group
        if observed.drop_in is not None:
            step = remove(CRIO_DROP_IN, f"Remove {CRIO_DROP_IN} (CRI-O does not start)", schedules=(rejected,))
            builder.add(step._replace(warning=message))
        if is_down_after_restart(CRIO_SERVICE, history):
            unit = f"{CRIO_SERVICE}.service"
            follow_ups = (restart_follow_up(CRIO_SERVICE), start_follow_up(CRIO_SERVICE))
            builder.add(control("reset-failed", unit, f"Reset the start limit of {unit}"))
            builder.add(control("start", unit, completes=follow_ups))
    builder.add(fail("Configure CRI-O", message, retryable=False))


def render_drop_in(observed: CrioConfig, *, cdi: bool, default_runtime: bool) -> str:
    """Return the drop-in, or "" if none is needed. Raises Refused if a later file would override it."""
    missing = _missing_keys(_effective_config(observed, ""), cdi, default_runtime, observed.missing_binary)
    if not missing:
        return ""
    text = HEADER + render({"crio": {"runtime": missing}})
    if _missing_keys(_effective_config(observed, text), cdi, default_runtime, observed.missing_binary):
        raise Refused(
            f"{UNIT}: {observed.files[-1][0]} is read after {CRIO_DROP_IN} and overrides it. Remove the {NVIDIA} "
            f"runtime, {DEFAULT_KEY} and {CDI_KEY} from that file."
        )
    return text


def changed_keys(observed: CrioConfig, text: str) -> list[str]:
    """Name the keys of [crio.runtime] that change if this text replaces the drop-in."""
    after = _effective_config(observed, text)
    try:
        before = _effective_config(observed, observed.drop_in.text if observed.drop_in else "")
    except Refused:  # the drop-in is damaged, so CRI-O loads nothing
        before = {}
    return describe_differences(before, after)


def configured_default(observed: CrioConfig) -> str:
    """Return the default runtime in CRI-O's present files, or ""."""
    drop_in = observed.drop_in.text if observed.drop_in else ""
    return str(_effective_config(observed, drop_in).get(DEFAULT_KEY, ""))


def _missing_keys(config: Table, cdi: bool, default_runtime: bool, missing_binary: str) -> Table:
    missing: Table = {}
    if default_runtime and config.get(DEFAULT_KEY) != NVIDIA:
        missing[DEFAULT_KEY] = NVIDIA
    if cdi and CDI_KEY in config and (folders := with_cdi_spec_dir(config[CDI_KEY])):
        missing[CDI_KEY] = folders
    nvidia = table_at(config, "runtimes", NVIDIA) or {}
    binary = _nvidia_binary(config)
    if binary.rpartition("/")[2] in PLAIN_BINARIES or binary == missing_binary:
        runtime = {**_monitor_keys(config), **nvidia, "runtime_path": NVIDIA_RUNTIME_BINARY, "runtime_type": "oci"}
        missing["runtimes"] = {NVIDIA: runtime}
    return missing


def _monitor_keys(config: Table) -> Table:
    """Return the default runtime's settings for conmon.

    CRI-O's own packages keep conmon outside PATH, and CRI-O then does not start if a runtime lacks monitor_path.
    """
    for name in (str(config.get(DEFAULT_KEY)), "crun", "runc"):
        runtime = table_at(config, "runtimes", name)
        if runtime and runtime.get("runtime_type", "") in ("", "oci"):
            return {key: value for key, value in runtime.items() if key in MONITOR_KEYS and value}
    return {}


def _effective_config(observed: CrioConfig, drop_in: str) -> Table:
    """Return [crio.runtime] with this text as the drop-in. A later file replaces a key, or a whole runtime."""
    config: Table = {}
    runtimes: Table = {}
    for path, text in sorted((*observed.files, (CRIO_DROP_IN, drop_in))):
        table = table_at(toml.parse(text, path), "crio", "runtime") or {}
        config.update(table)
        runtimes.update(table_at(table, "runtimes") or {})
    return {**config, "runtimes": runtimes}
