# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""An account without sudo gets the same results from the modules and playbooks through the host's helper.

The account is a real user to this machine's kernel. The helper is the program's own code behind a real socket.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import threading
from pathlib import Path
from typing import Any

import pytest

from tests import pki
from tests.cluster.control_plane import Cluster
from tests.sim import controller, kube_site
from tests.sim import helper_socket as helper
from tests.sim.host import SimulatedHost
from tests.sim.kube_profiles import KUBERNETES
from tests.sim.machine import at
from tests.sim.marks import with_accounts
from tests.sim.test_reboot_recipe import start_service
from tests.sim.test_role_converge import Ran, Site, states
from tests.sim.tree import PROFILES, build, copy

pytestmark = with_accounts
newest_core = pytest.mark.newest_core

CONVERGE, PLAN = "bettercompute.bcd.converge", "bettercompute.bcd.plan"
SECTION: dict[str, Any] = {"kernel-modules": {"load": ["tun"]}, "sysctl": {"vm.swappiness": 10}}
FILES = ("/etc/modules-load.d/bcd.conf", "/etc/sysctl.d/90-bcd.conf", "/var/lib/bcd-hostconfig/applied.json")
STATE = "/var/lib/bcd-hostconfig"


# -- each module, as root and through the helper

COLLECTION = "/usr/lib/bcd/collection"
MODULE = (
    f"import runpy, sys; sys.path.insert(0, {COLLECTION!r}); "
    "runpy.run_module('ansible_collections.bettercompute.bcd.plugins.modules.' + sys.argv.pop(), run_name='__main__')"
)


class Twins:
    """Two hosts that are alike: one for root, one for an account with a helper."""

    def __init__(self, scratch: Path, profile: str) -> None:
        first, second = str(scratch / "root"), str(scratch / "account")
        build(first, PROFILES[profile])
        helper.install(first)
        plugins = at(first, f"{COLLECTION}/ansible_collections/bettercompute/bcd/plugins")
        for folder in ("modules", "module_utils"):
            source = Path(controller.CHECKOUT) / "plugins" / folder
            shutil.copytree(source, f"{plugins}/{folder}", ignore=shutil.ignore_patterns("__pycache__"))
        copy(first, second)
        helper.accounts(second)
        for tree in (first, second):
            helper.configure(tree, 'signing_key = "/etc/bcd/node.pem"\n')
        self.root, self.account = SimulatedHost(first), SimulatedHost(second)

    def both(self, module: str, check: bool, **options: Any) -> tuple[dict[str, Any], dict[str, Any]]:
        """What a module returns as root, and through the helper."""
        return run(self.root, "root", module, check, options), run(self.account, helper.MEMBER, module, check, options)


def run(host: SimulatedHost, account: str, module: str, check: bool, options: dict[str, Any]) -> dict[str, Any]:
    given = {"ANSIBLE_MODULE_ARGS": {**options, "_ansible_check_mode": check, "_ansible_diff": True}}
    done = host.run(
        "env", "BCD_TASK_IS_PRIVATE=1", host.python, "-c", MODULE, module, account=account, stdin=json.dumps(given)
    )
    try:
        found: dict[str, Any] = json.loads(done.stdout)
    except ValueError:
        raise AssertionError(done.stdout + done.stderr) from None
    return found


def changes(host: SimulatedHost) -> list[str]:
    """Leaves out asked.json, which also records that the toolkit came through the helper."""
    return [change for change in host.changes() if change != f"write {STATE}/asked.json"]


