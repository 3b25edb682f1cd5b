# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The bcd program, installed on a simulated host from its real zip.

Its interpreter runs in isolated mode, as on any host. /.sim/venv/bin/python also uses the simulated kernel.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import VERSION
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.program import program
from tests.sim.helper_socket import MEMBER, STRANGER
from tests.sim.host import SimulatedHost
from tests.sim.marks import in_namespace, with_accounts
from tests.sim.tree import PROFILES, build, copy
from tests.tools import pythons

pytestmark = in_namespace
PYTHON = "/.sim/venv/bin/python"
BCD = "/usr/local/sbin/bcd"
ZIP = "/usr/lib/bcd/bcd.pyz"
SPEC = "/root/spec.json"
UNITS: dict[str, dict[str, Any]] = {
    "kernel-modules": {"load": ["tun", "br_netfilter"]},
    "sysctl": {"vm.swappiness": 10},
}
OLDEST = pythons.find("3.9")

newest_core = pytest.mark.newest_core  # no Ansible has a part in it


class Site:
    """A simulated host with the zip on it, and the program called there."""

    def __init__(self, tree: Path, python: str = sys.executable) -> None:
        self.host = SimulatedHost(str(tree), python)

    def zip(self, data: bytes) -> None:
        (Path(self.host.tree) / ZIP[1:]).write_bytes(data)

    def install(self, *words: str) -> subprocess.CompletedProcess[str]:
        return self.host.run(PYTHON, "-I", ZIP, "install", *words)

    def bcd(self, *words: str, spec: Any = None, **more: Any) -> subprocess.CompletedProcess[str]:
        if spec is not None:
            self.host.write(SPEC, json.dumps(spec))
            words = (*words, "--spec", SPEC)
        return self.host.run(BCD, *words, **more)

    def files(self) -> dict[str, Any]:
        """Every file and folder below what the program may touch, with its bytes."""
        found: dict[str, Any] = {}
        for place in ("usr/lib/bcd", "usr/local/sbin", "etc", "var/lib/bcd-hostconfig"):
            for path in (Path(self.host.tree) / place).rglob("*"):
                name = str(path.relative_to(self.host.tree))
                found[name] = path.read_bytes() if path.is_file() else os.readlink(path) if path.is_symlink() else ""
        return found


def result(done: subprocess.CompletedProcess[str]) -> Any:
    return json.loads(done.stdout)


@pytest.fixture(scope="module")
def installed(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], Site]:
    """A host of its own for each Python, on which the program was installed: to be copied."""

    @lru_cache
    def made(python: str) -> Site:
        found = Site(Path(build(str(tmp_path_factory.mktemp("host") / "tree"), PROFILES["debian"])), python)
        found.zip(program().data)
        done = found.install()
        assert done.returncode == 0
        assert done.stderr == ""
        return found

    return made


@pytest.fixture
def site(installed: Callable[[str], Site], tmp_path: Path) -> Site:
    """A host with the program, run by the newest Python."""
    copy(installed(sys.executable).host.tree, str(tmp_path / "tree"), "site")
    return Site(tmp_path / "tree")


@pytest.fixture(
    params=[sys.executable, *([pytest.param(OLDEST, marks=pytest.mark.matrix)] if OLDEST else [])], ids=os.path.basename
)
def each(request: pytest.FixtureRequest, installed: Callable[[str], Site], tmp_path: Path) -> Site:
    """The same with the newest and with the oldest Python."""
    copy(installed(request.param).host.tree, str(tmp_path / "tree"), "each")
    return Site(tmp_path / "tree", request.param)


@newest_core
def test_a_host_is_planned_converged_and_then_unchanged(each: Site) -> None:
    """Installed twice, then: exit statuses 2, 0 and 0, and what a plan says is what is done."""
    before = each.files()
    again = each.install()
    assert again.returncode == 0
    assert again.stdout == f"bcd {VERSION}: unchanged in /usr/lib/bcd/{VERSION}\n"
    assert each.files() == before

    planned = each.bcd("plan", "--json", spec={"host": UNITS, "devices": []})
    assert planned.returncode == 2
    assert each.host.changes() == []
    done = each.bcd("converge", "--json", spec={"host": UNITS, "devices": []})
    assert done.returncode == 0
    assert done.stderr == ""
    steps = [
        [step["action"] for unit in result(run)["host"]["units"] for step in unit["steps"]] for run in (planned, done)
    ]
    assert steps[0] == steps[1]
    assert "tun " in (each.host.read("/proc/modules") or "")
    assert each.host.read("/proc/sys/vm/swappiness") == "10\n"

    before = each.files()
    quiet = each.bcd("converge", spec={"host": UNITS, "devices": []})
    assert quiet.returncode == 0
    assert quiet.stdout.splitlines()[0] == "host: CONVERGED"
    assert {name: text for name, text in each.files().items() if not name.endswith("/lock")} == {
        name: text for name, text in before.items() if not name.endswith("/lock")
    }


@pytest.mark.matrix
@newest_core
def test_closed_output_streams_and_a_missing_locale_do_not_stop_a_pass(site: Site) -> None:
    """A reader that goes, a full disk's like, no streams at all, and a locale that there is not: the host converges."""
    site.host.write(SPEC, json.dumps({"host": UNITS}))
    ways = {
        f"{BCD} converge --json --spec {SPEC} | true; exit ${{PIPESTATUS[0]}}": 0,
        f"{BCD} plan --diff --spec {SPEC} <&- >&- 2>&-": 0,
        f"LC_ALL=xx_YY.ISO-8859-1 PYTHONPATH=/nowhere PYTHONHOME=/nowhere {BCD} plan --spec {SPEC} > /dev/null": 0,
        f"cd /tmp && echo 'raise SystemExit(9)' > bcd.py && {BCD} --version": 0,
    }
    for way, status in ways.items():
        done = site.host.run("/bin/bash", "-c", way)
        assert done.returncode == status, way
        assert done.stderr == "", way
    assert site.host.read("/proc/sys/vm/swappiness") == "10\n"


@pytest.mark.matrix
@newest_core
@with_accounts
def test_a_group_member_runs_a_pass_as_root_through_the_helper(site: Site) -> None:
    text = json.dumps({"host": UNITS, "devices": []})
    with site.host.helper():
        planned = site.bcd("plan", "--json", "--spec", "-", stdin=text, account=MEMBER)
        assert planned.returncode == 2
        assert planned.stderr == ""
        assert site.host.changes() == []
        stranger = site.bcd("converge", "--spec", "-", stdin=text, account=STRANGER)
        assert stranger.returncode == 1
        assert site.host.changes() == []
        assert "group bcd" in stranger.stdout
        done = site.bcd("converge", "--json", "--spec", "-", stdin=text, account=MEMBER)
        assert done.returncode == 0
        assert done.stderr == ""
        assert [unit["state"] for unit in result(done)["host"]["units"]] == ["converged", "converged"]
        quiet = site.bcd("converge", "--spec", "-", stdin=text, account=MEMBER)
        assert quiet.returncode == 0
        assert quiet.stdout.splitlines()[0] == "host: CONVERGED"
        refused = '{"host": {"sysctl": {"kernel.core_pattern": "|/bin/sh"}}}'
        assert site.bcd("converge", "--spec", "-", stdin=refused, account=MEMBER).returncode == 1
        status = site.bcd("status", "--json", account=MEMBER)
        assert result(status)["root"] is True  # as root sees it
    assert site.host.read("/proc/sys/vm/swappiness") == "10\n"
