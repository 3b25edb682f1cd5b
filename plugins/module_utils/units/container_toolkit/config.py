# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The toolkit's own files: how containers may request GPUs, and where nvidia-cdi-refresh writes its spec.

Both files belong to the package. bcd sets single keys and preserves everything else.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from ...engine.observations import File
from ...engine.plan import PlanBuilder
from ...errors import Refused
from ...formats import toml
from ...system.container_runtime import edit

CONFIG = "/etc/nvidia-container-runtime/config.toml"
# With the defaults, an unprivileged container can take any GPU by naming it in a variable, even another tenant's.
ACCEPT_VARIABLE = "accept-nvidia-visible-devices-envvar-when-unprivileged"
ACCEPT_MOUNTS = "accept-nvidia-visible-devices-as-volume-mounts"
CDI_ONLY = (ACCEPT_VARIABLE, ACCEPT_MOUNTS)

REFRESH_SERVICE = "nvidia-cdi-refresh.service"
UNIT_FOLDERS = ("/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")
ENVIRONMENT = "/etc/nvidia-container-toolkit/nvidia-cdi-refresh.env"
OUTPUT = "/etc/cdi/nvidia.json"  # unless the site has a spec there: see spec_path.py
OUTPUT_PATH = "NVIDIA_CTK_CDI_OUTPUT_FILE_PATH"
NAME_STRATEGIES = "NVIDIA_CTK_CDI_GENERATE_DEVICE_NAME_STRATEGIES"
FEATURE_FLAGS = "NVIDIA_CTK_CDI_GENERATE_FEATURE_FLAGS"
# With these variables the service writes the same spec as bcd, at boot and when the driver's files change.
REFRESH_VARIABLES = {
    OUTPUT_PATH: OUTPUT,
    "NVIDIA_CTK_CDI_GENERATE_OUTPUT_FORMAT": "json",
    NAME_STRATEGIES: "index,uuid",
}


class ConfigFile(NamedTuple):
    """A configuration file of the package, and its text with symbolic links followed."""

    file: File | None
    text: str


class Repair(NamedTuple):
    """A key of config.toml without which containers do not start on this host."""

    table: str
    key: str
    value: Any
    cause: str


def parse_toolkit_config(text: str) -> dict[str, Any]:
    """Return the settings in the toolkit's config.toml; none if it is invalid, which plan_closing reports."""
    try:
        return dict(toml.parse(text, CONFIG))
    except Refused:
        return {}


def is_cdi_only(text: str) -> bool:
    """Return whether this config.toml leaves an unprivileged container no way to request a GPU but CDI."""
    config = parse_toolkit_config(text)
    return config.get(ACCEPT_VARIABLE) is False and config.get(ACCEPT_MOUNTS, False) is False


def skips_cgroups(text: str) -> bool:
    """Return whether this config.toml keeps NVIDIA's hook from allowing the GPUs in a container's cgroup."""
    table = parse_toolkit_config(text).get("nvidia-container-cli")
    return isinstance(table, dict) and table.get("no-cgroups") is True


def plan_repairs(builder: PlanBuilder, config: ConfigFile, repairs: Iterable[Repair]) -> ConfigFile:
    """Plan to set these keys in config.toml, and return the file with them. Nothing has to restart."""
    for repair in repairs:
        text = toml.with_table_key(config.text, repair.table, repair.key, repair.value, CONFIG)
        action = f"Set {repair.key} = {toml.value_text(repair.value)} in {CONFIG} ({repair.cause})"
        edit(builder, CONFIG, text, config.file, action)
        config = config._replace(text=text)
    return config


def list_variable(text: str, name: str) -> list[str]:
    """Return the comma-separated values of a variable in the environment file."""
    value = dict(map(_parse_assignment, text.splitlines())).get(name, "")
    return [item.strip() for item in value.split(",") if item.strip()]


def ctk_variables(text: str) -> tuple[str, ...]:
    """Return the administrator's NAME=value lines for nvidia-ctk in the environment file. bcd's calls use them too."""
    variables = dict(_parse_assignment(line) for line in text.splitlines())
    return tuple(
        f"{key}={value}"
        for key, value in sorted(variables.items())
        if key.startswith("NVIDIA_CTK_") and key not in REFRESH_VARIABLES and value.isprintable()
    )


def refresh_output(text: str) -> str:
    """Return the path that nvidia-cdi-refresh writes with this environment file."""
    variables = dict(map(_parse_assignment, text.splitlines()))
    return variables.get(OUTPUT_PATH) or "/var/run/cdi/nvidia.yaml"


def _parse_assignment(line: str) -> tuple[str, str]:
    """Return the name and unquoted value of a line as systemd reads it, or ("", "") for any other line."""
    bare = line.strip()
    if not bare or bare[0] in "#;" or "=" not in bare:
        return "", ""
    key, _equals, value = bare.partition("=")
    value = value.strip()
    if len(value) >= 2 and value[0] == value[-1] and value[0] in "\"'":
        value = value[1:-1]
    return key.strip(), value


def plan_refresh_environment(
    builder: PlanBuilder, environment: ConfigFile, path: str, strategies: tuple[str, ...]
) -> None:
    """Point nvidia-cdi-refresh at bcd's spec. Its default output would take precedence over that file."""
    text = with_variables(
        environment.text, {**REFRESH_VARIABLES, OUTPUT_PATH: path, NAME_STRATEGIES: ",".join(strategies)}
    )
    if text != environment.text:
        edit(
            builder,
            ENVIRONMENT,
            text,
            environment.file,
            f"Configure {REFRESH_SERVICE} to write {path} in {ENVIRONMENT}",
        )


def with_variables(text: str, variables: Mapping[str, str]) -> str:
    """Return the environment file with each of the variables exactly once. Other lines are preserved."""
    lines = []
    missing = dict(variables)
    for line in text.splitlines(keepends=True):
        key, value = _parse_assignment(line)
        if key not in variables:
            lines.append(line)
        elif key in missing:
            lines.append(line if value == variables[key] else f"{key}={variables[key]}\n")
            del missing[key]
    if missing and lines and not lines[-1].endswith("\n"):
        lines[-1] += "\n"
    return "".join(lines) + "".join(f"{key}={value}\n" for key, value in missing.items())
