# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The output in the manual's pages on operations, from their own input and the real modules."""

from __future__ import annotations

from contextlib import ExitStack

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.plain_lines import format_lines
from tests.cluster.control_plane import Cluster
from tests.manual import FILES, commands, readme_units, texts
from tests.shown_output import assert_shown, excerpt
from tests.unit.fakes import sick_host
from tests.unit.fakes.gres_host import Node, gres
from tests.unit.fakes.hold_host import hold_host
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.kube_worker import KubeWorker
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.sections import HALVES, on
from tests.unit.lived_in.system_update import publish_updates

pytestmark = pytest.mark.slow

ROLLOUT = "maintenance: Roll out a driver"
POOL = yaml.safe_load(FILES["group_vars/all/rollout.yml"])
UNINDENTED = r"^\S"


def inventory(name):
    return yaml.safe_load(FILES[name])["all"]


def extra_vars(words):
    return dict(value.split("=") for flag, value in zip(words, words[1:]) if flag == "-e")


def pass_report(result, host=NAME, planned=False):
    report = PassReport()
    assert report.add(host, result, planned)
    return report.lines()


@pytest.fixture
def pool(monkeypatch, tmp_path):
    """Four workers with driver 580. Each has a cluster of its own, because all their Nodes have the same name."""
    with ExitStack() as clusters:
        hosts = {}
        for name in ("gpu-01", "gpu-02", "gpu-03", "gpu-04"):
            cluster = clusters.enter_context(Cluster())
            cluster.token()
            hosts[name] = KubeWorker(cluster)
        workers = Pool(POOL["bcd_pool"], hosts, monkeypatch, tmp_path)
        earlier = workers.run("rollout", bcd_converge_units=readme_units("580"))
        assert earlier.stats["changed"] == list(hosts)
        for host in hosts.values():
            host.next_branch = "595"
        yield workers


def play(pool, words, **more):
    """Run a command line on gpus.yml, with branch 595."""
    assert words[1:3] == ["-i", "gpus.yml"]
    variables = {**inventory("gpus.yml")["vars"], "bcd_converge_units": readme_units("595")}
    variables.update({**POOL, **extra_vars(words), **more})
    del variables["ansible_become"]
    run = pool.run(words[3].rpartition(".")[2], argv=words, check="--check" in words, **variables)
    assert not run.error
    return run


def canary_and_summary(run):
    return "\n".join((format_lines(line for line in run.said if line.startswith(NAME)), "...", run.last_screen))


def test_a_rollout_and_then_patch_day(pool):
    preview, rollout = commands(ROLLOUT, "ansible-playbook")
    assert_shown("rollout-waves", play(pool, preview).last_screen)
    run = play(pool, rollout)
    assert run.stats["changed"] == list(pool.hosts), run.printed
    assert_shown("rollout-good", canary_and_summary(run))

    preview, words = commands("patching: Preview and patch", "ansible-playbook")
    for host in pool.hosts.values():
        publish_updates(host, driver=False)
    assert_shown("patch-preview", play(pool, preview).last_screen)
    run = play(pool, words)
    assert run.stats["rebooted"] == list(pool.hosts), run.printed
    assert_shown("patch-day", run.last_screen)


def test_a_bad_driver_stops_at_the_canary_and_converge_holds_it_back(pool):
    canary = pool.hosts[NAME]
    canary.machine.cards[0].cuda = f"46@{canary.next_version}"
    _preview, rollout = commands(ROLLOUT, "ansible-playbook")
    assert_shown("rollout-stopped", play(pool, rollout).last_screen)

    pool.select("gpu-02")
    driver, *_others = pool.admin.converge(readme_units("595"))["units"]
    assert [wait["reason"] for wait in driver["pending"]] == ["HeldBack"]


def test_a_reboot_and_a_reset(pool):
    play(pool, commands(ROLLOUT, "ansible-playbook")[-1])
    pool.select(NAME)
    overrides = yaml.safe_load(texts("maintenance: Reboot hosts", "yaml")[0])["bcd_converge_overrides"]
    pool.admin.converge({**readme_units("595"), **overrides})
    words = commands("maintenance: Reboot hosts", "ansible-playbook")[-1]
    run = play(pool, words)
    assert run.stats["rebooted"] == [NAME], run.printed
    assert_shown("reboot-done", excerpt(run.last_screen, "^Rebooted", "^Next"))

    pool.select(NAME)
    sick_host.xid(pool.host, 0, 119)
    [words] = commands("maintenance: Reset GPUs", "ansible-playbook")
    run = play(pool, words)
    assert run.stats["reset"] == [NAME], run.printed
    assert_shown("reset-done", excerpt(run.last_screen, "^Reset", "^Next"))


