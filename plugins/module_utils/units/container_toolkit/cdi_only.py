# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Make CDI the only way to request a GPU, or allow NVIDIA_VISIBLE_DEVICES again.

The toolkit reads its file whenever a container starts. So nothing restarts, and nothing fails until that start.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from ...engine.host import Host
from ...engine.plan import History, PlanBuilder
from ...engine.step import Step, write
from ...engine.unit_names import CONTAINER_TOOLKIT as UNIT
from ...formats import toml
from ...formats.config_file import Tables
from ...formats.text import join_first
from ...formats.version import release_in
from ...installation import CONFIG as ROOT_CONFIG
from ...nvidia.cdi.spec import supports_cdi_version
from ...system import docker
from ...system.container_runtime import PROGRAMS, RUNTIMES, refuse_link
from ...system.systemd.model import ADMIN_UNIT_DIR, active_query
from .config import ACCEPT_MOUNTS, ACCEPT_VARIABLE, CDI_ONLY, CONFIG, ENVIRONMENT, OUTPUT, ConfigFile, is_cdi_only
from .settings import Settings

DEVICE_PLUGIN = f"{ADMIN_UNIT_DIR}/bcd-device-plugin.service"
CONSENT_TABLE = "containers"
CONSENT_KEY = "allow_non_cdi"
MAX_NAMED = 10
AFFECTED = "NVIDIA's device plugin and, before Docker 29.2, docker run --gpus and Compose's driver: nvidia"
USE_CDI = (
    "docker run --device nvidia.com/gpu=all, driver: cdi in Compose, or deviceListStrategy: cdi-cri for the plugin"
)

FOR_DEVICE_PLUGIN = "bcd's device plugin offers no device until only CDI is allowed."
FOR_HELPER = (
    f"The helper allows only CDI, unless root sets [{CONSENT_TABLE}] {CONSENT_KEY} = true in {ROOT_CONFIG} "
    "(role variable bcd_config_allow_non_cdi: true)."
)


class Requests(NamedTuple):
    """The toolkit's config.toml. The rest is read only if the other ways than CDI are to be closed."""

    config: ConfigFile
    users: tuple[str, ...] = ()  # of those ways
    daemons: tuple[str, ...] = ()  # the runtimes that must have CDI first


def root_list(settings: Settings, tables: Tables) -> dict[str, str]:
    """Return `cdiOnly: false` with its refusal, unless root has consented: it lets tenants take each other's GPUs."""
    if settings.cdi_only is not False:
        return {}
    if _has_consent(tables):
        return {"cdiOnly": ""}
    refusal = (
        f"{UNIT}: cdiOnly: false needs a run as root, a signed spec, or [{CONSENT_TABLE}] {CONSENT_KEY} = true in "
        f"{ROOT_CONFIG}. Set it there as root (role variable bcd_config_allow_non_cdi: true)."
    )
    return {"cdiOnly": refusal}


def for_helper(settings: Settings, tables: Tables) -> Settings:
    """Return the settings of an unsigned request to the helper, in which cdiOnly is true unless root has consented."""
    return settings if _has_consent(tables) else settings.requiring_cdi(FOR_HELPER)


def for_host(settings: Settings, host: Host) -> Settings:
    """Return the settings on a host, where cdiOnly is true for bcd's device plugin."""
    return settings.requiring_cdi(FOR_DEVICE_PLUGIN) if host.exists(DEVICE_PLUGIN) else settings


def ends_cdi_only(settings: Settings, config_text: str) -> bool:
    """Return whether only CDI is allowed once the unit has converged."""
    return is_cdi_only(config_text) if settings.cdi_only is None else settings.cdi_only


def _has_consent(tables: Tables) -> bool:
    return tables.get(CONSENT_TABLE, {}).get(CONSENT_KEY) is True


def plan_reopening(builder: PlanBuilder, settings: Settings, config: ConfigFile) -> None:
    """Accept the variable again if `cdiOnly` is false. With `cdi: false` alone, only name that setting."""
    if not is_cdi_only(config.text):
        return
    if settings.cdi_only is None:
        builder.warn(
            f"{UNIT}: {AFFECTED} give no GPU, because {CONFIG} accepts only CDI, and cdi: false does not change that. "
            "Set cdiOnly: false to allow them."
        )
        return
    step = _set_keys(config, (ACCEPT_VARIABLE,), True, f"Allow {AFFECTED} in {CONFIG}")
    builder.add(
        step._replace(warning=f"{UNIT}: Containers that started without their GPU get it when you restart them.")
    )