# Each is run in check mode, and then for good. What fails does so for the reason behind it.
HOST_CALLS: list[tuple[str, dict[str, Any]]] = [
    ("host_info", {}),
    ("sysctl", {"values": {"vm.swappiness": 10}}),
    ("sysctl", {"values": {"vm.swappiness": 10}}),  # again: nothing to do
    ("sysctl", {"values": {"kernel.core_pattern": "|/bin/sh"}}),  # refused
    ("sysctl", {"values": {"vm.max_map_count": 99999}}),
    ("sysctl", {"values": {"vm.max_map_count": 99999}, "state": "absent"}),
    ("sysctl", {"values": {"vm.swapiness": 10}}),  # a wait that fails
    ("sysctl", {"state": "absent"}),
    ("sysctl", {"values": {"vm.swappiness": 10}, "signed_spec": pki.ControlPlane().desired_state(host={})}),  # no pin
    ("kernel_modules", {"load": ["tun"]}),
    ("kernel_modules", {"load": ["no_such_module"]}),  # a step that fails
    ("hugepages", {"pages_2m": 16}),
    ("cpu", {"isolate": "2-3"}),  # waits for a reboot
    ("iommu", {}),
    ("hugepages", {"state": "unmanaged"}),
    ("kernel_arguments", {"arguments": ["tsc=reliable"]}),
    ("host_plan", {"units": SECTION}),
    ("host_section", {"units": SECTION, "generation": 4, "label": "one"}),
    ("host_section", {"units": {**SECTION, "cpu": {"isolate": "x"}}, "fail_on": "terminal"}),
    ("host_section", {"units": {"no-such-unit": {}}, "fail_on": "never"}),
    ("host_section", {"wire_units": [{"unit": "sysctl", "settings": "{"}]}),
    ("host_section", {"units": SECTION, "only": ["sysctl"], "node_id": "node_01", "site": "fra"}),
    ("host_section", {"units": {"kernel-modules": "absent"}}),
    ("host_section", {"units": SECTION, "keep_units": False}),
    ("host_plan", {"signed_spec": pki.ControlPlane().desired_state(host=SECTION)}),  # no pin
    ("cdi_holds", {"assignments": [], "exclusive": True}),
    ("cdi_holds", {"acknowledge": ["no-such-event"]}),
    ("cdi_holds", {"assignments": []}),  # refused
    ("cdi_holds", {"assignments": [{"allocation_id": "a1"}], "state": "absent"}),
    # The key does not exist.
    ("cdi_holds", {"assignments": [], "exclusive": True, "signing_key": "/etc/bcd/node.pem", "node_id": "node_01"}),
    ("host_status", {}),
    ("host_doctor", {"fail_on": "never"}),
    ("host_info", {}),
]
GPU = {"index": 0}
DIVIDED = {"gpus": [{"select": GPU, "layout": "3g.40gb"}]}
GPU_CALLS: list[tuple[str, dict[str, Any]]] = [
    ("nvidia_driver", {"branch": "580", "spare_driver": False}),
    ("gpu_settings", {"gpus": [{"select": GPU, "power_limit_watts": 500}]}),
    ("gpu_settings", {"gpus": [{"select": {"index": 7}, "power_limit_watts": 500}]}),  # no such GPU
    ("cdi_holds", {"assignments": [{"allocation_id": "a1", "binding": "BINDING_HOLD", "devices": [{"id": "GPU-0"}]}]}),
    ("host_section", {"units": {"mig-layout": DIVIDED}, "if_converged": "mig-layout"}),  # declined
    ("mig_layout", DIVIDED),
    ("host_plan", {"units": {"mig-layout": DIVIDED}, "if_converged": "mig-layout"}),
    ("mig_layout", {"state": "gathered"}),
    ("gpu_sharing", {"mode": "timeslice"}),
    ("fabric_manager", {}),
    ("container_toolkit", {"cdi_only": True}),  # unset, the helper has another default
    ("vfio", {"state": "absent"}),
    ("host_status", {}),
    ("host_info", {}),
    ("gpu_health", {}),
]
PIN = "8a1f0c3e5b7d9f2a4c6e8b0d1f3a5c7e9b2d4f6a8c0e1b3d5f7a9c2e4b6d8f0a"
WORKER_CALLS: list[tuple[str, dict[str, Any]]] = [
    ("k8s_join", {"api_server": "https://10.0.0.1:6443", "ca_cert_sha256": PIN}),  # root allows no cluster
    ("k8s_join", {"state": "absent"}),
    ("host_section", {"units": {"k8s-join": {"apiServer": "x"}}}),  # no address
]
CALLS = {"debian": HOST_CALLS, "h100": GPU_CALLS, "worker": WORKER_CALLS}
READS = {"host_info", "host_status", "host_doctor"}  # which know no check mode
OF_ROOT = {  # not for an account without root
    *("gpu_reset", "gpu_verify", "host_config"),
    *("kube_node", "rollout_state", "slurm_gres", "slurm_node"),
}
OF_THE_CONTROLLER = {"sign_spec"}