@on("slurm")
def test_the_plan_of_mps(site, admin):
    site.run_module("slurm_node", False, {"state": "drained", "timeout": 60})
    report = pass_report(admin.plan({"gpu-sharing": {"mode": "mps", "replicas": 8}}), planned=True)
    assert "Start bcd-mps.service" in "\n".join(report)


def test_gres_conf_waits_for_slurmctld(tmp_path):
    [wait] = gres(Node(hold_host(), tmp_path).host, exclude=[{"index": 0}]).pending
    assert "The node stays drained, with slurmd stopped. Set Gres=gpu:h100_80gb_hbm3:1 for" in wait.message


@on("docker")
def test_a_hold_is_bound_and_blocks_a_layout(host, admin, site):
    for container in host.containers:
        assert host.play(("docker", "stop", container.name)).rc == 0
    host.pause("netdata.service")
    toolkit = {"container-toolkit": {"cdiOnly": False}}
    admin.converge(toolkit)
    assignments = inventory("holds.yml")["hosts"][NAME]["bcd_devices_assignments"]
    assert_shown(
        "hold-bound", format_lines(pass_report(site.run_module("cdi_holds", False, {"assignments": assignments})))
    )
    report = "\n".join(pass_report(admin.converge({**toolkit, **HALVES})))
    assert "allocation llm holds GPU-00000000" in " ".join(report.split())


@on("kubernetes")
@pytest.mark.usefixtures("admin")
def test_health(host):
    [words] = commands("health: Check the GPUs", "ansible-playbook")
    sick_host.xid(host, 0, 95, "pid=9962, name=python3, Uncontained: FBHUB. RST: Yes, D-RST: No")
    result = sick_host.check(expected_gpus=int(extra_vars(words)["bcd_health_expected_gpus"]))
    assert_shown("health-sick", format_lines(result["report"]))


@on("kubernetes")
def test_verify(host, site):
    [words] = commands("health: Verify that the GPUs work", "ansible-playbook")
    host.drain_pods()
    result = site.run_module("gpu_verify", False, {"expected_gpus": extra_vars(words)["bcd_verify_expected_gpus"]})
    assert_shown("verify-passed", format_lines([*result["report"], result["summary"]]))


@on("kubernetes")
@pytest.mark.usefixtures("admin")
def test_the_doctor_finds_the_kubelet(host):
    assert_shown("doctor-kubelet", excerpt(format_lines(doctor_result()["report"]), "^ok +kubelet ", UNINDENTED))


@on("docker")
def test_the_doctor_after_a_system_update(host, site):
    variables = inventory("gpus.yml")["vars"] | yaml.safe_load(FILES["group_vars/all/workloads.yml"])
    variables["bcd_converge_units"] = {"nvidia-driver": {"branch": "580"}}  # without `hold`
    del variables["ansible_become"]
    assert site.run("rollout", **variables).stats["changed"] == [NAME]
    host.upgrade_driver()
    *findings, total = doctor_result()["report"]
    mismatch = excerpt(format_lines(findings), "^failure +gpus ", UNINDENTED)
    assert_shown("doctor-mismatch", f"{mismatch}\n...\n{total}")


def test_the_plan_of_a_join(monkeypatch):
    [name] = inventory("workers.yml")["hosts"]
    with Cluster() as cluster:
        host = KubeHost(cluster, installed=False, containerd="", name=name)
        units = inventory("workers.yml")["vars"]["bcd_converge_units"]
        example = units["k8s-join"]["apiServer"]
        units["k8s-join"].update(apiServer=cluster.url, caCertSha256=cluster.pin)
        lines = pass_report(Administrator(host, monkeypatch).plan(units), name, planned=True)
        plan = "\n".join(lines).replace(cluster.url, example)
    assert f"Join {example} as {name}" in plan
