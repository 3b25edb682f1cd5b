# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A release builds and converges simulated hosts, and the working tree takes them over."""

from __future__ import annotations

import json
from dataclasses import dataclass
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import ACCEPTED_INPUT, StateFiles
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
from tests import pki
from tests.compat.hosts import (
    GPU0,
    GPU1,
    INSTALL_PROGRAM,
    NAMES_RELEASE,
    cdi_names,
    cluster_for,
    copy_trees,
    read_files,
    write_config,
)
from tests.compat.marks import newest_in_ci
from tests.compat.versions import BEFORE_2, RELEASES, Run, controller, simulated
from tests.output_schemas import FLEET_REPORT
from tests.unit.fakes.fake_host import FakeHost

ASKED = "/var/lib/bcd-hostconfig/asked.json"
# The format version in which each release writes that file, and the releases that cannot read the working tree's.
ASKED_FORMATS = {**dict.fromkeys(BEFORE_2, 1), "cc47f72f": 2}
WITH_OLDER_FORMAT = [commit for commit in RELEASES if ASKED_FORMATS[commit] < ACCEPTED_INPUT.version]
PROFILES = {"debian": "debian", "gpu": "h100", "signed": "rocky", "worker": "worker-bare"}

KERNEL_HOST = {
    "bcd_converge_generation": 3,
    "bcd_converge_units": {
        "kernel-modules": {
            "load": ["kvm_intel", "tun", "br_netfilter"],
            "options": {"kvm_intel": "nested=1"},
            "blacklist": ["floppy"],
        },
        "sysctl": {"vm.swappiness": 10, "net.bridge.bridge-nf-call-iptables": 0},
        "hugepages": {"pages2m": 64, "pages1g": 1, "perNuma": True, "transparent": "madvise"},
        "cpu": {"governor": "performance", "isolate": "2-3,6-7"},
        "iommu": {},
    },
}
GPU_HOST = {
    "bcd_converge_units": {
        "nvidia-driver": {"branch": "580"},
        "gpu-settings": {"powerLimitWatts": 500},
        "mig-layout": {"layout": "off", "gpus": [{"select": {"index": 0}, "layout": "all-3g.40gb"}]},
        "container-toolkit": {},
    },
    "bcd_devices_generation": 5,
    "bcd_devices_assignments": [
        {"allocation_id": "whole", "binding": "BINDING_HOLD", "devices": [{"id": GPU1}], "env": ["A=b c"]},
        {
            "allocation_id": "part",
            "binding": "BINDING_HOLD",
            "devices": [{"id": f"{GPU0}/gi1/ci0", "device_class": "gpu.mig"}],
        },
    ],
}
# Releases before 1.1.0 did not restore power limits at boot. Their simulated nvidia-persistenced needs no drop-in.
POWER_LIMITS = {f"/etc/systemd/system/{folder}bcd-power-limits.service" for folder in ("", "multi-user.target.wants/")}
# Releases before 1.2.0 did not restore holds or NVIDIA's spec at boot.
HOLDS_AT_BOOT = {
    "/etc/systemd/system/bcd-holds.service",
    "/etc/systemd/system/multi-user.target.wants/bcd-holds.service",
    "/etc/systemd/system-generators/bcd-holds-generator",
    "/etc/systemd/system/bcd-cdi.service",
    "/etc/systemd/system/multi-user.target.wants/bcd-cdi.service",
    "/etc/systemd/system-generators/bcd-cdi-generator",
}
# Releases up to 1.2.0 did not watch for a site's own CDI spec.
CDI_WATCH = {
    "/etc/nvidia-container-toolkit/bcd-cdi-watch.sh",
    "/etc/systemd/system-generators/bcd-cdi-watch-generator",
    "/etc/systemd/system/bcd-cdi-watch.path",
    "/etc/systemd/system/bcd-cdi-watch.service",
    "/etc/systemd/system/multi-user.target.wants/bcd-cdi-watch.path",
}
DRACUT = {"/etc/dracut.conf.d/bcd.conf"}  # nor did they configure dracut
INDEX_NAMES = {"/etc/cdi/nvidia.json", "/etc/nvidia-container-toolkit/nvidia-cdi-refresh.env"}
PRIVATE_ENV = {"/run/bcd/allocations/whole.env"}  # releases before 2.0.0 let every account read it
# The host sections that the release signs, by generation. Generation 7 is applied.
SIGNED = {6: {"sysctl": {"vm.swappiness": 1}}, 7: KERNEL_HOST["bcd_converge_units"], 8: {}}


