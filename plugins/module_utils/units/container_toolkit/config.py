# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Edit the toolkit's own files: how containers may request GPUs, and where nvidia-cdi-refresh writes its spec.

Both files belong to the package. bcd sets single keys and preserves everything else.
"""

from __future__ import annotations

from typing import Any, NamedTuple

from ...engine.observations import File
from ...engine.plan import PlanBuilder
from ...errors import Refused
from ...formats import toml
from ...formats.toml import with_key
from ...system.container_runtime import edit

CONFIG = "/etc/nvidia-container-runtime/config.toml"
# With the defaults, an unprivileged container can take any GPU by naming it in a variable, even another tenant's.
CDI_ONLY = (
    "accept-nvidia-visible-devices-envvar-when-unprivileged",
    "accept-nvidia-visible-devices-as-volume-mounts",
)

REFRESH_SERVICE = "nvidia-cdi-refresh.service"
UNIT_FOLDERS = ("/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system")
ENVIRONMENT = "/etc/nvidia-container-toolkit/nvidia-cdi-refresh.env"
OUTPUT = "/etc/cdi/nvidia.json"
# With these variables the service writes the same spec as bcd, at boot and when the driver's files change.
REFRESH_VARIABLES = {
    "NVIDIA_CTK_CDI_OUTPUT_FILE_PATH": OUTPUT,
    "NVIDIA_CTK_CDI_GENERATE_OUTPUT_FORMAT": "json",
    "NVIDIA_CTK_CDI_GENERATE_DEVICE_NAME_STRATEGIES": "uuid",
}


class ConfigFile(NamedTuple):
    """A configuration file of the package, and its text with symbolic links followed."""

    file: File | None
    text: str


def parse_toolkit_config(text: str) -> dict[str, Any]:
    """Return the settings in the toolkit's config.toml; none if it is invalid, which plan_cdi_only reports."""
    try:
        return dict(toml.parse(text, CONFIG))
    except Refused:
        return {}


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
    return variables.get("NVIDIA_CTK_CDI_OUTPUT_FILE_PATH") or "/var/run/cdi/nvidia.yaml"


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


def plan_cdi_only(builder: PlanBuilder, config: ConfigFile) -> None:
    """Make CDI the only way to request a GPU. The runtime reads the file for each container, so nothing restarts."""
    current = toml.parse(config.text, CONFIG)
    missing = [key for key in CDI_ONLY if current.get(key) is not False]
    if missing:
        text = config.text
        for key in missing:
            text = with_key(text, key, False, CONFIG)
        edit(builder, CONFIG, text, config.file, f"Allow GPU requests only through CDI in {CONFIG}")


def plan_refresh_environment(builder: PlanBuilder, environment: ConfigFile) -> None:
    """Point nvidia-cdi-refresh at bcd's spec. Its default output would take precedence over that file."""
    text = _with_refresh_variables(environment.text)
    if text != environment.text:
        edit(
            builder,
            ENVIRONMENT,
            text,
            environment.file,
            f"Configure {REFRESH_SERVICE} to write {OUTPUT} in {ENVIRONMENT}",
        )


def _with_refresh_variables(text: str) -> str:
    """Return the environment file with each of bcd's variables exactly once. Other lines are preserved."""
    lines = []
    missing = dict(REFRESH_VARIABLES)
    for line in text.splitlines(keepends=True):
        key, value = _parse_assignment(line)
        if key not in REFRESH_VARIABLES:
            lines.append(line)
        elif key in missing:
            lines.append(line if value == REFRESH_VARIABLES[key] else f"{key}={REFRESH_VARIABLES[key]}\n")
            del missing[key]
    if missing and lines and not lines[-1].endswith("\n"):
        lines[-1] += "\n"
    return "".join(lines) + "".join(f"{key}={value}\n" for key, value in missing.items())