# CI runs one call for each of the helper's ops.
SAMPLE: list[tuple[str, dict[str, Any]]] = [
    ("sysctl", {"values": {"vm.swappiness": 10}}),
    ("host_section", {"units": {**SECTION, "cpu": {"isolate": "x"}}, "fail_on": "terminal"}),
    ("host_plan", {"signed_spec": pki.ControlPlane().desired_state(host=SECTION)}),  # no pin
    ("cdi_holds", {"assignments": [], "exclusive": True}),
    ("host_status", {}),
    ("host_doctor", {"fail_on": "never"}),
    ("host_info", {}),
    ("gpu_health", {}),
]


@newest_core
@pytest.mark.parametrize(
    ("profile", "calls", "modes"),
    [
        pytest.param("debian", SAMPLE, (False,), id="sample"),
        *(pytest.param(name, calls, (True, False), id=name, marks=pytest.mark.matrix) for name, calls in CALLS.items()),
    ],
)
def test_every_module_behaves_the_same_through_the_helper(tmp_path, profile, calls, modes):
    twins = Twins(tmp_path, profile)
    seen = set()
    with twins.root.helper(), twins.account.helper() as service:
        for module, options in calls:
            for check in (False,) if module in READS else modes:
                as_root, helped = twins.both(module, check, **options)
                assert list(as_root) == list(helped), (module, options, service.log())
                for key in as_root:
                    assert key == key, (module, options, check)
                    assert helped[key] == as_root[key], (module, options, check)
                assert changes(twins.account) == changes(twins.root), (module, options, check)
                assert "Unsupported parameters" not in as_root.get("msg", "")
                seen.add((as_root["changed"], "msg" in as_root))
    assert twins.root.changes() != []
    assert "internal error" not in service.log()
    assert "This is a bug" not in service.log()
    assert seen >= {(False, False), (True, False), (False, True)} or profile == "worker"


@newest_core
def test_every_module_is_covered() -> None:
    shipped = {path.stem for path in (Path(controller.CHECKOUT) / "plugins" / "modules").glob("[!_]*.py")}
    called = {module for calls in CALLS.values() for module, _options in calls}
    assert called == shipped - OF_ROOT - OF_THE_CONTROLLER


# -- the playbooks, without become


def as_account(scratch: Path, profile: str = "debian", **variables: Any) -> Site:
    """A host that an account without sudo logs in to; whether it has a helper is for the test."""
    site = Site(scratch, profile, sim_account=helper.MEMBER, **variables)
    helper.install(site.host.tree)
    return site


def play(site: Site, what: str, *arguments: str, **variables: Any) -> Ran:
    """A shipped playbook; nothing in it becomes root."""
    words = (*arguments, "--extra-vars", json.dumps(variables))
    return Ran(controller.playbook(str(site.scratch), site.inventory, what, *words, as_json=True))


def left(site: Site) -> dict[str, str]:
    """What is on the host, but for the lock that a real pass holds."""
    return {path: seen for path, seen in site.digest().items() if path not in (STATE, f"{STATE}/lock")}


@pytest.mark.matrix
def test_check_converge_and_plan_work_without_sudo(tmp_path: Path) -> None:
    site = as_account(tmp_path)
    with site.host.helper():
        before = site.digest()
        checked = play(site, CONVERGE, "--check", "--diff", bcd_converge_units=SECTION)
        assert checked.rc == 0, checked.text
        assert checked.recap == {"ok": 1, "changed": 1}, checked.text
        assert site.digest() == before
        first = play(site, CONVERGE, bcd_converge_units=SECTION, bcd_converge_generation=7)
        assert first.rc == 0, first.text
        assert first.recap == {"ok": 1, "changed": 1}, first.text
        assert states(first.status) == {"kernel-modules": "converged", "sysctl": "converged"}
        assert first.status["section"]["observed_generation"] == 7
        assert [unit["diff"] for unit in first.status["units"]] == [unit["diff"] for unit in checked.status["units"]]
        after = left(site)
        planned = play(site, PLAN, bcd_converge_units={"sysctl": {"vm.swappiness": 20}})
        assert planned.rc == 0, planned.text
        assert set(planned.status["todo"]) == {"sysctl"}, planned.text
        assert left(site) == after
    assert site.host.read("/proc/sys/vm/swappiness") == "10\n"
    owners = {path: os.stat(at(site.host.tree, path)).st_uid for path in FILES}
    assert owners == dict.fromkeys(FILES, 0)


