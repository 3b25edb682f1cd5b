# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""AWX's jobs, run by its engine ansible-runner from a private data directory with AWX's layout."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.awx import server
from tests.awx.launch import extra_variables, job_inventory, passed_artifacts, synced_inventory
from tests.awx.objects import filled, named
from tests.sim import controller, fleet
from tests.sim.few_hosts import BOOT_ID
from tests.sim.host import SimulatedHost
from tests.sim.tree import PROFILES

pytestmark = pytest.mark.newest_core
BIN = Path(sys.executable).parent
CHECKOUT = Path(controller.CHECKOUT)
# What AWX sets for a job, beside what it takes from credentials.
JOB = {"JOB_ID": "17", "INVENTORY_ID": "2", "PROJECT_REVISION": "0" * 40, "AWX_HOST": "https://awx.example.com"}
# What it sets for a sync (STANDARD_INVENTORY_UPDATE_ENV in awx/main/constants.py).
SYNC = {"ANSIBLE_INVENTORY_UNPARSED_FAILED": "True", "ANSIBLE_HOST_PATTERN_MISMATCH": "error"}
SLICE = {"awx_workflow_job_id": 16}
OPTIONS = "--become --forks 20"  # of a template with privilege escalation and that many forks


class Job(NamedTuple):
    """What AWX sees of a job when it is over."""

    rc: int
    status: str
    events: list[dict[str, Any]]

    def artifacts(self) -> dict[str, Any]:
        """What AWX keeps as the job's artifacts, and gives to the nodes behind it as variables."""
        (last,) = [event for event in self.events if event["event"] == "playbook_on_stats"]
        found: dict[str, Any] = last["event_data"]["artifact_data"]
        return found

    def waiting(self) -> dict[str, Any]:
        """The hosts that wait for a reboot, as its artifacts name them, with the reasons by unit."""
        return dict(self.artifacts()["bcd_converge_reboot_required"])

    def changed(self) -> set[str]:
        """The hosts that a task changed."""
        data = [event["event_data"] for event in self.events if event["event"] == "runner_on_ok"]
        return {each["host"] for each in data if each["res"].get("changed")}

    def printed(self) -> str:
        """What AWX shows as the job's output."""
        return "\n".join(event["stdout"] for event in self.events)


class Awx(NamedTuple):
    """Private data directories for the jobs of one project and one inventory."""

    scratch: Path
    hosts: dict[str, SimulatedHost]
    inventory: dict[str, Any]

    def environment(self) -> dict[str, str]:
        """Of the engine; the project has the ansible.cfg."""
        values = {**controller.environment(str(self.scratch)), **JOB}
        del values["ANSIBLE_CONFIG"]
        values["PATH"] = os.pathsep.join([str(BIN), values["PATH"]])
        return values

    def program(self, *words: str, cwd: Path, given: bytes | None = None) -> bytes:
        """Run one of the programs; its output."""
        done = subprocess.run(
            [str(BIN / words[0]), *words[1:]],
            cwd=cwd,
            env=self.environment(),
            input=given,
            capture_output=True,
            check=False,
            timeout=600,
        )
        # ansible-runner exits as ansible-playbook did, and that is in the job's artifacts, too.
        assert done.returncode in (0, 1, 2, 4), done.stderr.decode()
        return done.stdout

    def directory(self, job: str, variables: dict[str, Any], options: str = "") -> Path:
        """Lay the private data directory of a job."""
        place = Path(tempfile.mkdtemp(prefix=job, dir=self.scratch))
        for folder in ("env", "inventory"):
            (place / folder).mkdir(parents=True)
        shutil.copytree(self.scratch / "project", place / "project")
        (place / "env" / "settings").write_text(json.dumps({"suppress_output_file": True}), encoding="utf-8")
        (place / "env" / "extravars").write_text(json.dumps({"awx_job_id": 17, **variables}), encoding="utf-8")
        script = place / "inventory" / "hosts"
        script.write_text(f"#!/usr/bin/env python3\nprint({json.dumps(self.inventory)!r})\n", encoding="utf-8")
        script.chmod(0o700)
        (place / "env" / "cmdline").write_text(f"{OPTIONS} {options}", encoding="utf-8")
        return place

    def run(self, playbook: str, options: str = "", **variables: Any) -> Job:
        """Run a playbook of the project as a job."""
        place = self.directory(playbook, variables, options)
        self.program("ansible-runner", "run", str(place), "-p", f"{playbook}.yml", "--ident", playbook, "-q", cwd=place)
        return read(place, playbook)

    def run_remotely(self, playbook: str, **variables: Any) -> Job:
        """Run it as on an execution node, which streams its events back."""
        place, ident = self.directory(playbook, variables), ("--ident", playbook)
        worker, back = self.scratch / "worker", self.scratch / "back"
        worker.mkdir()
        sent = self.program("ansible-runner", "transmit", str(place), "-p", f"{playbook}.yml", *ident, cwd=place)
        answered = self.program("ansible-runner", "worker", "--private-data-dir", str(worker), cwd=worker, given=sent)
        self.program("ansible-runner", "process", str(back), *ident, cwd=self.scratch, given=answered)
        return read(back, playbook)


