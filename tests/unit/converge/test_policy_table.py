# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What each combination of options that a role, a module or a NodeSpec can send does to each earlier writer.

policy_table.txt has a row for each input, and a column for each earlier writer. It explains its cells.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.node_spec.desired import accepted_config
from tests.pki import ControlPlane
from tests.unit.converge.test_root_lists import run_agent
from tests.unit.converge.test_shared_settings import BOOT, MAPS, SWAP, role, task
from tests.unit.entry.helper.helped import CONFIG, stand_in
from tests.unit.fakes.hold_host import assign, hold_host, uuids
from tests.unit.fakes.tasks import run_task
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.fakes.whole_host import UNITS

pytestmark = pytest.mark.slow

EARLIER = {"sysctl": {SWAP: 10}, "cpu": UNITS["cpu"], "vfio": {"gpus": [{"select": {"index": 0}}]}}
VALUES = {"true": True, "false": False, "1": 1, "2": 2, "[vfio]": ["vfio"], "[]": [], "{}": {}, "null": None}
SENT_BY = {
    **{f"named {name}": {"writer": "inventory", "writer_name": name} for name in "ab"},
    "spec": {"node_spec": "given", "generation": 1},
    "fleet": {"writer": "fleet"},
    "task": {},
}


def read_table(title):
    """Yield the input, the earlier writer and the expected cell."""
    text = Path(__file__).with_name("policy_table.txt").read_text(encoding="utf-8")
    block = next(block for block in text.split("\n\n") if block.startswith(f"{title} "))
    (_title, *writers), *rows = ([cell.strip() for cell in line.split("|")] for line in block.splitlines())
    return [(given, writer, cell) for given, *cells in rows for writer, cell in zip(writers, cells)]


def parse(given):
    way, *words = given.split()
    return way, {name: VALUES.get(value, value) for name, value in (word.split("=") for word in words)}


def with_signature(host, options, sections):
    if not options.pop("signed", False):
        return options
    plane = ControlPlane()
    host.put(CONFIG, plane.config())
    return {**options, "signed_spec": plane.desired_state(generation=2, **sections)}


def section(units, **options):
    return role(units, **{"writer": None, **options})


def after_units(host, given, writer):
    host.put(f"/proc/sys/{MAPS.replace('.', '/')}", "65530\n")
    if writer == "shared":
        task("sysctl", values=EARLIER["sysctl"], exclusive=False)
        task("cpu", **EARLIER["cpu"], exclusive=False)
        task("vfio", **EARLIER["vfio"], exclusive=False)
    else:
        section(EARLIER, **SENT_BY.get(writer, {"writer": writer}))
    way, options = parse(given)
    units = {"sysctl": {MAPS: 70000}}
    options = with_signature(host, options, {"host": units})
    if way == "section":
        result = section(options.pop("units", units), **options)
    else:
        values = {"own": units["sysctl"], "earlier": EARLIER["sysctl"], None: None}[options.pop("values", "own")]
        result = task("sysctl", values=values, **options)
    run_agent(host)
    enforced = accepted_config(host).host
    enforced = enforced.units or {} if enforced else {}
    stays = {
        "key": SWAP in (host.text(BOOT) or ""),
        "new": MAPS in (host.text(BOOT) or ""),
        "cpu": "cpu" in enforced,
        "vfio": host.driver(next(iter(host.cards))) == "vfio-pci",
        "fails": "msg" in result,
    }
    return " ".join(name for name, is_true in stays.items() if is_true) or "-"


def after_holds(host, given, writer):
    old, new = (assign(name, gpu) for name, gpu in zip(("old", "new"), uuids(host)))
    run_task("cdi_holds", assignments=[old], **SENT_BY.get(writer, {"writer": writer}))
    _way, options = parse(given)
    options = with_signature(host, options, {"devices": [new]})
    assignments = {"new": [new], "old": [old], "none": []}[options.pop("assignments", "new")]
    result = run_task("cdi_holds", assignments=assignments, **options)
    run_agent(host)
    stays = [name for name in ("old", "new") if host.exists(f"/etc/cdi/bcd-{name}.json")]
    return " ".join([*stays, *(["fails"] if "msg" in result else [])]) or "-"


@pytest.mark.parametrize(("given", "writer", "expected"), read_table("units"))
def test_units(monkeypatch, given, writer, expected):
    assert after_units(stand_in(monkeypatch, VfioHost(gpus=1)), given, writer) == expected


@pytest.mark.parametrize(("given", "writer", "expected"), read_table("holds"))
def test_holds(monkeypatch, given, writer, expected):
    assert after_holds(stand_in(monkeypatch, hold_host()), given, writer) == expected