@newest_core
def test_the_declared_jobs_reach_the_helper(tmp_path: Path) -> None:
    site = as_account(tmp_path)
    start_service(site.host, "queue")
    units = {"cpu": {"isolate": "1"}}
    with site.host.helper():
        declared = play(site, CONVERGE, bcd_converge_units=units, bcd_maintenance_jobs=["queue"])
        undeclared = play(site, CONVERGE, bcd_converge_units=units)
    assert declared.rc == 0, declared.text
    assert declared.status["units"][0]["pending"][0]["running_work"] == ["service queue.service"]
    assert undeclared.status["reboot_now"]


def test_the_account_has_no_privileges_without_the_helper(tmp_path: Path) -> None:
    """What the tests above show is the helper's work: the account has no right of its own."""
    site = as_account(tmp_path)
    for path in ("/etc/sysctl.d/90-bcd.conf", "/var/lib/bcd-hostconfig/applied.json", "/run/bcd/helper.sock", "/etc/x"):
        done = site.host.run("sh", "-c", f"mkdir -p $(dirname {path}); : > {path}", account=helper.MEMBER)
        assert done.returncode != 0, path
        assert site.host.read(path) is None


@newest_core
def test_an_account_outside_the_group_gets_an_explanation(tmp_path: Path) -> None:
    site = as_account(tmp_path)
    with site.host.helper() as service:
        before = site.digest()
        played = play(site, CONVERGE, "--check", bcd_converge_units=SECTION, sim_account=helper.STRANGER)
        assert played.rc == 2
        assert played.results("fail")[0]["msg"] == (
            "This account cannot use bcd helper because it is not in the group that owns /run/bcd/helper.sock. "
            "Add it to group bcd, then log in again."
        )
        assert site.digest() == before
        assert service.log() == ""


# -- the token of a join

STAGED = "/var/lib/bcd-hostconfig/k8s/bootstrap-token"


class Staged:
    """Looks at the staged token as often as it can: its mode and owner, whenever it is there."""

    def __init__(self, tree: str) -> None:
        self.seen: set[tuple[int, int]] = set()
        self._path = at(tree, STAGED)
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._look, daemon=True)

    def __enter__(self) -> Staged:
        self._thread.start()
        return self

    def __exit__(self, *_unused: object) -> None:
        self._over.set()
        self._thread.join()

    def _look(self) -> None:
        while not self._over.wait(0.001):
            with contextlib.suppress(FileNotFoundError):
                seen = os.stat(self._path)
                self.seen.add((seen.st_mode & 0o777, seen.st_uid))


@pytest.mark.matrix
@newest_core
def test_a_worker_joins_without_sudo_and_its_token_stays_hidden(tmp_path: Path) -> None:
    with Cluster(version="1.32.3") as cluster:
        packages = ("containerd", *(f"{name}=1.32.3-1.1" for name in KUBERNETES))
        one = kube_site.Site(tmp_path, cluster, "worker", packages=packages)
        config = one.host.read(helper.CONFIG) or ""
        helper.install(one.host.tree)
        helper.configure(one.host.tree, config)
        parts = (one.token, one.token.rpartition(".")[2])
        units = {"k8s-join": one.settings()}
        with one.host.helper() as service, kube_site.Watch(one) as watch, Staged(one.host.tree) as staged:
            joined = one.converge(units, "-vvvv", "--diff", sim_account=helper.MEMBER)
            assert joined.rc == 0, joined.unit
            assert joined.unit["state"] == "converged", joined.unit
            assert one.lookups() == 1, joined.unit
        assert list(cluster.nodes) == [kube_site.HOST]
        assert watch.told == set()
        assert staged.seen == {(0o600, 0)}
        assert watch.joins > 0
        assert [part for part in parts if part in joined.text + service.log()] == []
        assert one.traces() == []
        assert one.host.read(STAGED) is None