def read(place: Path, job: str) -> Job:
    """The artifacts of a job."""
    folder = place / "artifacts" / job
    texts = [path.read_text(encoding="utf-8") for path in (folder / "job_events").glob("*.json")]
    events = sorted((json.loads(text) for text in texts), key=lambda event: int(event["counter"]))
    return Job(int((folder / "rc").read_text()), (folder / "status").read_text(), events)


def sync(project: Path, source: str, variant: str = "example", **more: str) -> subprocess.CompletedProcess[str]:
    """Update the inventory source as RunInventoryUpdate does (awx/main/tasks/jobs.py), without any ansible.cfg."""
    source_vars = json.loads(filled(server.Awx(), variant).one("inventory_sources")["source_vars"])
    (project.parent / "empty.cfg").touch()
    environment = {**controller.environment(str(project.parent)), "ANSIBLE_CONFIG": str(project.parent / "empty.cfg")}
    folder = project / source if (project / source).is_dir() else project
    return subprocess.run(
        [BIN / "ansible-inventory", "--list", "--export", "-i", project / source, "--playbook-dir", folder],
        cwd=project,
        env={**environment, **source_vars, **SYNC, **more},
        capture_output=True,
        text=True,
        check=False,
    )


@pytest.fixture(scope="module")
def awx(tmp_path_factory: pytest.TempPathFactory) -> Awx:
    """A project with a FleetConfig of two simulated hosts, and its inventory as AWX takes it from there."""
    tmp_path = tmp_path_factory.mktemp("awx")
    fleet.make(str(tmp_path), [fleet.Hosts("node", PROFILES["debian"], 2)])
    trees = {f"node-0{number}": str(tmp_path / "trees" / f"node-0{number}") for number in (1, 2)}
    own = {"ansible_connection": "sim", "ansible_python_interpreter": sys.executable}
    members = {name: {**own, "sim_tree": tree} for name, tree in trees.items()}
    isolating = {"kernelModules": {"load": ["tun"]}, "cpu": {"isolate": "2-3"}}
    pools = [
        {"name": "fra", "site": "fra", "class": "vps-host", "policy": isolating},
        {"name": "ams", "site": "ams", "class": "vps-host", "policy": {"kernelModules": {"load": ["tun"]}}},
    ]
    pools[0]["hosts"] = {"node-01": members["node-01"]}
    pools[1]["hosts"] = {"node-02": members["node-02"]}
    shutil.copytree(CHECKOUT / "docs" / "awx-project", tmp_path / "project")
    document = json.dumps({"version": 1, "pools": pools})
    (tmp_path / "project" / "fleet.json").write_text(document, encoding="utf-8")
    (tmp_path / "project" / "group_vars").mkdir()
    (tmp_path / "project" / "group_vars" / "all.yml").write_text("bcd_reboot_timeout: 600", encoding="utf-8")
    (tmp_path / "project" / "group_vars" / "bcd_pool_fra.yml").write_text("bcd_reboot_dry_run: true", encoding="utf-8")
    # AWX launches one playbook a job. A job without hosts can try them all.
    paths = sorted((tmp_path / "project").glob("*.yml"))
    plays = [{"import_playbook": path.name} for path in paths if path.stem != "node_specs"]
    (tmp_path / "project" / "every.yml").write_text(json.dumps(plays), encoding="utf-8")
    synced = sync(tmp_path / "project", "fleet.json")
    assert synced.returncode == 0
    assert synced.stderr == ""
    hosts = {name: SimulatedHost(tree) for name, tree in trees.items()}
    return Awx(tmp_path, hosts, job_inventory(json.loads(synced.stdout)))


