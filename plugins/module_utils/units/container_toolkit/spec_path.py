# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Choose the file of NVIDIA's CDI spec, and follow a site that writes its own.

Runtimes drop a device that two files in one directory define, and anything may run `nvidia-ctk cdi generate`: a
service, cron, a package's hook or an administrator. So bcd uses the site's file if there is one, and all writers
replace the same file. A path unit makes the same choice when such a file appears between two passes.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from ...engine.file_steps import HEADER, ensure_absent, ensure_file
from ...engine.host import Host
from ...engine.observations import File
from ...engine.plan import History, PlanBuilder, follow_up
from ...engine.step import remove
from ...installation import HOLDS_SERVICE
from ...nvidia.boot_service import BEFORE, WANTED_BY, early_services, not_before
from ...nvidia.cdi.boot_order import GENERATOR, USERS, VENDOR_SERVICE, generator_path
from ...nvidia.cdi.probe import FOLDER, HOLD_PREFIX, vendor_texts
from ...nvidia.cdi.spec import VENDOR_KIND
from ...system.systemd.model import ADMIN_UNIT_DIR, SYSTEMD_RUN_DIR, UnitFile
from ...system.systemd.probe import probe_unit_file
from ...system.systemd.steps import control, enable_managed
from .cdi_version import NO_GROUPS
from .config import ENVIRONMENT, NAME_STRATEGIES, OUTPUT
from .device_links import LINK_SCRIPT

YAML_SPEC = f"{FOLDER}/nvidia.yaml"  # the path in NVIDIA's and Podman's guides
# These patterns mean the same to Python and to grep -E, and match both JSON and YAML.
SPEC_PATH = rf"{FOLDER}/[A-Za-z0-9][A-Za-z0-9._-]*\.(json|yaml)"
KIND = r'kind"?: *"?nvidia\.com/gpu("|$)'
NAME = 'name"?: *"?'
ALL_GPUS = f'{NAME}all("|$)'

WATCH = "bcd-cdi-watch.path"
WATCH_SERVICE = "bcd-cdi-watch.service"
START_WATCH = follow_up("start", WATCH)
SCRIPT = "/etc/nvidia-container-toolkit/bcd-cdi-watch.sh"
SCRIPT_TEXT = rf"""{HEADER}# Runtimes drop a device that two CDI specs define, so {OUTPUT} gives way to the site's spec.
LC_ALL=C
default={OUTPUT}
service={ADMIN_UNIT_DIR}/{VENDOR_SERVICE}
environment={ENVIRONMENT}

spec=$default
for file in {FOLDER}/*; do
    case $file in "$default" | {FOLDER}/{HOLD_PREFIX}*) continue ;; esac
    echo "$file" | grep -qxE '{SPEC_PATH}' || continue
    grep -qsE '{KIND}' "$file" || continue
    [ "$file" = {YAML_SPEC} ] || grep -qE '{ALL_GPUS}' "$file" || continue
    if [ ! -L "$file" ]; then
        spec=$file
        break
    fi
    [ "$file" = {YAML_SPEC} ] && [ -e "$default" ] && rm -v "$file"
done
[ -e "$spec" ] || exit 0

if [ "$spec" != "$default" ]; then
    [ "$default" -nt "$spec" ] && mv -v "$default" "$spec"
    rm -fv "$default" {FOLDER}/nvidia.coherent.json {FOLDER}/nvidia.noncoherent.json
fi
for file in "$service" "$environment"; do
    if grep -sE '^[^#]*={SPEC_PATH}$' "$file" | grep -qvF "=$spec"; then
        sed -i -E "s,^([^#]*=){SPEC_PATH}\$,\1$spec," "$file"
    fi
done
[ "$1" = complete ] && grep -qs 'cdi generate' "$service" || exit 0

# A spec in /run/cdi takes precedence, even if it was written before the boot had created these nodes.
for file in /run/cdi/*.yaml /run/cdi/*.json; do
    [ "$spec" -nt "$file" ] && grep -qsE '{KIND}' "$file" && grep -qE '{ALL_GPUS}' "$file" || continue
    for node in /dev/nvidia-uvm /dev/nvidia-caps/; do
        grep -q $node "$spec" && ! grep -qs $node "$file" && rm -fv "$file"
    done
done

# The site's options may omit names that containers and holds use, or give a spec that a runtime cannot read.
is_usable() {{
    grep -qE '{NAME}(GPU|MIG)-' "$spec" || return 1
    grep -qE '{NAME}[0-9]' "$spec" || return 1
    [ ! -e /dev/nvidia-uvm ] || grep -q /dev/nvidia-uvm "$spec" || return 1
    ! grep -qs '^[^#]*{NO_GROUPS}' "$environment" || ! grep -q additionalGids "$spec"
}}
if ! is_usable; then
    set -- --device-name-strategy=index --device-name-strategy=uuid
    grep -qE '{NAME}(gpu|mig)[0-9]|=type-index' "$spec" "$service" && set -- --device-name-strategy=type-index "$@"
    nvidia-ctk cdi generate --format=json "$@" --output="$spec"
fi
"""
SERVICE_TEXT = f"""{HEADER}[Unit]
Description=Keep one CDI spec of the NVIDIA GPUs
After={VENDOR_SERVICE}
Before={" ".join(dict.fromkeys((*BEFORE, *USERS, HOLDS_SERVICE)))}
StartLimitIntervalSec=0

[Service]
Type=oneshot
TimeoutStartSec=1min
TimeoutStopSec=5
EnvironmentFile=-{ENVIRONMENT}
UnsetEnvironment={NAME_STRATEGIES}
ExecStart=-/bin/sh {SCRIPT} complete
ExecStart=-/bin/sh -c '{LINK_SCRIPT}'
# systemd does not watch the directory while this service runs.
ExecStart=-systemd-run --quiet --collect --on-active=1 --timer-property=AccuracySec=100ms /bin/sh {SCRIPT}
"""
WATCH_TEXT = f"""{HEADER}[Unit]
Description=Watch for a second CDI spec of the NVIDIA GPUs
Wants={WATCH_SERVICE}

[Path]
PathChanged={FOLDER}

[Install]
WantedBy={WANTED_BY}
"""
GENERATOR_TEXT = GENERATOR.format(header=HEADER, service=WATCH_SERVICE, pattern=f"{VENDOR_KIND}=")
FILES = {  # the text and the mode
    SCRIPT: (SCRIPT_TEXT, 0o644),
    f"{ADMIN_UNIT_DIR}/{WATCH_SERVICE}": (SERVICE_TEXT, 0o644),
    generator_path(WATCH_SERVICE): (GENERATOR_TEXT, 0o755),
}


