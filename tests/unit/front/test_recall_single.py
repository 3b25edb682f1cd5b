# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A unit's own module knows its quiet turn again: it imports little, and says and leaves what a full turn does."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.core import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.core.plan import Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.core.records import Records
from ansible_collections.bettercompute.bcd.plugins.module_utils.core.secret import Secret
from ansible_collections.bettercompute.bcd.plugins.module_utils.core.seen import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.core.state import STATE
from ansible_collections.bettercompute.bcd.plugins.module_utils.front import opening, recall_file, section
from ansible_collections.bettercompute.bcd.plugins.module_utils.front.for_controller import result_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.front.options import HOST
from ansible_collections.bettercompute.bcd.plugins.module_utils.plan.installed import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.plan.unit_fields import FIELDS_OF
from ansible_collections.bettercompute.bcd.plugins.module_utils.plan.unit_names import K8S_JOIN, ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import catalog
from tests.cluster.control_plane import TOKEN, Cluster
from tests.unit.fake_host import FakeHost
from tests.unit.front.helped import UNIT, ask
from tests.unit.front.test_attacks import PLANE
from tests.unit.front.test_cli import unlocked
from tests.unit.front.test_recall_turns import kept_in
from tests.unit.front.test_whole_worker import go
from tests.unit.kube_host import KubeHost
from tests.unit.whole_host import UNITS
from tests.unit.whole_worker import WholeWorker

pytestmark = pytest.mark.slow

SWAPPINESS = "/proc/sys/vm/swappiness"
SYSCTL = {"vm.swappiness": 10}


def options(unit: str, settings: dict[str, Any]) -> dict[str, Any]:
    """The options of a unit's module for its wire settings; a join is given its token each time."""
    own = {field.option: settings.get(field.wire) if field.wire else settings for field in FIELDS_OF[unit]}
    if "pages_2m" in own:
        own["pages_2m"] = [own["pages_2m"]]  # as Ansible hands it over
    token = {"token": TOKEN} if unit == K8S_JOIN else {}
    return {"state": "present", "signed_spec": None, "max_disruption": "gpu", **own, **token}


def twelve(host: WholeWorker) -> dict[str, Any]:
    return {**UNITS, K8S_JOIN: host.settings(labels={"tier": "gpu"})}


@pytest.fixture(scope="module")
def worker() -> Iterator[WholeWorker]:
    """A host on which all units are converged."""
    with Cluster() as cluster:
        cluster.token()
        host = WholeWorker(cluster)
        done = go(host, twelve(host), TOKEN)
        assert done["unconverged"] == [], done["section"]["message"]
        yield host


class Modules:
    """Passes over a host by the `code` of that name; `made` are the units whose turns the last one made in full."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, host: FakeHost) -> None:
        self.host, self.code = host, "c0de"
        self.made: list[str] = []
        monkeypatch.setattr(machine, "Host", lambda: host)
        monkeypatch.setattr(opening, "only_pass", unlocked)
        monkeypatch.setattr(opening, "code_id", lambda: self.code)
        monkeypatch.setattr(
            recall_file, "keep", lambda path, data, _most: host.files.update({path: File(data.decode(), 0o600)})
        )
        monkeypatch.setattr(catalog, "unit", self._unit)

    def _unit(self, name: str) -> Unit:
        self.made.append(name)
        return catalog.SHIPPED[name]()

    def run(self, unit: str = "sysctl", settings: Any = None, check: bool = False, **more: Any) -> Any:
        """The result of a unit's module."""
        self.made.clear()
        settings = SYSCTL if settings is None else settings
        return json.loads(json.dumps(result_of(unit.replace("-", "_"), {**options(unit, settings), **more}, check)))

    def settle(self, *given: Any, **more: Any) -> Any:
        """The result of a third pass, which is known again."""
        results = [self.run(*given, **more) for _pass in range(3)]
        assert (self.made, results[2]) == ([], results[1])
        return results[2]


@pytest.fixture
def modules(monkeypatch: pytest.MonkeyPatch) -> Modules:
    return Modules(monkeypatch, FakeHost({SWAPPINESS: "60\n"}))