def test_the_sync_gives_jobs_the_projects_settings(awx: Awx) -> None:
    assert awx.inventory["all"]["vars"]["bcd_reboot_timeout"] == 600


@pytest.mark.matrix
def test_a_sync_that_would_lose_the_hosts_fails(awx: Awx, tmp_path: Path) -> None:
    project = Path(shutil.copytree(awx.scratch / "project", tmp_path / "project"))
    no_collection = sync(project, "fleet.json", ANSIBLE_COLLECTIONS_PATH=str(tmp_path))
    assert no_collection.returncode != 0
    assert no_collection.stdout == ""

    # A directory may have other inventories, even one with the keys of a FleetConfig among its variables.
    (project / "inventory").mkdir()
    other = {"all": {"hosts": {"other": {}}, "vars": {"version": 1, "pools": []}}}
    (project / "inventory" / "hosts.json").write_text(json.dumps(other), encoding="utf-8")
    (project / "inventory" / "more").write_text("[spare]\nspare-01\n", encoding="utf-8")
    shutil.copy(project / "fleet.json", project / "inventory")
    mixed = json.loads(sync(project, "inventory", "directory").stdout)
    assert {"other", "spare-01", "node-01"} <= {host for group in mixed.values() for host in group.get("hosts", ())}
    (project / "inventory" / "fleet.json").rename(project / "inventory" / "prod.json")
    for source in ("inventory", "inventory/prod.json"):
        no_collection = sync(project, source, "directory", ANSIBLE_COLLECTIONS_PATH=str(tmp_path))
        assert no_collection.returncode != 0
        assert no_collection.stdout == ""
    misnamed = sync(project, "inventory", "directory")
    assert misnamed.returncode == 4
    assert misnamed.stdout == ""
    assert "prod.json is not a valid FleetConfig" in misnamed.stderr
    assert "Rename the file" in misnamed.stderr
    (project / "inventory" / "prod.json").rename(project / "inventory" / "prod")
    assert sync(project, "inventory", "directory").returncode == 4


@pytest.mark.matrix
def test_a_slice_fails_for_a_mistyped_name_and_not_for_a_host_of_another_slice(awx: Awx) -> None:
    second = awx._replace(inventory=job_inventory(awx.inventory, 2, 2))
    mistyped = second.run("plan", bcd_hosts="node-1", **SLICE)
    assert mistyped.status == "failed"
    assert "the inventory has no group or host 'node-1'" in " ".join(mistyped.printed().split())
    elsewhere = second.run("every", bcd_hosts="node-01,bcd_pool_fra", **SLICE)
    assert elsewhere.status == "successful", elsewhere.printed()
    assert elsewhere.changed() == set(), elsewhere.printed()
    assert "The AWX inventory sets" not in elsewhere.printed()


@pytest.mark.matrix
def test_a_slice_succeeds_when_the_limit_names_a_host_of_another_slice(awx: Awx) -> None:
    job = awx._replace(inventory=job_inventory(awx.inventory, 2, 2)).run("every", "-l node-01", **SLICE)
    assert job.status == "successful", job.printed()
    assert "The limit 'node-01' selects no host of this slice" in job.printed()
    assert "node-02" not in job.printed()


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("limit", "status", "hosts"),
    [
        ("node-01,node-02", "successful", ["node-02"]),
        ("bcd_pool_ams", "successful", ["node-02"]),
        ("bcd_pool_fra", "successful", []),
        ("!node-02", "successful", []),
        ("node-1", "failed", []),
    ],
)
def test_a_slice_plans_only_its_hosts_within_the_limit(awx: Awx, limit, status, hosts) -> None:
    job = awx._replace(inventory=job_inventory(awx.inventory, 2, 2)).run("plan", f"-l {limit}", **SLICE)
    assert job.status == status, job.printed()
    assert sorted({event["event_data"]["host"] for event in job.events if event["event"] == "runner_on_ok"}) == hosts


@pytest.mark.matrix
def test_without_the_plugin_such_a_slice_fails(awx: Awx, monkeypatch) -> None:
    monkeypatch.setitem(JOB, "ANSIBLE_INVENTORY_ENABLED", "script")
    job = awx._replace(inventory=job_inventory(awx.inventory, 2, 2)).run("doctor", "-l node-01", **SLICE)
    assert job.status == "failed"
    assert "no hosts to target" in " ".join(job.printed().split())


