# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Whatever bcd writes, uninstall removes or lists. A new unit or file fails here until files.py knows it."""

from __future__ import annotations

import ast
import re
from fnmatch import fnmatchcase

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.uninstall import files
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG, SCRIPT, SCRIPT_MARKER
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.packages.state import HELD_FILE
from tests.tools.paths import TOP
from tests.unit.fakes import boot_machines
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.fakes.whole_host import UNITS
from tests.unit.fakes.whole_worker import WholeWorker
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.uninstallation import uninstall

ARGUMENTS = {"kernel-arguments": {"arguments": ["pci=realloc"]}}
VFIO = {"vfio": {"gpus": [{"pci": "0000:17:00.0"}], "libvirtHook": True}}
# The names in the code that are no files after an uninstallation
NO_FILES = {
    "bcd-docker-retry.service": "a generator writes it into /run",
    "bcd-paused.conf": "a host with paused clients is refused",
    "bcd*.slice": "a cgroup",
}


def converge_and_uninstall(host, monkeypatch, units, **options):
    admin = Administrator(host, monkeypatch)
    for _boot in range(2):
        result = admin.converge(units, **options)
        if result["reboot_required"]:
            boot_machines.reboot(host)
    assert result["unconverged"] == [], printed(result)
    written = {call.removeprefix("write ") for call in host.calls if call.startswith("write ")}
    enrolment = {path: host.files[path] for path in (CONFIG, SCRIPT) if path in host.files}
    kept = uninstall(host)["kept"]
    assert not any(map(host.exists, enrolment))
    assert [path for path in written if host.exists(path) and path not in kept] == []
    host.boot()
    host.files.update(enrolment)
    result = admin.converge(units, **options)
    assert result["unconverged"] == [], printed(result)
    return kept


def test_the_tests_below_cover_every_unit():
    assert {*UNITS, *ARGUMENTS, *VFIO, "k8s-join"} == set(ORDER)


@pytest.mark.slow
def test_the_files_of_a_worker(monkeypatch, cluster):
    host = WholeWorker(cluster)
    host.swap_on()
    units = {**UNITS, **ARGUMENTS, "k8s-join": host.settings()}
    kept = converge_and_uninstall(host, monkeypatch, units, secrets={host.settings()["joinTokenRef"]: cluster.token()})
    assert {"/etc/fstab", "/etc/kubernetes/kubelet.conf"} <= kept.keys()


def test_the_files_of_a_hypervisor(monkeypatch):
    host = VfioHost()
    host.put(SCRIPT, f"{SCRIPT_MARKER}\n")
    assert "/etc/bcd-vfio.sh" in converge_and_uninstall(host, monkeypatch, VFIO)
    assert f"rm -rf {files.HOOK}" in host.calls


def names_in_code():
    """Yield the file names with bcd in them, from the strings in the hosts' code and from the roles' files."""
    for path in (TOP / "plugins/module_utils").rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            is_text = isinstance(node, ast.Constant) and isinstance(node.value, str)
            if is_text and re.fullmatch(r"(/[\w.-]+)*/[\w.-]*bcd[\w.-]*\w|[\w-]*bcd[\w-]*\.[a-z]{4,}", node.value):
                yield node.value.rpartition("/")[2]
    yield from (path.name.removesuffix(".j2") for path in TOP.glob("roles/*/*/bcd-*"))


def test_every_name_in_the_code_is_known():
    patterns = [*files.REMOVED, *files.PASS_SERVICES, *files.BOOT_SERVICES, *NO_FILES, "bcd.prom"]
    patterns += [pattern for kept in files.KEPT for pattern in kept.patterns]
    known = {pattern.rpartition("/")[2] for pattern in patterns} - {"*"}
    names = set(names_in_code())
    assert {"bcd-mig.service", "bcd-agent.timer", "90-bcd.conf"} <= names
    assert [name for name in names if not any(fnmatchcase(name, pattern) for pattern in known)] == []


def test_a_damaged_record_stops_the_run_and_is_named(monkeypatch):
    host = VfioHost()
    Administrator(host, monkeypatch)
    host.put("/var/lib/bcd-hostconfig/package-locks.json", "{")
    assert "package-locks.json is not a valid state file" in uninstall(host)["msg"]


@pytest.mark.parametrize("path", ["/usr/local/sbin/bcd", "/etc/bcd/node.key"])
def test_a_file_of_the_site_stays(monkeypatch, path):
    from_site = "#!/bin/sh\n"
    host = VfioHost()
    Administrator(host, monkeypatch)
    host.put(path, from_site)
    assert uninstall(host)["kept"][path] == "bcd did not write it"
    assert host.text(path) == from_site


@pytest.mark.parametrize(("url", "is_lifted"), [("core:/stable:/v1.34/deb/", True), ("kubernetes/", False)])
def test_the_kubelet_is_unlocked_only_if_its_source_has_one_minor_release(monkeypatch, cluster, url, is_lifted):
    host = WholeWorker(cluster)
    Administrator(host, monkeypatch)
    host.play(("apt-mark", "hold", "kubelet", "kubectl"))
    HELD_FILE.save(host, ("kubelet",))
    host.put("/etc/apt/sources.list.d/bcd-kubernetes.list", f"deb https://mirror.example/{url} /\n")
    result = uninstall(host)
    assert [step for step in result["steps"] if "Unlock" in step] == (["Unlock kubelet"] if is_lifted else [])
    assert any("apt-mark unhold kubelet" in note for note in result["notes"]) != is_lifted