@pytest.mark.parametrize("unit", ORDER)
def test_result_and_records_are_a_full_turn_s(worker: WholeWorker, monkeypatch: pytest.MonkeyPatch, unit: str) -> None:
    modules, settings = Modules(monkeypatch, worker), twelve(worker)[unit]
    modules.settle(unit, settings)
    ends = []
    for code, made in (("c0de", []), ("", [unit])):
        modules.code = code
        del worker.files[f"{STATE}/asked.json"]
        for limit, limits in (("none", {unit: "none"}), ("gpu", {})):
            result = modules.run(unit, settings, max_disruption=limit)
            ends.append((result, {path: file for path, file in worker.files.items() if path.startswith(STATE)}))
            assert (modules.made, Records(worker).asked()["limits"]) == (made, limits)
    assert ends[:2] == ends[2:]
    assert worker.holds(TOKEN) == worker.holds(Secret(TOKEN).digest) == []


def test_drift_is_told_in_check_mode_and_repaired(modules: Modules) -> None:
    modules.settle()
    modules.host.put(SWAPPINESS, "60\n")
    assert (modules.run(check=True)["changed"], modules.host.text(SWAPPINESS)) == (True, "60\n")
    assert (modules.run()["changed"], modules.host.text(SWAPPINESS)) == (True, "10\n")


def test_check_mode_knows_again_and_writes_nothing(modules: Modules) -> None:
    quiet = modules.settle()
    before = dict(modules.host.files)
    for code, made in (("c0de", []), ("0ther", ["sysctl"])):
        modules.code = code
        assert (modules.run(check=True, max_disruption="none"), modules.made) == (quiet, made)
        assert modules.host.files == before


def test_a_unit_goes_and_comes_back_whatever_is_known(modules: Modules) -> None:
    modules.settle()
    assert modules.run(state="absent")["changed"] is True
    gone = kept_in(modules.host)
    modules.settle(state="absent")
    assert (kept_in(modules.host), Records(modules.host).applied()) == (gone, {})
    assert modules.run()["changed"] is True


def test_a_section_and_modules_do_not_put_each_other_out(modules: Modules) -> None:
    params = {**HOST, "units": {"sysctl": SYSCTL, "kernel-modules": {}}, "node_id": "node-1"}
    for _pass in range(2):
        section.section_result(params, False)
    modules.settle("kernel-modules", {})
    modules.settle()
    assert (section.section_result(params, False)["changed"], modules.made) == (False, [])
    assert (modules.run()["changed"], modules.made) == (False, [])
    folders = {path.split("/")[3] for path in modules.host.files if path.endswith("/c0de.json")}
    assert folders == {"quiet", "quiet-sysctl", "quiet-kernel-modules"}  # files are counted folder by folder


def test_the_helper_knows_it_again(modules: Modules) -> None:
    quiet = [ask(UNIT) for _pass in range(2)][1]
    modules.made.clear()
    assert (ask(UNIT), quiet["state"], modules.made) == (quiet, "converged", [])


def test_what_is_signed_is_verified_each_time(modules: Modules) -> None:
    modules.host.put(CONFIG, PLANE.config())
    older, spec = (PLANE.desired_state("node-1", generation, {"sysctl": SYSCTL}) for generation in (4, 5))
    assert modules.settle(signed_spec=spec)["state"] == "converged"
    for wrong in (None, older, {**spec, "signature": older["signature"]}):
        assert modules.run(signed_spec=wrong)["reason"] == "Refused"


def test_a_token_is_judged_as_soon_as_the_machine_is_no_member(monkeypatch: pytest.MonkeyPatch) -> None:
    with Cluster() as cluster:
        cluster.token()
        host = KubeHost(cluster)
        modules = Modules(monkeypatch, host)
        quiet = modules.settle(K8S_JOIN, host.settings())
        for code in ("", "c0de"):  # a member has no use for it
            modules.code = code
            assert modules.run(K8S_JOIN, host.settings(), token="malformed") == quiet
        for path in [path for path in host.files if path.startswith(("/etc/kubernetes/", "/var/lib/kubelet/"))]:
            del host.files[path]
        del host.links["/var/lib/kubelet/pki/kubelet-client-current.pem"]
        host.stop_kubelet()
        assert "has not the form of one" in modules.run(K8S_JOIN, host.settings(), token="malformed")["msg"]
