# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The GPUs, packages and container runtimes of a simulated host behave as the real tools are documented to."""

from __future__ import annotations

import json
import os
from itertools import product
from pathlib import Path

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.lineage import stem_of
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.names import COMPONENTS
from tests.sim import containers, packages, repositories
from tests.sim import machine as files
from tests.sim.gpu_profiles import PROFILES

from .conftest import Maker

pytestmark = pytest.mark.matrix

FORMAT = "${db:Status-Abbrev}|${Package}|${Version}\\n"
SERVER = "nvidia-headless-580-server-open=580.95.05-0ubuntu0.24.04.1"


def test_a_bare_host_has_gpus_on_the_bus_and_no_driver(make: Maker) -> None:
    host = make("h100-bare")
    assert host.read("/sys/bus/pci/devices/0000:17:00.0/vendor") == "0x10de\n"
    assert host.read("/proc/driver/nvidia/version") is None
    assert host.run("modprobe", "nvidia").returncode == 1
    assert host.run("modinfo", "nvidia").returncode == 1
    assert host.run("nvidia-smi", "-L").returncode == 127


def test_packages_install_the_driver_without_loading_its_module(make: Maker) -> None:
    host = make("h100-bare")
    done = host.run("apt-get", "-y", "install", SERVER, "nvidia-utils-580-server=580.95.05-0ubuntu0.24.04.1")
    assert done.returncode == 0, done.stderr
    assert host.run("modinfo", "nvidia").stdout.splitlines()[1:4] == [
        "version:        580.95.05",
        "supported:      external",
        "license:        Dual MIT/GPL",
    ]
    assert host.run("nvidia-smi", "-L").returncode == 9  # the module is not loaded
    for name in ("nvidia", "nvidia_uvm"):
        assert host.run("modprobe", name).returncode == 0
    assert "Open Kernel Module for x86_64  580.95.05  " in (host.read("/proc/driver/nvidia/version") or "")
    assert len(host.run("nvidia-smi", "-L").stdout.splitlines()) == 2
    assert files.there(host.tree, "/dev/nvidia-uvm")
    assert host.run("rmmod", "nvidia").stderr == "rmmod: ERROR: Module nvidia is in use by: nvidia_uvm\n"

    # A newer library over the loaded module.
    upgrade = [
        one.replace("95.05", "105.08") for one in (SERVER, "libnvidia-compute-580-server=580.95.05-0ubuntu0.24.04.1")
    ]
    assert host.run("apt-get", "-y", "install", *upgrade).returncode == 0
    assert host.run("nvidia-smi", "-L").returncode == 18
    host.reboot()
    assert host.run("nvidia-smi", "-L").returncode == 0


@pytest.mark.parametrize(("profile", "family"), [("h100-bare", "ubuntu"), ("h100-el9", "rhel")])
def test_every_component_is_offered_for_every_driver(profile: str, family: str) -> None:
    machine = PROFILES[profile]
    index = repositories.offered(machine.distribution, machine.kernel)
    offered = {(stem_of(one.name), packages.upstream(one.version)) for one in index}
    names = [name for component in COMPONENTS.values() for name in component[family]]
    assert set(product(names, repositories.DRIVERS)) <= offered


def test_rocky_offers_dkms(make: Maker) -> None:
    host = make("h100-el9")
    assert host.run("dnf", "-y", "install", "dkms").returncode == 0
    assert host.run("rpm", "-q", "dkms").returncode == 0


def test_device_nodes_are_linked_by_nvidia_ctk_and_by_a_udev_rule_after_boot(make: Maker) -> None:
    host = make("h100")
    link = f"{host.tree}/dev/char/195:0"
    command = ("nvidia-ctk", "system", "create-dev-char-symlinks", "--create-all")
    assert host.run(*command).returncode == 0
    assert os.readlink(link) == "/dev/nvidia0"
    host.reboot()
    assert not os.path.lexists(link)
    rule = f'ACTION=="add", SUBSYSTEM=="module", KERNEL=="nvidia_uvm", RUN+="/usr/bin/{" ".join(command)}"\n'
    files.put(host.tree, "/etc/udev/rules.d/72-x.rules", rule)
    host.reboot()
    assert os.readlink(link) == "/dev/nvidia0"


def test_apt_reports_held_packages_and_planned_removals(make: Maker) -> None:
    host = make("a100")
    name = "nvidia-utils-580-server"
    older = host.run("apt-get", "-s", "-y", "install", f"{name}=580.95.05-0ubuntu0.24.04.1")
    said = "E: Packages were downgraded and -y was used without --allow-downgrades.\n"
    assert older.returncode == 100
    assert older.stderr == said
    assert host.run("apt-mark", "hold", name).returncode == 0
    shown = host.run("dpkg-query", "-W", "-f", FORMAT, "nvidia-utils-*", "nvidia-none")
    assert shown.returncode == 1
    assert shown.stdout == f"hi |{name}|580.105.08-0ubuntu0.24.04.1\n"
    assert shown.stderr == "dpkg-query: no packages found matching nvidia-none\n"
    paper = host.run("apt-get", "-s", "-y", "install", "nvidia-utils-550-server", "--allow-change-held-packages")
    assert f"Remv {name} [580.105.08-0ubuntu0.24.04.1]" in paper.stdout.splitlines()
    assert host.run("apt-get", "-y", "install", "nvidia-utils-550-server").returncode == 100
    missing = host.run("apt-get", "-y", "install", "nvidia-utils-999-server")
    assert missing.returncode == 100
    assert missing.stderr == "E: Unable to locate package nvidia-utils-999-server\n"
    madison = host.run("apt-cache", "madison", "nvidia-fabricmanager-580").stdout.splitlines()
    assert [line.split(" | ")[1] for line in madison] == ["580.105.08-0ubuntu0.24.04.1", "580.95.05-0ubuntu0.24.04.1"]


