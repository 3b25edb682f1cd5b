# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The README's play, which reboots with Ansible's own module: it finishes a host, or fails if no reboot can."""

from __future__ import annotations

import json
import re

import pytest
import yaml

from tests.manual import FILES
from tests.sim import controller, fleet
from tests.sim.few_hosts import build
from tests.sim.host import SimulatedHost
from tests.sim.marks import in_namespace
from tests.sim.test_manual import LARGE
from tests.sim.test_secure_boot import with_unenrolled_key
from tests.sim.tree import PROFILES, machine
from tests.tarball import install_tarball
from tests.tools.markdown import FENCE
from tests.tools.paths import TOP

pytestmark = pytest.mark.newest_core
SANDBOX_POLICY = {
    "kernelModules": {"load": ["kvm_intel", "vhost_net", "tun", "br_netfilter"], "options": {"kvm_intel": "nested=1"}},
    "hugepages": {"size": "1Gi", "count": 64, "perNuma": True},
    "cpu": {"governor": "performance", "isolate": "4-63,68-127"},
}
SANDBOX = {"sysctl": {"net.bridge.bridge-nf-call-iptables": 0, "net.bridge.bridge-nf-call-ip6tables": 0}}
GPU = {
    "nvidia-driver": {"branch": "580", "open": True},
    "fabric-manager": {},
    "mig-layout": {"from": "pool"},
    "container-toolkit": {"cdi": True},
}
AUTO = {"nvidia-driver": {"branch": "auto"}}
FLEET = {
    "plugin": "bettercompute.bcd.fleet",
    "version": 1,
    "profiles": [{"name": "sandbox", "hostConfig": SANDBOX}, {"name": "gpu", "hostConfig": GPU}],
    "pools": [
        {"name": "sandbox-fra", "site": "fra", "class": "vps-host", "profile": "sandbox", "policy": SANDBOX_POLICY},
        {
            "name": "gpu-fra",
            "site": "fra",
            "class": "gpu-host",
            "profile": "gpu",
            "policy": {"migLayout": "all-1g.10gb"},
        },
    ],
}


def boot_id(host):
    return host.read("/proc/sys/kernel/random/boot_id")


def test_every_page_has_the_same_recipe():
    _indent, _language, role = FENCE.findall((TOP / "roles/bcd_converge/README.md").read_text("utf-8"))[0]
    [readme] = yaml.safe_load(FILES["site.yml"])
    [play] = yaml.safe_load(role)
    assert play["tasks"] == readme["tasks"]
    [port] = yaml.safe_load(FILES["port.yml"])
    assert port["tasks"][: len(readme["tasks"])] == readme["tasks"]


@in_namespace
def test_one_run_finishes_both_examples_and_a_second_changes_nothing(tmp_path):
    pools = {"sandbox-01": {"bcd_pool": "sandbox-fra"}, "gpu-01": {"bcd_pool": "gpu-fra"}}
    kinds = [fleet.Hosts("sandbox", LARGE), fleet.Hosts("gpu", PROFILES["h100-bare"])]
    inventory = fleet.make(str(tmp_path / "sim"), kinds, hostvars=pools)
    sandbox, gpu = (SimulatedHost(str(tmp_path / "sim/trees" / name)) for name in pools)
    (tmp_path / "fleet.yml").write_text(json.dumps(FLEET), encoding="utf-8")
    (tmp_path / "site.yml").write_text(FILES["site.yml"], encoding="utf-8")
    installed = install_tarball(tmp_path / "installed")

    def play():
        played = controller.playbook(str(tmp_path), inventory, "site.yml", "-i", "fleet.yml", variables=installed)
        assert played.rc == 0, played.out + played.err
        return played

    sandbox_boot, gpu_boot = boot_id(sandbox), boot_id(gpu)
    play()
    assert boot_id(sandbox) != sandbox_boot
    assert sandbox.read("/sys/devices/system/cpu/isolated") == "4-63,68-127\n"
    assert sandbox.read("/sys/devices/system/node/node1/hugepages/hugepages-1048576kB/nr_hugepages") == "64\n"
    assert sandbox.read("/proc/sys/net/bridge/bridge-nf-call-ip6tables") == "0\n"
    assert boot_id(gpu) == gpu_boot
    assert re.findall(r"MIG (\S+)", gpu.run("nvidia-smi", "-L").stdout) == ["1g.10gb"] * 14
    assert "1:6" in {device["name"] for device in json.loads(gpu.read("/etc/cdi/nvidia.json"))["devices"]}

    again = play()
    assert again.out.count("changed=0") == 2, again.out
    assert "WARNING" not in again.err


