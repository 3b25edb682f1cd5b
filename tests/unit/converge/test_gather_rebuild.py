# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A bare host with the adopted settings gets what the adopted host has, or a note names the setting."""

from __future__ import annotations

import json
import re
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather_section import gather_section
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.cluster.control_plane import Cluster
from tests.unit.converge.test_gather import adopt, converge, forget_bcd
from tests.unit.fakes import boot_machines, kube_passes
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.whole_host import OFFERED, WholeHost
from tests.unit.lived_in.docker_server import DockerServer

DRIVER = {"nvidia-driver": {"branch": "550"}}
BUILD = OFFERED["nvidia-utils-550-server"]
COMPONENTS = ("encode", "decode", "gl", "common", "extra", "fbc1")
FIRST_GPU = {"select": {"index": 0}}
VENDOR_SOURCES = (
    "deb https://developer.download.nvidia.com/compute/cuda/repos/ubuntu2404/x86_64/ /\n"
    "deb https://nvidia.github.io/libnvidia-container/stable/deb/$(ARCH) /\n"
)
CONTAINERD_WITH_NVIDIA = """version = 2
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.nvidia]
runtime_type = "io.containerd.runc.v2"
options = {BinaryName = "/usr/bin/nvidia-container-runtime"}
"""
# For each setting, its unit's settings on the host to adopt.
CASES: dict[str, dict[str, Any]] = {
    "nvidia-driver components": {"branch": "550", "components": ["video", "display"]},
    "nvidia-driver branch": {"branch": "550"},
    "nvidia-driver open": {"branch": "550", "open": True},
    "nvidia-driver packager": {"branch": "550", "packager": "ubuntu-server"},
    "nvidia-driver version": {"version": "550.163.01"},
    "nvidia-driver hold": {"branch": "550", "hold": True},
    "nvidia-driver persistenceMode": {"branch": "550", "persistenceMode": False},
    "kernel-modules load": {"load": ["tun"]},
    "kernel-modules options": {"load": ["tun"], "options": {"tun": "debug=1"}},
    "kernel-modules blacklist": {"blacklist": ["pcspkr"]},
    "kernel-arguments arguments": {"arguments": ["nosmt"]},
    "sysctl ": {"vm.swappiness": 10},
    "hugepages pages2m": {"pages2m": 512},
    "hugepages perNuma": {"pages2m": 512, "perNuma": True},
    "hugepages transparent": {"transparent": "never"},
    "cpu governor": {"governor": "performance"},
    "cpu isolate": {"isolate": "2-3"},
    "iommu passthrough": {"passthrough": True},
    "gpu-settings powerLimitWatts": {"powerLimitWatts": 500},
    "gpu-settings ecc": {"ecc": False},
    "gpu-settings gpus": {"gpus": [{**FIRST_GPU, "powerLimitWatts": 500}]},
    "mig-layout layout": {"layout": "all-1g.10gb"},
    "mig-layout gpus": {"gpus": [{**FIRST_GPU, "layout": "3g.40gb:2"}]},
    "container-toolkit cdi": {"cdi": False},
    "container-toolkit cdiOnly": {"cdiOnly": False},
    "container-toolkit runtimes": {"runtimes": []},
    "container-toolkit version": {"version": "1.17.8"},
    "container-toolkit hold": {"hold": True},
    "container-toolkit defaultRuntime": {"defaultRuntime": True},
}
ONLY_NAMED = {"nvidia-driver version", "nvidia-driver persistenceMode", "container-toolkit version"}
# These allow or choose an action, and leave no trace on a host.
NO_TRACE = {
    "nvidia-driver allowNewKernel",
    "fabric-manager holdKernel",
    "container-toolkit forceCdiOnly",
    "mig-layout from",
    "mig-layout ignoreNewPods",
}
# These need another host. Their tests are below, in test_gather.py, and in those of their units.
ELSEWHERE = {
    *(f"nvidia-driver {name}" for name in ("repository", "holdKernel")),
    "container-toolkit repository",
    *(f"hugepages {name}" for name in ("pages1g", "pages512m", "pages16g")),
    *(f"vfio {name}" for name in ("gpus", "libvirtHook")),
    *(f"gpu-sharing {name}" for name in ("mode", "replicas")),
    *(f"k8s-join {name}" for name in ("apiServer", "caCertSha256", "joinTokenRef", "nodeIp")),
    *(f"k8s-join {name}" for name in ("labels", "taints", "kubernetesVersion", "repository")),
}


