# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""No output has the dummy secret (written as §) of a file that bcd reads, edits, copies or removes.

The callback and the fleet's report are made from these results.
"""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather_section import gather_section
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.file_steps import HEADER
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent.service import reapply
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.run import capture, replay
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli.output import format_report
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.foreign_diff import shown_change
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import info_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import section_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.status import status_result
from tests.gpu.model import Machine
from tests.unit.entry.helper import helped
from tests.unit.fakes import boot_machines, hold_host
from tests.unit.fakes.container_host import ContainerHost
from tests.unit.fakes.params import SECTION_OPTIONS
from tests.unit.fakes.whole_host import UNITS
from tests.unit.fakes.whole_worker import WholeWorker

SECRET = "DummyZq81x7"
TOOLKIT = {"container-toolkit": {}}
ARGUMENTS = {"kernel-arguments": {"arguments": ["tsc=reliable"]}}
RUNTIME_FILES = {
    "/etc/containerd/config.toml": (
        'version = 2 # §\n[plugins."io.containerd.grpc.v1.cri".registry.configs."a.example".auth]\nusername = "§"\n'
    ),
    "/etc/docker/daemon.json": '{"runtimes": {"site": {"path": "/bin/site", "runtimeArgs": ["-k", "§"]}}}',
    "/etc/crio/crio.conf": '[crio.runtime.runtimes.nvidia]\nruntime_path = "/usr/bin/runc"\nmonitor_env = ["A=§"]\n',
    "/etc/nvidia-container-runtime/config.toml": "# §\n",
    "/etc/nvidia-container-toolkit/nvidia-cdi-refresh.env": "PROXY=§",
    "/etc/cdi/nvidia.yaml": "cdiVersion: 0.5.0\nkind: nvidia.com/gpu\ndevices:\n- name: all\n  containerEdits:\n"
    "    env: [LICENCE=§]\n",
}
WORKER_FILES = {
    "/etc/fstab": "//a/b /b cifs user=me%§ 0 0\n/swap none swap sw 0 0 # §\n",
    "/etc/apt/sources.list.d/site.list": "deb https://§:@a.example/x stable main\ndeb https://a.example/§/x a main\n",
    "/etc/default/kubelet": "PROXY=§\nKUBELET_EXTRA_ARGS=--manifest-url-header=a:§\n",
    "/etc/systemd/system/kubelet.service.d/site.conf": "[Service]\nEnvironment=A=§\n",
    "/etc/modprobe.d/site.conf": "options site licence=§\ninstall other /bin/fetch §\n",
    "/etc/sysctl.d/site.conf": "# §\n",
}


def append(host, files):
    for path, text in files.items():
        host.put(path, (host.text(path) or "") + text.replace("§", SECRET))


def converge(units, check=False, **options):
    return section_result({**SECTION_OPTIONS, "units": units, **options}, check)


def assert_clean(**outputs):
    assert [name for name, output in outputs.items() if SECRET in json.dumps(output)] == []


def check_queries(host, units):
    """Check all that only reads the host, and that its capture replays to the same results."""
    text, warnings = capture(host, {"host": units})
    assert_clean(
        capture=text,
        helper=helped.ask(helped.SECTION, units=units, check=True),
        status=status_result(),
        doctor=doctor_result(),
        info=info_result(availability=True, labels=True),
        adopt=gather_section(host),
    )
    results, recorded, missing = replay(text)
    assert warnings == []
    assert missing == []
    assert results == recorded


def check_life_cycle(host, units, **options):
    """Plan, apply, repair and remove the units. Return what `bcd converge --diff` prints."""
    check_queries(host, units)
    plan, result = converge(units, check=True), converge(units, **options)
    assert "msg" not in result, result["msg"]
    check_queries(host, units)
    journal = []
    reapply(host, StateFiles(host), journal.append)
    assert_clean(plan=plan, result=result, journal=journal, removal=converge({}))
    return format_report(result, None, plans=False, diff=True)


def runtime_host(monkeypatch, containerd="1.7.24"):
    runtimes = {"containerd": containerd, "docker": "26.1.5", "crio": "1.31.0"}
    host = ContainerHost(Machine.from_products(["H100-80GB"], "550.163.01"), runtimes)
    host.unpack(refresh=True)
    return helped.stand_in(monkeypatch, host)


def boot_host(monkeypatch, loader):
    secrets = f"site.licence={SECRET}"
    monkeypatch.setattr(boot_machines, "LINUX", f"{boot_machines.LINUX} {secrets}")
    host = helped.stand_in(monkeypatch, boot_machines.machine(loader))
    append(host, {"/etc/default/grub": f"# §\nGRUB_CMDLINE_LINUX={secrets}\n"})
    return host


@pytest.mark.parametrize("containerd", ["1.7.24", pytest.param("2.1.4", marks=pytest.mark.slow)])
def test_the_runtimes_files(monkeypatch, containerd):
    host = runtime_host(monkeypatch, containerd)
    append(host, RUNTIME_FILES)
    shown = check_life_cycle(host, TOOLKIT)
    for change in ('"cdi": true', "+imports = [", "runtime_path = ", "+NVIDIA_CTK_CDI_OUTPUT"):
        assert change in shown
    assert SECRET in host.text("/etc/docker/daemon.json")


@pytest.mark.safeguard
@pytest.mark.parametrize("loader", ["grub", "suse", "grubby", "systemd-boot", "uki", "ostree"])
def test_the_kernels_command_line(monkeypatch, loader):
    host = boot_host(monkeypatch, loader)
    assert "tsc=reliable" in check_life_cycle(host, ARGUMENTS)
    assert SECRET in boot_machines.next_line(host)


@pytest.mark.slow
def test_a_workers_files(monkeypatch, cluster):
    host = helped.stand_in(monkeypatch, WholeWorker(cluster))
    append(host, WORKER_FILES)
    units = {**UNITS, "k8s-join": host.settings()}
    shown = check_life_cycle(host, units, secrets={host.settings()["joinTokenRef"]: cluster.token()})
    assert "-/swap none swap sw 0 0\n" in shown


def test_a_capture_lacks_the_settings_that_are_named_as_secrets(monkeypatch):
    host = boot_host(monkeypatch, "grub")
    host.put("/proc/sys/net/ipv4/tcp_fastopen_key", "0\n")
    units = {"sysctl": {"net.ipv4.tcp_fastopen_key": SECRET}, "kernel-arguments": {"arguments": [f"a.psk={SECRET}"]}}
    assert "msg" not in converge(units)
    boot_machines.reboot(host)
    text, _warnings = capture(host)
    assert_clean(capture=text)
    assert replay(text).results["host"]["todo"] == []


def test_a_bound_holds_variables():
    host = hold_host.hold_host()
    hold = hold_host.assign("a", hold_host.uuids(host)[0], env=[f"MODEL={SECRET}", f"OPTIONS=-k {SECRET}"])
    hold_host.converge_holds(host, hold)
    text, warnings = capture(host, {"devices": [hold]})
    assert_clean(capture=text)
    assert warnings == []
    assert replay(text).results["devices"]["kept"] == ["a"]


@pytest.mark.parametrize(
    ("path", "text"),
    [
        ("/etc/containerd/config.toml", "a = §\n"),
        ("/etc/containerd/config.toml", 'a = "b"§"\n'),
        ("/etc/crio/crio.conf", "§\n"),
        ("/etc/docker/daemon.json", '{"a": §}'),
        ("/etc/cdi/site.yaml", "kind: nvidia.com/gpu\nenv: [§\n"),
    ],
)
def test_a_syntax_error_names_the_line_without_quoting_it(monkeypatch, path, text):
    host = runtime_host(monkeypatch)
    append(host, {path: text})
    plan = converge(TOOLKIT, check=True)
    assert_clean(plan=plan, capture=capture(host, {"host": TOOLKIT}))
    assert f"{path} line " in json.dumps(plan)


def test_dracuts_error_lacks_the_command_line(monkeypatch):
    host = boot_host(monkeypatch, "uki")
    del host.programs["kernel-install"]
    host.programs["dracut"] = lambda _host, argv: Answer(1, "", f"{argv[-1]}\nNo space left")
    result = converge(ARGUMENTS)
    assert_clean(result=result)
    assert "No space left" in json.dumps(result)


@pytest.mark.parametrize(
    ("program", "error", "shown"),
    [
        ("apt-get", "Failed to fetch https://a/§/dists/b/InRelease  401", "https://a/.../InRelease 401"),
        ("apt-get", "Problem with MergeList /var/lib/apt/lists/a_§_Packages", "/lists/a_..."),
        ("dnf", "Curl error (6) for https://§:@a/b/repomd.xml [no host]", "https://***@a/.../repomd.xml [no"),
        ("zypper", "Access to 'https://a/b?§' denied.", "'https://a/...' denied."),
        ("dockerd", "invalid mirror: https://a:5000/§", "https://a:5000/..."),
    ],
)
def test_a_programs_error_names_the_server_but_not_the_path(monkeypatch, tmp_path, program, error, shown):
    script = tmp_path / program
    script.write_text(f'#!/bin/sh\necho "{error.replace("§", SECRET)}" >&2; exit 1\n')
    script.chmod(0o755)
    monkeypatch.setattr(Host, "which", lambda _host, _name: str(script))
    monkeypatch.setattr(Host, "file", lambda _host, _path: None)
    with pytest.raises(StepFailed) as raised:
        Host().act(run((program,), "Refresh"))
    assert_clean(message=raised.value.message)
    assert shown in raised.value.message


@pytest.mark.parametrize(
    ("path", "before", "after", "shown"),
    [
        ("/a/flags.env", 'A="§ -b --ip=1"\n', 'A="§ -b --ip=2"\n', ('A="... --ip=1"\n', 'A="... --ip=2"\n')),
        ("/a/gres.conf", "# §\nName=gpu # §\n", "# §\n# Off: Name=gpu # §\n", ("Name=gpu\n", "# Off: Name=gpu\n")),
        ("/a/99-zz-bcd.toml", "", f"{HEADER}version = 2\na = '§'\n", ("", "version = 2\n(other keys are not shown)\n")),
        ("/a/daemon.json", '{"log-opts": {"a": "§"}}', '{\n "log-opts": {\n  "a": "§"\n }\n}\n', ("", "")),
        ("/a/added-later", "§\n", "", ("(the site's content is not shown)\n", "")),
    ],
)
def test_a_diff_has_only_the_change(path, before, after, shown):
    assert shown_change(path, before, after) == shown