@pytest.mark.matrix
@in_namespace
def test_a_host_that_no_reboot_helps_fails_and_is_not_rebooted_again(tmp_path):
    units = {"firmware": {"iommu": {}}, "mok": AUTO, "alias": AUTO}
    machines = {"firmware": machine("debian", iommu="off"), "mok": PROFILES["h100-el9"], "alias": PROFILES["h100-bare"]}
    hosts = build(tmp_path, units, machines)
    hosts.host("alias").write("/etc/modprobe.d/blacklist-nvidia.conf", "alias nvidia off\n")
    firmware = hosts.host("firmware")
    mok = with_unenrolled_key(hosts.host("mok"))
    (tmp_path / "site.yml").write_text(FILES["site.yml"], encoding="utf-8")

    def play(*options):
        return controller.playbook(str(tmp_path), hosts.inventory, "site.yml", *options)

    first_boot = boot_id(firmware)
    mok_boot = boot_id(mok)
    assert play("--check", "--limit=firmware").rc == 0
    failed = play().out
    assert failed.count("failed=1") == 3, failed
    assert "blacklist-nvidia.conf" in failed
    assert "mokutil --import" in failed
    assert boot_id(mok) == mok_boot
    second_boot = boot_id(firmware)
    assert second_boot != first_boot

    again = play("--limit=firmware")
    assert again.rc == 2
    assert "disabled in the firmware" in " ".join(again.out.split())
    assert boot_id(firmware) == second_boot


def play_readme(tmp_path, hosts, *options):
    (tmp_path / "site.yml").write_text(FILES["site.yml"], encoding="utf-8")
    return controller.playbook(str(tmp_path), hosts.inventory, "site.yml", *options)


@pytest.mark.matrix
@in_namespace
def test_a_host_that_needs_two_reboots_is_finished(tmp_path):
    hosts = build(tmp_path, {"gpu": {**AUTO, "gpu-settings": {"ecc": False}}}, {"gpu": PROFILES["h100-bare"]})
    gpu = hosts.host("gpu")
    assert gpu.run("modprobe", "nouveau").returncode == 0
    gpu.hold_module("nouveau", 1)

    played = play_readme(tmp_path, hosts)
    assert played.rc == 0, played.out + played.err
    assert len(re.findall(r"TASK \[.* : Reboot.*\nchanged", played.out)) == 2, played.out
    modes = gpu.run("nvidia-smi", "--query-gpu=ecc.mode.current", "--format=csv,noheader").stdout
    assert modes.split() == ["Disabled", "Disabled"]


@in_namespace
def test_a_host_with_a_job_stays_up_and_fails_until_the_job_has_ended(tmp_path):
    hosts = build(tmp_path, {"gpu": {"kernel-arguments": {"arguments": ["nosmt"]}}}, {"gpu": PROFILES["h100"]})
    gpu = hosts.host("gpu")
    with gpu.gpus() as gpus:
        gpus.occupy(0, 4242, "python3")
    first_boot = boot_id(gpu)

    played = play_readme(tmp_path, hosts)
    assert played.rc == 2, played.out
    assert "A reboot now would end process 4242" in " ".join(played.err.split())
    assert "A reboot would end process 4242 (python3). kernel-arguments: " in " ".join(played.out.split())
    assert boot_id(gpu) == first_boot

    with gpu.gpus() as gpus:
        gpus.cards[0].processes.clear()
    played = play_readme(tmp_path, hosts)
    assert played.rc == 0, played.out
    assert "nosmt" in gpu.read("/proc/cmdline").split()


def start_service(host, name):
    host.write("/proc/4300/cgroup", f"0::/system.slice/{name}.service\n")
    host.write("/proc/4300/cmdline", "worker\0")
    host.write("/proc/4300/comm", "worker\n")
    host.write("/proc/4300/stat", "4300 (worker) S" + " 1" * 50)


MODULE_PLAY = """
- hosts: all
  tasks:
    - bettercompute.bcd.kernel_arguments: {arguments: [nosmt]}
      register: result
    - ansible.builtin.reboot:
      when: result.reboot_now
"""


@in_namespace
@pytest.mark.matrix
@pytest.mark.parametrize(
    ("play", "options"),
    [
        (FILES["site.yml"], ["-e", "bcd_maintenance_jobs=que*"]),
        (FILES["site.yml"], ["-e", "bcd_patch_jobs=queue", "-e", "bcd_program_pass=false"]),
        (MODULE_PLAY, ["-e", "bcd_maintenance_jobs=queue", "-e", "bcd_program_pass=false"]),
    ],
    ids=["the role", "the role as a module", "a unit's module"],
)
def test_no_play_reboots_under_a_declared_job(tmp_path, play, options):
    hosts = build(tmp_path, {"cpu": {"kernel-arguments": {"arguments": ["nosmt"]}}}, {"cpu": machine("debian")})
    host = hosts.host("cpu")
    start_service(host, "queue")
    (tmp_path / "site.yml").write_text(play, encoding="utf-8")
    first_boot = boot_id(host)

    played = controller.playbook(str(tmp_path), hosts.inventory, "site.yml", *options)
    assert "A reboot now would end service queue.service" in " ".join(played.err.split())
    assert boot_id(host) == first_boot

    played = controller.playbook(str(tmp_path), hosts.inventory, "site.yml")
    assert played.rc == 0, played.out + played.err
    assert "nosmt" in host.read("/proc/cmdline").split()