class Watch(NamedTuple):
    """The path unit, and its FILES in their order."""

    unit: UnitFile = UnitFile(WATCH, WANTED_BY)
    files: tuple[File | None, ...] = ()
    has_systemd: bool = False
    has_default_spec: bool = False
    early: frozenset[str] = frozenset()  # see early_services


def find_spec_path(host: Host) -> str:
    """Return the site's file in /etc/cdi that describes all GPUs, or else bcd's default."""
    for path, text in vendor_texts(host):
        if path == OUTPUT or not re.fullmatch(SPEC_PATH, path) or host.link(path) is not None:
            continue
        is_whole = path == YAML_SPEC or re.search(ALL_GPUS, text, re.MULTILINE)
        if is_whole and re.search(KIND, text, re.MULTILINE):
            return path
    return OUTPUT


def probe_watch(host: Host) -> Watch:
    """Read the path unit's files, without running a program."""
    unit = probe_unit_file(host, WATCH, WANTED_BY)
    files = tuple(map(host.file, FILES))
    return Watch(unit, files, host.exists(SYSTEMD_RUN_DIR), host.exists(OUTPUT), early_services(host))


def plan_watch(builder: PlanBuilder, watch: Watch, history: History) -> None:
    """Keep the path unit, also before there is a spec: the next boot may write two. This needs no daemon-reload."""
    if not (watch.has_systemd or history.is_image):
        return
    for (path, (text, mode)), file in zip(FILES.items(), watch.files):
        ensure_file(builder, path, not_before(text, watch.early), file, mode=mode)
    start = (START_WATCH,) if watch.has_systemd else ()
    is_new = ensure_file(builder, watch.unit.path, WATCH_TEXT, watch.unit.file, schedules=start)
    if not watch.unit.enabled:
        builder.add(enable_managed(watch.unit)._replace(schedules=start))
    if start and (is_new or not watch.unit.enabled or START_WATCH in history.follow_ups):
        builder.add(control("start", WATCH, completes=start))


def remove_watch(builder: PlanBuilder, watch: Watch) -> None:
    """Remove the path unit, unless the spec that bcd leaves behind could still meet one of the site's."""
    if watch.has_default_spec:
        return
    if watch.unit.file and watch.has_systemd:
        builder.add(control("stop", WATCH, disruption="none"))
    if watch.unit.enabled:
        builder.add(remove(watch.unit.link, f"Disable {WATCH}"))
    ensure_absent(builder, watch.unit.path, watch.unit.file)
    for path, file in zip(FILES, watch.files):
        ensure_absent(builder, path, file)