@dataclass
class Fleet:
    """Hosts as the release left them. Tests change only copies of the trees."""

    trees: Path
    hosts: dict  # variables by host
    signed: dict  # variables of the signed host by generation
    bare: dict  # files by host before the first run
    converge: Run  # the release's second run
    status: Run
    report: Path
    lacking_power_limits: list  # the hosts to which the working tree adds POWER_LIMITS
    is_before_1_3: bool


def summarize(run, host):
    """Return the states, pending reasons, holds and events that a run reports for a host, without any wording."""
    summary = {}
    for result in run.results(host):
        section = [(result.get("section") or {}).get(key) for key in ("state", "observed_generation")]
        if "units" in result and "section" in result:
            for unit in result["units"] or ():
                summary[unit["unit"]] = [unit["state"], sorted(wait["reason"] for wait in unit["pending"])]
            summary["section"] = section
            summary["reboot"] = result.get("reboot_required", sorted((result.get("reboot") or {}).get("reasons", ())))
        if "holds" in result:
            keys = ("allocation_id", "binding", "devices", "generation")
            summary["holds"] = [{key: hold.get(key) for key in keys} for hold in result["holds"] or ()]
        if "bound" in result:
            summary["events"] = {event["id"]: event["body"] for event in result["events"]}
            summary["devices"] = [*section, result["bound"]]
    return summary


def sign_sections(release, folder, tree):
    """Pin a new root CA on the host, and return the release's envelopes as host variables by generation."""
    plane = pki.ControlPlane()
    write_config(tree, plane.config())
    key, chain = folder / "signer.key", folder / "chain.pem"
    key.write_text(plane.worker.private_pem)
    key.chmod(0o600)
    chain.write_text("".join(plane.worker.chain))
    signer = {"node_id": tree.name, "private_key": str(key), "certificates": [str(chain)]}
    tasks = [
        {"bettercompute.bcd.sign_spec": {**signer, "generation": generation, "host": section}}
        for generation, section in SIGNED.items()
    ]
    results = release.play(tasks, controller()).results("localhost")
    return {generation: {"bcd_converge_signed_spec": result["envelope"]} for generation, result in zip(SIGNED, results)}


@pytest.fixture(scope="module")
def fleet(release, tmp_path_factory):
    folder = tmp_path_factory.mktemp("upgrade")
    trees = release.build_fleet(folder, **PROFILES)
    signed = sign_sections(release, folder, trees / "signed-01")
    with cluster_for(release, folder / "cluster", trees / "worker-01") as worker:
        hosts = {
            "debian-01": KERNEL_HOST,
            "gpu-01": GPU_HOST,
            "signed-01": signed[7],
            "worker-01": worker,
        }
        release.play([INSTALL_PROGRAM], simulated(trees, {"debian-01": {}}))
        bare = {host: read_files(trees / host) for host in hosts}
        inventory = simulated(trees, hosts)
        release.play("converge", inventory)
        converge = release.play("converge", inventory)
        status = release.play("status", inventory, "-e", f"bcd_report_dir={folder}/report")
        lacking = ["gpu-01"] if release.commit in RELEASES[:2] else []
        yield Fleet(
            trees, hosts, signed, bare, converge, status, folder / "report", lacking, release.commit in RELEASES[:4]
        )


@pytest.fixture(scope="module")
def trees(fleet):
    """The copy of the hosts that the working tree keeps converged."""
    return copy_trees(fleet.trees, fleet.trees.with_name("kept"))


@pytest.fixture(scope="module")
def report(fleet):
    return copy_trees(fleet.report, fleet.report.with_name("continued-report"))


@pytest.fixture(scope="module")
def status(current, fleet, trees, report):
    return current.play("status", simulated(trees, fleet.hosts), "-e", f"bcd_report_dir={report}")