def built(units: dict[str, Any]) -> WholeHost:
    """Return a bare host after a converge, a reboot and another converge."""
    host = WholeHost(switched=False)
    names = (*(f"libnvidia-{name}" for name in COMPONENTS), "xserver-xorg-video-nvidia")
    host.shelf.carried = {**OFFERED, **{f"{name}-550-server": BUILD for name in names}}
    converge(host, units)
    boot_machines.reboot(host)
    host.boot()
    result = converge(host, units)
    assert result["section"]["state"] == "CONVERGED", result
    return host


def configured_by_hand(units: dict[str, Any]) -> WholeHost:
    host = built(units)
    forget_bcd(host)
    return host


def what_it_has(host: WholeHost) -> dict[str, Any]:
    """Describe the host without bcd's probes."""
    kernel = ("/proc/sys/vm/", "/sys/module/", "/sys/kernel/mm/", "/sys/devices/system/")
    modprobe = "".join(host.text(path) for path in host.files if path.startswith("/etc/modprobe.d/"))
    return {
        **{path: host.text(path) for path in host.files if path.startswith(kernel)},
        "arguments": set(host.text("/proc/cmdline").split()),
        "blacklist": set(re.findall("(?m)^blacklist (.*)", modprobe)),
        "packages": dict(host.shelf.installed),
        "locks": set(host.shelf.held),
        "gpus": [
            (card.power, card.ecc, card.persistence, card.mig, len(card.devices())) for card in host.machine.cards
        ],
        "containerd": host.cri(),
        "toolkit": host.text("/etc/nvidia-container-runtime/config.toml"),
        "has a CDI spec": host.exists("/etc/cdi/nvidia.json"),
    }


def named(notes: list[str]) -> set[str]:
    """Return the words for what the notes leave out, each after its unit."""
    subjects = re.findall(r"(?m)^([\w-]+): Left out (.*?)\. ", "\n".join(notes))
    return {f"{unit} {word}" for unit, subject in subjects for word in re.findall(r"\w+", subject)}


def test_every_setting_is_covered() -> None:
    settings = {f"{name} {field.wire}" for name in ORDER for field in registry.unit(name).fields}
    assert settings == {*CASES, *NO_TRACE, *ELSEWHERE}


@pytest.mark.sampled
@pytest.mark.slow
@pytest.mark.parametrize("setting", CASES)
def test_a_rebuilt_host_gets_the_setting_or_a_note_names_it(setting: str) -> None:
    unit = setting.partition(" ")[0]
    host = configured_by_hand({**DRIVER, unit: CASES[setting]})
    units, notes = gather_section(host)
    if setting in ONLY_NAMED:
        assert setting in named(notes)
    else:
        assert what_it_has(built(units)) == what_it_has(host), notes


@pytest.mark.slow
def test_a_host_with_nvidias_sources_gets_them_again() -> None:
    host = configured_by_hand({**DRIVER, "container-toolkit": {}})
    assert "container-toolkit repository" in named(gather_section(host)[1])
    host.put("/etc/apt/sources.list.d/nvidia.list", VENDOR_SOURCES)
    units, notes = adopt(host)
    assert units["container-toolkit"]["repository"] == "vendor"
    assert "repository" not in notes


@pytest.mark.slow
@pytest.mark.parametrize("is_alike", [True, False])
def test_dockers_default_runtime_is_written_unless_containerd_has_another(is_alike: bool) -> None:
    host = DockerServer()
    config = {**json.loads(host.text("/etc/docker/daemon.json")), "default-runtime": "nvidia"}
    host.put("/etc/docker/daemon.json", json.dumps(config))
    if not is_alike:
        host.put("/etc/containerd/config.toml", CONTAINERD_WITH_NVIDIA)
    host.boot()
    units, notes = gather_section(host)
    assert units["container-toolkit"].get("defaultRuntime", False) == is_alike
    assert ("container-toolkit defaultRuntime" in named(notes)) != is_alike