def test_a_reboot_destroys_instances_and_a_service_recreates_them(make: Maker) -> None:
    host = make("h100")
    for line in ("-i 0 -mig 1", "mig -i 0 -cgi 3g.40gb -C", "-i 0 -pl 500", "-i 1 -pm 1", "-i 1 -pl 500"):
        assert host.run("nvidia-smi", *line.split()).returncode == 0
    with host.gpus() as gpus:
        # Ubuntu's daemon leaves persistence mode off, so the idle GPU 0 has lost its limit.
        assert gpus.instances(0) == ["3g.40gb"]
        assert [card.power for card in gpus.cards] == [700, 500]
    host.write(
        "/etc/systemd/system/again.service",
        "[Service]\nType=oneshot\nExecStart=/usr/local/sbin/nvidia-smi -i 0 -mig 1\n"
        "ExecStart=-/usr/local/sbin/nvidia-smi mig -i 0 -cgi 7g.80gb -C\n[Install]\nWantedBy=multi-user.target\n",
    )
    assert host.run("systemctl", "enable", "again").returncode == 0
    host.reboot()
    with host.gpus() as gpus:
        assert gpus.instances(0) == ["7g.80gb"]
        assert gpus.cards[1].power == 700
        assert gpus.clients == ["nvidia-persistenced"]


def test_a_process_keeps_its_gpu_and_the_module_busy(make: Maker) -> None:
    host = make("rtx")
    with host.gpus() as gpus:
        gpus.occupy(1, pid=4242, name="train")
    assert "/dev/nvidia1" in [str(link.readlink()) for link in Path(host.tree, "proc/4242/fd").iterdir()]
    assert host.read("/proc/4242/comm") == "train\n"
    assert host.run("modprobe", "-r", "nvidia_uvm").stderr == "modprobe: FATAL: Module nvidia_uvm is in use.\n"
    with host.gpus() as gpus:
        gpus.free(1)
    assert files.names(host.tree, "/proc/4242") == []
    assert host.run("modprobe", "-r", "nvidia_uvm").returncode == 0


def test_mps_is_addressed_by_its_pipe_directory(make: Maker) -> None:
    host = make("rtx")
    ask = ("env", "CUDA_MPS_PIPE_DIRECTORY=/run/mps", "nvidia-cuda-mps-control")
    assert host.run(*ask, stdin="get_server_list\n").stdout == "Cannot find MPS control daemon process\n"
    assert host.run(*ask, "-d").returncode == 0
    assert host.run(*ask, "-d").stdout == "An instance of this daemon is already running\n"
    lines = "set_default_active_thread_percentage 25\nset_default_active_thread_percentage 0\nbogus\n"
    assert host.run(*ask, stdin=lines).stdout == '25.0\n25.0\nUnknown command "bogus"\n'
    assert host.run(*ask, stdin="quit\n").returncode == 0
    assert host.run(*ask, stdin="get_server_list\n").returncode == 1


def test_containerd_1_replaces_a_whole_table_and_2_merges_keys() -> None:
    name = containers.OLD_CRI
    first = containers.parse(containers.FIRST)
    drop_in = containers.parse(f'version = 2\n[plugins."{name}"]\nenable_cdi = true\n')
    old = containers._merged([("a", first), ("b", drop_in)], modern=False)["plugins"][name]
    assert old["enable_cdi"] is True
    assert old["registry"]["config_path"] == ""
    modern = first["plugins"][name], drop_in["plugins"][name]
    tables = [(str(at), {"version": 3, "plugins": {containers.NEW_CRI: one}}) for at, one in enumerate(modern)]
    new = containers._merged(tables, modern=True)["plugins"][containers.NEW_CRI]
    assert new["enable_cdi"] is True
    assert new["registry"]["config_path"] == "/etc/containerd/certs.d"


def test_dockerd_validates_its_file(make: Maker) -> None:
    host = make("rtx", runtimes=(("docker", "28.2.2"),))
    host.write("/root/daemon.json", json.dumps({"features": {"cdi": True}}))
    good = host.run("dockerd", "--validate", "--config-file=/root/daemon.json")
    assert good.returncode == 0
    assert good.stderr == "configuration OK\n"
    host.write("/root/daemon.json", "{")
    assert host.run("dockerd", "--validate", "--config-file=/root/daemon.json").returncode == 1