def test_a_limit_may_leave_a_group_empty_and_a_deleted_variable_is_named(awx: Awx) -> None:
    inventory = synced_inventory({"all": {"vars": {"bcd_reboot_with_holds": True}}}, awx.inventory)
    job = awx._replace(inventory=inventory).run("every", "-l node-02", bcd_hosts="bcd_pool_fra")
    assert job.status == "successful", job.printed()
    assert job.changed() == set(), job.printed()
    assert job.printed().count("The AWX inventory sets bcd_reboot_with_holds for all hosts") == 1


@pytest.mark.parametrize("playbook", ["status", pytest.param("plan", marks=pytest.mark.matrix)])
def test_with_the_guides_settings_the_next_node_gets_a_report_of_all_hosts(awx: Awx, playbook: str) -> None:
    template = named(filled(server.Awx()), "job_templates", playbook)
    variables = extra_variables(template, {})
    assert "bcd_report_dir" not in variables  # a default pod has no volume, and its user cannot write below /var/lib

    count = min(template["job_slice_count"], len(awx.hosts))
    slices = [awx._replace(inventory=job_inventory(awx.inventory, number + 1, count)) for number in range(count)]
    passed = passed_artifacts([each.run(playbook, **variables).artifacts() for each in slices])

    assert passed["bcd_fleet_summary"]["hosts"] == len(awx.hosts)
    assert passed["bcd_report"].endswith("/project/bcd-report/fleet.html")
    assert "bcd_converge_reboot_required" in passed


def test_the_workflow_hands_its_artifacts_on_although_a_host_fails(awx: Awx) -> None:
    objects = filled(server.Awx())
    workflow, template = objects.one("workflow_job_templates"), named(objects, "job_templates", "reboot")
    template["extra_vars"] = ""  # the tests' join token
    answers = extra_variables(template, {}, workflow)
    awx.hosts["node-02"].write("/etc/bcd/config.toml", "[host]\nunits = false\n")
    first = awx.run("converge", **answers)
    assert first.rc == 2, first.printed()
    assert first.status == "failed", first.printed()
    assert first.changed() == {"node-01"}, first.printed()
    assert {event["event_data"]["host"] for event in first.events if event["event"] == "runner_on_failed"} == {
        "node-02"
    }
    due = first.waiting()
    assert list(due) == ["node-01"]
    assert "reboot the node" in due["node-01"]["cpu"]

    # A node gets the artifacts of those before it as variables, which win over every other: they may steer nothing.
    handed = {**answers, **first.artifacts(), "bcd_hosts": "node-01"}
    shown = awx.run_remotely("status", **handed)
    assert shown.rc == 0, shown.printed()
    assert shown.status == "successful", shown.printed()
    assert shown.changed() == set(), shown.printed()
    assert shown.waiting() == due
    assert shown.artifacts()["bcd_fleet_summary"]["reboot_required"] == 1
    assert shown.artifacts()["bcd_report"].endswith("/project/bcd-report/fleet.html")
    # What the person who is asked for approval looks at.
    assert "reboot the node" in shown.printed()

    handed.update(shown.artifacts())
    boots = {name: host.read(BOOT_ID) for name, host in awx.hosts.items()}
    dry = awx.run("reboot", **handed)  # as the pool's variables ask
    assert dry.status == "successful", dry.printed()
    assert dry.artifacts()["bcd_reboot"]["rebooted"] == [], dry.printed()
    released = {"bcd_reboot_max_unavailable": "1", "bcd_reboot_drain": "false", "bcd_reboot_with_holds": "false"}
    reboot = awx.run("reboot", **handed, **extra_variables(template, {**released, "bcd_reboot_dry_run": "false"}))
    assert reboot.rc == 0, reboot.printed()
    assert reboot.status == "successful", reboot.printed()
    done = reboot.artifacts()["bcd_reboot"]
    assert done["rebooted"] == ["node-01"]
    assert done["proved"] == ["node-01"]
    assert done["failed"] == {}
    assert [name for name, host in awx.hosts.items() if host.read(BOOT_ID) != boots[name]] == ["node-01"]