def test_a_lock_on_a_part_of_the_driver_is_named() -> None:
    host = configured_by_hand(DRIVER)
    host.shelf.held.add("nvidia-utils-550-server")
    assert "nvidia-driver hold" in named(gather_section(host)[1])


def test_the_sites_lock_on_the_kernel_is_named() -> None:
    host = configured_by_hand(DRIVER)
    host.shelf.installed["linux-image-generic"] = "6.8.0-88.89"
    host.shelf.held.add("linux-image-generic")
    assert "nvidia-driver holdKernel" in named(gather_section(host)[1])


def test_a_component_that_lacks_a_package_is_named() -> None:
    host = configured_by_hand({"nvidia-driver": {"branch": "550", "components": ["graphics"]}})
    del host.shelf.installed["libnvidia-extra-550-server"]
    units, notes = gather_section(host)
    assert "components" not in units["nvidia-driver"]
    assert "nvidia-driver components" in named(notes)


def test_a_driver_from_a_run_file_is_named() -> None:
    host = configured_by_hand(DRIVER)
    host.shelf.installed.clear()
    host.put("/usr/bin/nvidia-uninstall", "")
    units, notes = gather_section(host)
    assert units["nvidia-driver"]["branch"] == "550"
    assert named(notes) >= {"nvidia-driver components", "nvidia-driver repository"}


def test_a_driver_that_is_not_loaded_is_named() -> None:
    host = configured_by_hand(DRIVER)
    host.machine.unload()
    host.sync()
    assert (
        "nvidia-driver: Left out the unit. Driver 550.163.01 is installed, but not loaded." in gather_section(host)[1]
    )


@pytest.mark.slow
def test_an_applied_auto_becomes_the_hosts_branch() -> None:
    host = built(DRIVER)
    assert converge(host, {"nvidia-driver": {"branch": "auto", "hold": True}})["section"]["state"] == "CONVERGED"
    units, notes = adopt(host)
    assert units["nvidia-driver"] == {
        "branch": "550",
        "open": host.machine.flavour == "open",
        "hold": True,
        "packager": "ubuntu-server",
    }
    assert "nvidia-driver" not in notes


def test_what_the_site_added_to_a_managed_unit_is_written_or_named() -> None:
    mig = {"gpus": [{**FIRST_GPU, "layout": "off"}]}
    host = built({**DRIVER, "gpu-settings": {"ecc": True}, "mig-layout": mig})
    host.shelf.installed.update({f"libnvidia-{name}-550-server": BUILD[0] for name in ("encode", "decode")})
    for line in ("-i 0 -pl 500", "-i 1 -pl 500", "-i 1 -mig 1"):
        assert host.play(("nvidia-smi", *line.split())).rc == 0
    units, notes = gather_section(host)
    assert units["nvidia-driver"] == {"branch": "550", "components": ["video"]}
    assert units["gpu-settings"] == {"ecc": True, "powerLimitWatts": 500}
    assert [entry["layout"] for entry in units["mig-layout"]["gpus"]] == ["off", "empty"]
    assert not any(name.startswith("mig-layout") for name in named(notes))


@pytest.mark.slow
def test_each_setting_of_a_worker_is_written_or_named(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    host.programs["ip"] = lambda _host, _argv: Answer(0, "3: eth1    inet 10.0.0.5/24 scope global eth1\n")
    kube_passes.passed(host, nodeIp="10.0.0.5")
    forget_bcd(host)
    units, notes = gather_section(host)
    covered = {*named(notes), *(f"k8s-join {name}" for name in units["k8s-join"])}
    assert {f"k8s-join {field.wire}" for field in registry.unit("k8s-join").fields} <= covered
    assert units["k8s-join"]["nodeIp"] == "10.0.0.5"