@pytest.fixture(scope="module")
def converge(current, fleet, trees, status):
    """The first run of the working tree. It follows `status`, which must see the release's state files."""
    return current.play("converge", simulated(trees, fleet.hosts))


def test_the_release_left_something_to_take_over(fleet):
    assert {host: stats["changed"] for host, stats in fleet.converge.stats.items()} == dict.fromkeys(fleet.hosts, 0)
    reported = {host: summarize(fleet.converge, host) for host in fleet.hosts}
    assert all(reported[host]["reboot"] for host in ("debian-01", "signed-01"))
    assert len(reported["gpu-01"]["holds"]) == 2
    assert reported["gpu-01"]["events"]
    assert reported["worker-01"]["k8s-join"] == ["converged", []]
    assert all(summarize(fleet.status, host) for host in fleet.hosts)


def test_the_release_wrote_its_format(release, fleet):
    asked = json.loads((fleet.trees / "debian-01" / ASKED[1:]).read_text())
    assert asked["version"] == ASKED_FORMATS[release.commit]


def test_status_reports_what_the_release_reported(fleet, status):
    for host in fleet.hosts:
        expected = summarize(fleet.status, host)
        if host in fleet.lacking_power_limits:
            expected.update({"gpu-settings": ["progressing", []], "section": ["PROGRESSING", None]})
        if host == "gpu-01":  # it lacks CDI_WATCH, or has an older script
            expected.update({"container-toolkit": ["progressing", []], "section": ["PROGRESSING", None]})
        if host == "signed-01" and fleet.is_before_1_3:  # it lacks DRACUT
            expected["kernel-modules"][0] = "progressing"
        assert summarize(status, host) == expected, host


def test_converge_only_adds_the_boot_services_and_cdi_names(release, fleet, trees, converge):
    is_before_1_2 = release.commit in RELEASES[:3]
    may_be_rewritten = NAMES_RELEASE | (INDEX_NAMES | PRIVATE_ENV if release.commit in BEFORE_2 else set())
    for host in fleet.hosts:
        assert summarize(converge, host) == summarize(fleet.converge, host), host
        before, after = read_files(fleet.trees / host), read_files(trees / host)
        added = POWER_LIMITS if host in fleet.lacking_power_limits else set()
        if host == "gpu-01":
            added = added | cdi_names("whole", "part")
        if host == "gpu-01" and fleet.is_before_1_3:
            added = added | CDI_WATCH | (HOLDS_AT_BOOT if is_before_1_2 else set())
        if host == "signed-01" and fleet.is_before_1_3:
            added = DRACUT
        assert after.keys() - before.keys() == added, host
        rewritten = {path for path in before if after.get(path) != before[path]}
        assert rewritten <= may_be_rewritten, host
        assert bool(converge.stats[host]["changed"]) == bool(added or rewritten), host
    units = [unit for result in converge.results("gpu-01") for unit in result.get("units") or ()]
    assert {step["disruption"] for unit in units for step in unit["steps"]} <= {"none"}
    old, new = (json.loads((folder / "gpu-01/etc/cdi/nvidia.json").read_text()) for folder in (fleet.trees, trees))
    if not is_before_1_2:
        assert new == old
        return
    assert [device for device in new["devices"] if not device["name"][0].isdigit()] == old["devices"]
    assert len(new["devices"]) == 2 * len(old["devices"]) - 1  # `all` has no index


def test_hosts_of_the_first_release_are_recognized_before_and_after_a_run(release, fleet, trees, converge):
    expected = release.commit == RELEASES[0]
    for tree in (folder / host for folder in (fleet.trees, trees) for host in fleet.hosts):
        host = FakeHost({ASKED: (tree / ASKED[1:]).read_text()})
        assert StateFiles(host).asked().predates_discovery is expected, tree


def test_a_generation_older_than_the_release_accepted_is_refused(current, fleet, tmp_path):
    copy_trees(fleet.trees / "signed-01", tmp_path / "signed-01")
    run = current.play("converge", simulated(tmp_path, {"signed-01": fleet.signed[6]}), check=False)
    assert run.rc != 0
    assert "generation" in run.failures()[0]
    assert read_files(tmp_path / "signed-01") == read_files(fleet.trees / "signed-01")


