# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The container-toolkit unit accepts files recorded from `nvidia-ctk runtime configure`.

The recording has a heading `### <case>` for each run, and each file that the run left behind `--- <path>`.
"""

from __future__ import annotations

import json
import re
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import toml
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit import docker
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests import captures
from tests.gpu.model import Machine
from tests.unit.fakes.container_host import CONFIG, DAEMON, NEW, OLD, ContainerHost
from tests.unit.fakes.promises import converge_unit, second_pass_is_quiet

CTK = "/etc/containerd/conf.d/99-nvidia.toml"
CRIO_CTK = "/etc/crio/crio.conf.d/99-nvidia.toml"
CRIO = "/etc/crio/crio.conf.d/99-zz-bcd-nvidia.conf"
# Where the recording's folders stand for those of a host, by their first or last letter.
FOLDERS = {"c": "/etc/containerd", "d": "/etc/docker", "r": "/etc/crio"}


def recorded(case: str) -> dict[str, str]:
    """The files that a run of the recording left, by their paths on a host."""
    [block] = [
        block
        for block in re.split(r"^### ", captures.raw("ctk_runtime_configure.txt"), flags=re.MULTILINE)
        if block.partition("\n")[0].partition(":")[0] == case
    ]
    found = {}
    for part in re.split(r"^--- ", block, flags=re.MULTILINE)[1:]:
        name, _newline, text = part.partition("\n")
        folder, _slash, rest = name.partition("/")
        text = re.sub(r"HOST/c\d", "/etc/containerd", text)
        found[f"{FOLDERS['r' if folder == 'cr' else folder[0]]}/{rest}"] = text
    return found


def host_with(files: dict[str, str], **runtimes: str) -> ContainerHost:
    return ContainerHost(Machine.from_products(["H100-80GB"]), runtimes, files)


def runtimes(text: str, plugin: str = OLD) -> Any:
    return toml.parse(text, CTK)["plugins"][plugin]["containerd"]["runtimes"]


# -- what is read of its files


def test_recorded_containerd_files_without_an_earlier_configuration_are_parsed() -> None:
    files = recorded("containerd A")
    assert toml.parse(files[CONFIG], CONFIG) == {"imports": ["/etc/containerd/conf.d/*.toml"], "version": 2}
    assert toml.parse(files[CTK], CTK) == {
        "version": 2,
        "plugins": {
            OLD: {
                "enable_cdi": True,
                "containerd": {
                    "runtimes": {
                        "nvidia": {
                            "privileged_without_host_devices": False,
                            "runtime_engine": "",
                            "runtime_root": "",
                            "runtime_type": "io.containerd.runc.v2",
                            "options": {"BinaryName": "/usr/bin/nvidia-container-runtime"},
                        }
                    }
                },
            }
        },
    }


def test_recorded_containerd_files_of_version_2_are_parsed() -> None:
    files = recorded("containerd B")
    runc = {"runtime_type": "io.containerd.runc.v2", "options": {"SystemdCgroup": True}}
    nvidia = {**runc, "options": {"BinaryName": "/usr/bin/nvidia-container-runtime", "SystemdCgroup": True}}
    assert runtimes(files[CONFIG]) == {"runc": runc}
    assert runtimes(files[CTK]) == {"nvidia": nvidia, "runc": runc}
    table = toml.parse(files[CTK], CTK)["plugins"][OLD]
    assert table["enable_cdi"] is True
    assert table["sandbox_image"] == "registry.k8s.io/pause:3.9"


def test_recorded_containerd_files_of_version_3_are_parsed() -> None:
    files = recorded("containerd C")
    assert toml.parse(files[CONFIG], CONFIG)["version"] == 3
    assert toml.parse(files[CTK], CTK)["plugins"][NEW]["containerd"]["default_runtime_name"] == "nvidia"
    assert runtimes(files[CTK], NEW) == {
        "nvidia": {
            "runtime_type": "io.containerd.runc.v2",
            "options": {"BinaryName": "/usr/bin/nvidia-container-runtime"},
        },
        "runc": {"runtime_type": "io.containerd.runc.v2"},
    }


# -- what is made of a host where it ran


def test_containerd_1_7_configured_by_nvidia_ctk_is_left_alone() -> None:
    host = host_with(recorded("containerd B"), containerd="1.7.24")
    assert converge_unit(UNIT, host, {"runtimes": ["containerd"]}).state == "converged"
    assert {path: host.text(path) for path in host.files if path.startswith("/etc/containerd")} == recorded(
        "containerd B"
    )
    assert host.restarts == []
    second_pass_is_quiet(UNIT, host, {"runtimes": ["containerd"]})


@pytest.mark.parametrize("case", ["containerd A", "containerd C"])
def test_containerd_2_x_configured_by_nvidia_ctk_is_left_alone(case: str) -> None:
    host = host_with(recorded(case), containerd="2.1.9")
    assert converge_unit(UNIT, host, {"runtimes": ["containerd"]}).state == "converged"
    assert host.restarts == []
    assert host.cri()["containerd"]["runtimes"]["runc"]["runtime_type"] == "io.containerd.runc.v2"


def test_containerd_config_version_1_is_refused() -> None:
    host = host_with(recorded("containerd D"), containerd="1.7.24")
    refused = converge_unit(UNIT, host, {"runtimes": ["containerd"]})
    assert refused.failure is not None
    assert refused.failure.reason == "Refused"
    assert "has config version 1" in refused.failure.message


def test_the_docker_configuration_matches_nvidia_ctk() -> None:
    assert docker.with_runtime({}) == json.loads(recorded("docker A")[DAEMON])
    given = {"exec-opts": ["native.cgroupdriver=systemd"], "log-driver": "journald"}
    assert docker.with_cdi(docker.with_runtime(given), False) == json.loads(recorded("docker B")[DAEMON])


@pytest.mark.parametrize("case", ["docker B", "docker D", "docker E"])
def test_docker_configured_by_nvidia_ctk_is_left_unchanged(case: str) -> None:
    host = host_with(recorded(case), docker="28.5.2")
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert host.text(DAEMON) == recorded(case)[DAEMON]
    assert host.restarts == []


def test_docker_configured_by_nvidia_ctk_without_cdi_gets_cdi() -> None:
    host = host_with(recorded("docker A"), docker="27.5.1")
    converge_unit(UNIT, host, {"cdi": False})
    assert host.text(DAEMON) == recorded("docker A")[DAEMON]
    assert host.restarts == []
    converge_unit(UNIT, host, {})
    assert json.loads(host.text(DAEMON) or "") == {
        **json.loads(recorded("docker A")[DAEMON]),
        "features": {"cdi": True},
    }
    assert host.restarts == ["docker"]


def test_a_daemon_json_that_nvidia_ctk_cannot_read_is_refused_with_its_line() -> None:
    host = host_with(recorded("docker F"), docker="28.5.2")
    refused = converge_unit(UNIT, host, {})
    assert refused.failure is not None
    assert f"{DAEMON} line " in refused.failure.message


def test_the_crio_configuration_matches_nvidia_ctk_and_an_existing_one_is_kept() -> None:
    files = recorded("crio")
    assert list(files) == [CRIO_CTK]
    path, text = CRIO_CTK, files[CRIO_CTK]
    host = host_with({}, crio="1.30.0")
    converge_unit(UNIT, host, {})
    assert toml.parse(host.text(CRIO) or "", CRIO) == toml.parse(text, path)
    host = host_with({path: text}, crio="1.30.0")
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert host.text(CRIO) is None
    assert host.restarts == []