def plan_closing(builder: PlanBuilder, settings: Settings, observed: Requests, version: str, history: History) -> None:
    """Accept only CDI once nobody needs another way, and the running daemons can read a spec of this `version`.

    The builder must already have the steps of the spec and the runtimes.
    """
    current = toml.parse(observed.config.text, CONFIG)
    missing = [key for key in CDI_ONLY if current.get(key) is not False]
    if not missing:
        return
    step = _set_keys(observed.config, missing, False, f"Allow GPU requests only through CDI in {CONFIG}")
    if is_cdi_only(observed.config.text):  # the step only spells out a default
        builder.add(step)
        return
    if not settings.force_cdi_only:
        if observed.users:
            _wait_for_users(builder, observed.users, settings.cdi_only_cause)
            return
        if _is_cdi_unfinished(builder):
            builder.advise(f"{AFFECTED} stop giving GPUs once CDI is ready. To keep them, set cdiOnly: false.")
            return
        if problem := _daemon_problem(version, observed.daemons, history):
            builder.wait_for_site(
                f"{UNIT}: CDI cannot be the only way to request a GPU yet.\n{problem}, or set cdiOnly: false.\n"
                f"{settings.cdi_only_cause}".rstrip(),
            )
            return
    warning = f"{UNIT}: With only CDI allowed, {AFFECTED} give no GPU. Use {USE_CDI}. To keep them, set cdiOnly: false."
    if current.get(ACCEPT_MOUNTS) is True:
        warning += f" That does not set {ACCEPT_MOUNTS} back to true."
    builder.add(step._replace(disruption="service", warning=f"{warning} {settings.cdi_only_cause}".rstrip()))


def describe_users(users: tuple[str, ...]) -> str:
    """Name the first users, and count the rest."""
    return join_first(users, MAX_NAMED)


def _wait_for_users(builder: PlanBuilder, users: tuple[str, ...], cause: str) -> None:
    builder.add_result("non_cdi_users", list(users))
    builder.wait_for_site(
        f"{UNIT}: If only CDI were allowed, these would get no GPU at their next start: {describe_users(users)}.\n"
        f"Set cdiOnly: false to keep them working.\nOr remove them and use {USE_CDI}.\n{cause}".rstrip(),
        "Busy",
        in_spec="progressing",
    )


def _is_cdi_unfinished(builder: PlanBuilder) -> bool:
    """Return whether the spec or a runtime has a step or a wait. Check mode assumes that an unknown step succeeds."""
    planned = builder.plan()
    steps = (step for step in planned.steps if step.kind not in ("later", "record"))  # no round follows a record
    groups = {step.group for step in steps} | {wait.group for wait in planned.pending}
    return not groups.isdisjoint((ENVIRONMENT, OUTPUT, *RUNTIMES))


def _daemon_problem(version: str, daemons: Iterable[str], history: History) -> str:
    """Say why a running daemon finds no CDI device and how to fix it, or return ""."""
    for name in daemons:
        if history.ask(active_query(f"{name}.service")).rc != 0:
            continue
        release = release_in(history.ask((PROGRAMS[name], "--version")).out)
        if version and release and not supports_cdi_version(name, release, version):
            return f"{name} {'.'.join(map(str, release))} cannot read the spec. Upgrade it, leave it out of runtimes"
        if name == docker.SERVICE and docker.reads_cdi(history.ask(docker.CDI_QUERY)) is False:
            return f"The running Docker has not loaded CDI from {docker.CONFIG}. Restart it"
    return ""


def _set_keys(config: ConfigFile, keys: Iterable[str], value: bool, action: str) -> Step:
    refuse_link(CONFIG, config.file)
    text = config.text
    for key in keys:
        text = toml.with_key(text, key, value, CONFIG)
    return write(CONFIG, text, action, mode=config.file.mode if config.file else 0o644)