@pytest.mark.parametrize("release", newest_in_ci(WITH_OLDER_FORMAT), indirect=True)
def test_the_agent_of_the_release_changes_nothing_after_a_run_of_the_working_tree(release, current, fleet, tmp_path):
    copy_trees(fleet.trees / "debian-01", tmp_path / "debian-01")
    inventory = simulated(tmp_path, {"debian-01": {**KERNEL_HOST, "bcd_converge_generation": 4}})
    current.play("converge", inventory)
    (tmp_path / "debian-01/etc/sysctl.d/90-bcd.conf").unlink()  # an agent that applied anything would restore it
    before = read_files(tmp_path / "debian-01")
    asked = (tmp_path / "debian-01" / ASKED[1:]).read_text()

    run = release.play([{"ansible.builtin.command": "/usr/local/sbin/bcd agent"}], inventory, check=False)

    [agent] = run.results("debian-01")
    assert agent["rc"] == 1
    assert ASKED in agent["stdout"]
    assert read_files(tmp_path / "debian-01") == before
    assert (tmp_path / "debian-01" / ASKED[1:]).read_text() == asked


def test_events_of_the_release_can_be_acknowledged(current, fleet, tmp_path):
    copy_trees(fleet.trees / "gpu-01", tmp_path / "gpu-01")
    events = summarize(fleet.converge, "gpu-01")["events"]
    first, *others = events
    tasks = [{"bettercompute.bcd.cdi_holds": {"acknowledge": [first]}}]
    [result] = current.play(tasks, simulated(tmp_path, {"gpu-01": {}})).results("gpu-01")
    assert {event["id"]: event["body"] for event in result["events"]} == {name: events[name] for name in others}


def test_the_report_history_of_the_release_is_continued(fleet, report, converge):
    [earlier] = (fleet.report / "history").iterdir()
    assert (report / "history" / earlier.name).read_bytes() == earlier.read_bytes()
    assert len(list((report / "history").iterdir())) == 2
    changes = (report / "fleet.html").read_text().partition("Changes since")[2].partition("</ul>")[0]
    had_old_services = converge.stats["gpu-01"]["changed"]
    assert [host for host in fleet.hosts if host in changes] == (["gpu-01"] if had_old_services else [])


def test_the_report_of_the_release_is_valid_and_can_be_rendered(fleet):
    document = json.loads((fleet.report / "fleet.json").read_text())
    FLEET_REPORT.validate(document)
    page = render_page(document)
    assert [host for host in fleet.hosts if host not in page] == []


@pytest.fixture(scope="module")
def removed(release, current, fleet, converge):
    """The hosts after the working tree, and after the release, removed every unit and hold.

    This follows `converge`, because leaving the cluster affects every copy of the worker.
    """
    empty = {host: {"bcd_converge_units": {}} for host in fleet.hosts}
    empty["gpu-01"].update(bcd_devices_assignments=[], bcd_devices_generation=6)
    empty["signed-01"] = fleet.signed[8]
    named = {
        host: {**empty[host], "bcd_converge_overrides": dict.fromkeys(own.get("bcd_converge_units", ()))}
        for host, own in fleet.hosts.items()
    }
    named["gpu-01"]["bcd_devices_exclusive"] = True
    of_release = empty if release.commit in BEFORE_2 else named
    copies = []
    for version, name, hosts in ((current, "removed-by-current", named), (release, "removed-by-release", of_release)):
        copies.append(copy_trees(fleet.trees, fleet.trees.with_name(name)))
        version.play("converge", simulated(copies[-1], hosts))
    # The release ends its holds after the units, and some GPU units wait for that.
    release.play("converge", simulated(copies[-1], {"gpu-01": of_release["gpu-01"]}))
    return copies


@pytest.mark.matrix
def test_removal_leaves_what_the_release_leaves(fleet, removed):
    for host in fleet.hosts:
        left, expected = (read_files(trees / host) for trees in removed)
        managed = {path for path in read_files(fleet.trees / host) if "bcd" in path and path not in fleet.bare[host]}
        assert managed - set(expected), f"the release removed nothing from {host}"
        assert left == expected, host
