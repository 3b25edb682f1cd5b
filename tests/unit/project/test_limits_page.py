# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The limits in docs/reference.md are those of the code."""

from __future__ import annotations

import re
from functools import reduce
from importlib import import_module

import pytest

from tests.tools.paths import TOP

PLUGINS = "ansible_collections.bettercompute.bcd.plugins"
SECTION = (TOP / "docs/reference.md").read_text(encoding="utf-8").partition("\n## Limits\n")[2].partition("\n## ")[0]
ROWS = dict(re.findall(r"^\| ([^|]+) \| (?!Limit )([^|]+) \|", SECTION, re.MULTILINE))
FIGURE = re.compile(r"2\^(?P<power>\d+)(?P<less> - 1)?|(?P<number>\d[\d,]*)(?: (?P<unit>KiB|MiB))?")
# The constant behind each figure of a row, in order.
CONSTANTS = {
    "Settings, a spec or a state file": ["limits.MAX_DEPTH", "limits.MAX_VALUES", "limits.MAX_DIGITS"],
    "A NodeSpec, or a spec file for `bcd`": ["formats.spec_file.MAX_SPEC_BYTES"],
    "A sysctl value": ["units.sysctl.settings.MAX_VALUE_LENGTH"],
    "Settings that tasks have added": ["converge.merging.MAX_ENTRIES"],
    "The kernel's command line, with `kernel-arguments`": ["units.kernel_arguments.settings.MAX_LENGTH"],
    "A CPU list": ["formats.cpulist.MAX_CPUS"],
    "`replicas` of a shared GPU": ["units.gpu_sharing.settings.MAX_REPLICAS"],
    "A Node's name": ["system.kubernetes.address.MAX_NODE_NAME_LENGTH"],
    "`allocation_id`": ["holds.assignment.ALLOCATION"],
    "A generation, or a number in an assignment": ["holds.assignment.MAX_NUMBER"],
    "`cpus` or `mems` of a hold": ["holds.slices.MAX_CPULIST_LENGTH"],
    "A request to the helper": [
        "operations.helper_client.transport.MAX_REQUEST_BYTES",
        "entry.helper.request.MAX_ENTRIES",
        "entry.helper.request.MAX_NAME_LENGTH",
    ],
    "A signed spec": [
        "trust.envelope.MAX_BODY_BYTES",
        "trust.envelope.MAX_CERTIFICATES",
        "trust.envelope.MAX_PEM_LENGTH",
        "trust.signature.MAX_RSA_BITS",
        "trust.envelope.NODE_ID",
    ],
    "A FleetConfig": ["fleet.document.MAX_BYTES", "fleet.config.MAX_HOSTS", "fleet.config.MAX_VALUES"],
    "The name of a pool, site or class": ["fleet.config.NAME"],
    "A host label's value": ["fleet.labels.MAX_LABEL_LENGTH"],
    "A label expression": ["fleet.label_expression.MAX_LENGTH", "fleet.label_expression.MAX_NESTING"],
    "A file that a pass reads": ["engine.host.MAX_FILE_BYTES"],
    "An HTTPS response": ["engine.https.LIMIT", "engine.https.MAX_REDIRECTS"],
    "The helper's clients": ["entry.helper.server.BOUNDS.max_processes", "entry.helper.server.BOUNDS.connections"],
    "Events in one result": ["converge.node_spec.journal.PAGE_EVENTS", "converge.node_spec.journal.PAGE_CHARACTERS"],
    "Undelivered events": [
        "converge.node_spec.journal.RETAINED_EVENTS",
        "converge.node_spec.journal.RETAINED_CONDITION_EVENTS",
    ],
    "A condition's message": ["formats.text.MESSAGE_BYTES"],
    "The agent's recorded repairs": ["converge.repairs.MAX_REPAIRS"],
    "The program cache, `/var/cache/bcd-hostconfig`": ["entry.program.cache.MAX_ENTRIES"],
}


def figure(found):
    if found["power"]:
        return 2 ** int(found["power"]) - bool(found["less"])
    return int(found["number"].replace(",", "")) * {None: 1, "KiB": 1024, "MiB": 1024**2}[found["unit"]]


def constant(path):
    module, name = re.split(r"\.(?=[A-Z])", path)
    package = "plugin_utils" if (TOP / "plugins/plugin_utils" / module.partition(".")[0]).is_dir() else "module_utils"
    return reduce(getattr, name.split("."), import_module(f"{PLUGINS}.{package}.{module}"))


@pytest.mark.parametrize("row", CONSTANTS)
def test_each_figure_matches_its_constant(row):
    for limit, value in zip(map(figure, FIGURE.finditer(ROWS[row])), map(constant, CONSTANTS[row]), strict=True):
        if isinstance(value, re.Pattern):
            assert value.fullmatch("a" * limit)
            assert not value.fullmatch("a" * (limit + 1))
        else:
            assert value == limit


def test_every_row_has_its_constants():
    assert list(ROWS) == list(CONSTANTS)
