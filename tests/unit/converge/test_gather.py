# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Gathering a host and converging it to the result changes no live value and needs no reboot."""

from __future__ import annotations

import json
import subprocess
import sys
from importlib import import_module
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.gather_section import (
    gather_section,
    gathered_section_result,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.file_steps import HEADER
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.settings import wire_settings
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import STATE
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.unit_module import module_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.model import KUBELET_CONF, RECORD
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from tests.cluster.control_plane import Cluster
from tests.tools.paths import TOP
from tests.unit.examples import examples
from tests.unit.fakes import boot_machines, kube_passes
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.huge_host import GIANT, HALF, LARGE, SMALL, THP, HugeHost, Node, folder
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.whole_host import CPUS, UNITS, WholeHost

PLUGINS = "ansible_collections.bettercompute.bcd.plugins"
OPTIONS = ("wire_units", "known", "generation", "signed_spec", "secrets", "node_id", "site", "only", "label")


def converge(host: FakeHost, units: dict[str, Any]) -> dict[str, Any]:
    params = {**dict.fromkeys(OPTIONS), "units": units, "max_disruption": "gpu", "fail_on": "failed"}
    return section.report(
        section.converge_section(from_params(SectionOptions, params), host, StateFiles(host)), "failed"
    )


def live_values(host: Any) -> dict[str, Any]:
    """Return the kernel's files, and the state of the GPUs and services if the host has them."""
    values = {path: file.text for path, file in host.files.items() if path.startswith(("/proc/", "/sys/"))}
    values.pop("/proc/mounts", None)  # bcd mounts 1 GiB pages
    if isinstance(host, (WholeHost, KubeHost)):
        values["services"] = {unit for unit, state in host.services.state.items() if state == "active"}
        values["containerd"] = (host.running, list(host.restarts))
        values["packages"] = dict(host.shelf.installed)
    if isinstance(host, WholeHost):
        values["gpus"] = [repr(vars(card)) for card in host.machine.cards]
        values["mps"] = repr(host.machine.mps)
    return values


def adopt(host: FakeHost) -> tuple[dict[str, Any], str]:
    """Gather and converge the host, check the promise, and return the section and the notes."""
    files, calls, live = dict(host.files), list(host.calls), live_values(host)
    units, notes = gather_section(host)
    assert host.files == files, "gathering changed the host"
    assert host.calls == calls, "gathering changed the host"
    result = converge(host, units)
    assert [unit for unit in result["units"] if unit["state"] != "converged" or unit["reboot_required"]] == []
    assert live_values(host) == live
    assert not [call for call in host.calls[len(calls) :] if call.startswith("set ")]
    assert gather_section(host)[0] == units, "a second adoption differs"
    # The fake boot loaders have these two arguments, which no unit can take.
    awkward = ("kernel-arguments: Left out dyndbg.", "kernel-arguments: Left out $tuned_params.")
    return units, "\n".join(note for note in notes if not note.startswith(awkward))


def forget_bcd(host: FakeHost) -> None:
    """Turn a converged host into one that was configured by hand: no state, and the files under other names."""
    for path in list(host.files):
        if path.startswith(STATE):
            del host.files[path]
        elif path.startswith(("/etc/sysctl.d/", "/etc/mod")):
            host.put(path.replace("bcd", "site"), host.files.pop(path).text.replace(HEADER, ""))


def gpu_host(**changes: Any) -> WholeHost:
    """Return a converged and rebooted GPU host. None leaves a unit out."""
    host = WholeHost()
    units = {name: value for name, value in {**UNITS, **changes}.items() if value is not None}
    assert converge(host, units)["section"]["state"] == "CONVERGED"
    boot_machines.reboot(host)
    return host


def kernel_host(files: dict[str, str], loader: str = "grub") -> FakeHost:
    host = boot_machines.machine(loader)
    for path, text in files.items():
        host.put(path, text)
    return host


def test_a_stock_host_has_nothing_to_adopt() -> None:
    assert adopt(WholeHost()) == ({}, "")


@pytest.mark.slow
def test_a_host_that_bcd_configured_returns_its_section() -> None:
    assert adopt(gpu_host()) == (UNITS, "")


@pytest.mark.slow
def test_a_gpu_host_that_was_configured_by_hand() -> None:
    host = gpu_host(**{"gpu-sharing": None})
    forget_bcd(host)
    host.shelf.held.clear()
    host.machine.cards[1].power = 400
    first, second = ({"pci": card.pci} for card in host.machine.cards)
    units, _notes = adopt(host)
    assert units == {
        **{name: UNITS[name] for name in ("kernel-modules", "sysctl", "hugepages", "cpu", "iommu", "fabric-manager")},
        "kernel-modules": {
            **UNITS["kernel-modules"],
            "blacklist": ["nouveau", "nova_core"],
            "options": {"nouveau": "modeset=0", "tun": "debug=1"},
        },
        "nvidia-driver": {"branch": "550", "open": host.machine.flavour == "open", "packager": "ubuntu-server"},
        "gpu-settings": {
            "ecc": True,
            "gpus": [{"select": first, "powerLimitWatts": 500}, {"select": second, "powerLimitWatts": 400}],
        },
        "mig-layout": {"gpus": [{"select": first, "layout": "3g.40gb,2g.20gb:2"}, {"select": second, "layout": "off"}]},
        "container-toolkit": units["container-toolkit"],
    }
    assert units["container-toolkit"]["runtimes"] == ["containerd"]


@pytest.mark.slow
def test_adoption_leaves_the_administrators_files_unchanged() -> None:
    host = gpu_host()
    forget_bcd(host)
    own = {path: file for path, file in host.files.items() if path.startswith("/etc/") and "site" in path}
    assert {path.split("/")[2] for path in own} == {"sysctl.d", "modprobe.d", "modules-load.d"}
    adopt(host)
    assert {path: host.files.get(path) for path in own} == own


@pytest.mark.slow
@pytest.mark.parametrize("is_held", [True, False])
def test_a_driver_is_held_only_if_its_packages_are(is_held: bool) -> None:
    host = gpu_host(**{"nvidia-driver": {"branch": "550", "hold": True}, "gpu-sharing": None})
    forget_bcd(host)
    if not is_held:
        host.shelf.held.clear()
    units, notes = adopt(host)
    assert units["nvidia-driver"].get("hold") is (True if is_held else None)
    assert "Left out hold" not in notes


@pytest.mark.slow
def test_drift_on_a_managed_host_is_adopted_or_left_out() -> None:
    host = gpu_host()
    host.put("/proc/sys/vm/swappiness", "33\n")
    host.put(f"{CPUS}/cpu3/cpufreq/scaling_governor", "powersave\n")
    for card in host.machine.cards:
        card.power = 450
    units, notes = adopt(host)
    assert set(UNITS) - set(units) == {"sysctl", "cpu"}
    assert units["gpu-settings"] == {"powerLimitWatts": 450, "ecc": True}
    assert "90-bcd.conf sets 10, but the live value is 33." in notes
    assert "cpu: Left out governor. The CPUs have different ones: performance, powersave." in notes


@pytest.mark.slow
def test_a_restart_that_only_a_later_round_plans_is_left_out() -> None:
    host = gpu_host(**{"gpu-sharing": None, "container-toolkit": {"cdi": False, "runtimes": []}})
    forget_bcd(host)
    units, notes = adopt(host)
    assert units["container-toolkit"]["runtimes"] == []
    assert "container-toolkit: Left out containerd. Converging would" in notes


@pytest.mark.slow
def test_a_compute_mode_that_was_set_by_hand_gets_a_note() -> None:
    host = gpu_host(**{"gpu-sharing": None})
    host.programs["nvidia-smi"](host, ("nvidia-smi", "-i", "1", "-c", "3"))
    [note] = adopt(host)[1].splitlines()
    assert "Left out the compute mode Exclusive_Process of GPU 1." in note


@pytest.mark.parametrize("name", ["tailscale.authkey", "agent.apikey"])
def test_a_key_on_the_kernel_command_line_is_left_out(name: str) -> None:
    units, notes = gather_section(kernel_host({"/proc/cmdline": f"ro {name}=hunter2\n"}))
    assert units == {}
    assert notes == [f"kernel-arguments: Left out {name}. It may be a secret."]


@pytest.mark.slow
def test_pending_gpu_modes_are_left_out() -> None:
    host = gpu_host(**{"gpu-sharing": None, "container-toolkit": None})
    forget_bcd(host)
    host.machine.cards[1].mig_pending, host.machine.cards[1].ecc_pending = True, False
    units, notes = adopt(host)
    assert [entry["layout"] for entry in units["mig-layout"]["gpus"]] == ["3g.40gb,2g.20gb:2"]
    assert "ecc" not in units["gpu-settings"]
    assert "mig-layout: Left out GPU 1." in notes
    assert "gpu-settings: Left out the ECC mode of GPU 1." in notes


def test_sysctls_come_from_the_administrators_files() -> None:
    live = {
        "vm/swappiness": "10",
        "vm/max_map_count": "65530",
        "fs/file-max": "9",
        "kernel/core_pattern": "core",
        "kernel/domainname": "{{ lookup('pipe', 'id') }}",
        "net/ipv4/tcp_fastopen_key": "0badc0de",
        "net/ipv4/conf/eth0.1/forwarding": "1",
        "net/ipv4/tcp_rmem": "4096\t8192\t16384",
    }
    host = kernel_host({f"/proc/sys/{name}": f"{value}\n" for name, value in live.items()})
    host.put("/usr/lib/sysctl.d/50-default.conf", "fs.file-max = 9\n")
    host.put("/etc/sysctl.d/10-a.conf", "vm.swappiness = 5\nvm.max_map_count = 7\nnet.*.rp_filter = 1\nvm.gone = 1\n")
    host.put("/etc/sysctl.conf", "".join(f"{name}={value}\n" for name, value in live.items() if "max" not in name))
    units, notes = adopt(host)
    expected = {"net.ipv4.conf.eth0/1.forwarding": 1, "net.ipv4.tcp_rmem": "4096 8192 16384", "vm.swappiness": 10}
    assert units == {"sysctl": expected}
    for name in ("vm.max_map_count", "vm.gone", "kernel.core_pattern", "kernel.domainname", "the patterns in"):
        assert f"sysctl: Left out {name}" in notes
    assert "tcp_fastopen_key. Its value is a secret." in notes
    assert "0badc0de" not in notes


def test_modules_that_would_be_loaded_unloaded_or_reloaded_are_left_out() -> None:
    host = kernel_host({f"/sys/module/{name}/refcnt": "0\n" for name in ("tun", "kvm", "dummy", "floppy")})
    host.put("/sys/module/kvm/parameters/nested", "Y\n")
    host.put("/sys/module/dummy/parameters/count", "1\n")
    host.put("/etc/modules-load.d/site.conf", "# site\ntun\nvfio-pci\n../x\n")
    host.put("/usr/lib/modprobe.d/dist.conf", "blacklist dist\n")
    lines = ("options kvm nested=1", "options dummy count=2", "options iscsi password=hunter2", "install usb /bin/true")
    lines += (
        "options vnc vncpassword=hunter2 rootpw=hunter2",
        "options smb cifspass=hunter2",
    )
    host.put("/etc/modprobe.d/site.conf", "\n".join((*lines, "blacklist floppy", "blacklist pcspkr")))
    host.files["/etc/modprobe.d/private.conf"] = File("options wifi login=hunter2\n", 0o600)
    units, notes = adopt(host)
    assert units == {"kernel-modules": {"load": ["tun"], "options": {"kvm": "nested=1"}, "blacklist": ["pcspkr"]}}
    for name in ("module vfio_pci", "module ../x", "options of dummy", "module floppy", "command of usb", "of wifi"):
        assert name in notes
    assert "hunter2" not in notes


@pytest.mark.parametrize("loader", boot_machines.LOADERS)
def test_boot_arguments_must_be_running_and_configured(loader: str) -> None:
    wanted = {"cpu": {"isolate": "2-3"}, "iommu": {"passthrough": True}}
    iommu = {"/sys/class/iommu/ivhd0/x": "", "/sys/kernel/iommu_groups/0/x": ""}
    host = kernel_host(iommu, loader)
    converge(host, wanted)
    boot_machines.reboot(host)
    forget_bcd(host)
    assert adopt(host) == (wanted, "")

    typed_at_boot = kernel_host(iommu, loader)
    boot_machines.reboot(typed_at_boot, line=boot_machines.next_line(host))
    units, notes = adopt(typed_at_boot)
    assert units == {}
    assert notes.count("but the boot loader's entries do not") == 2


def test_isolation_that_would_need_a_reboot_is_left_out() -> None:
    host = kernel_host({"/etc/default/grub": 'GRUB_CMDLINE_LINUX="isolcpus=2-3"\n'})
    boot_machines.update_grub(host, ())
    boot_machines.reboot(host)
    units, notes = adopt(host)
    assert units == {}
    assert "cpu: Left out isolate. Converging would wait" in notes


@pytest.mark.slow
@settings(max_examples=examples(40), deadline=None)
@given(
    small=st.lists(st.sampled_from([0, 8, 9]), min_size=2, max_size=2),
    large=st.lists(st.integers(0, 2), min_size=2, max_size=2),
    policy=st.sampled_from(["always", "madvise", "never"]),
    sysctls=st.dictionaries(st.sampled_from("abcdef"), st.tuples(st.integers(0, 2), st.integers(0, 2))),
    managed=st.sampled_from([{}, {"hugepages": {"pages2m": 8, "perNuma": True}}, {"sysctl": {"vm.own": 1}}]),
)
def test_any_kernel_settings_survive_adoption(
    small: list[int], large: list[int], policy: str, sysctls: dict[str, tuple[int, int]], managed: dict[str, Any]
) -> None:
    host = HugeHost()
    host.put("/proc/sys/vm/own", "0\n")
    host.put("/boot/config-6.12.48-amd64", "CONFIG_TRANSPARENT_HUGEPAGE_MADVISE=y\n")
    converge(host, managed)
    for size, counts in ((SMALL, small), (LARGE, large)):
        for node, count in enumerate(counts):
            host.set(f"{folder(node, size)}/nr_hugepages", str(count))
    host.set(THP, policy)
    for name, (in_file, live) in sysctls.items():
        host.put(f"/etc/sysctl.d/{name}.conf", f"vm.{name} = {in_file}\n")
        host.put(f"/proc/sys/vm/{name}", f"{live}\n")
    units, notes = adopt(host)
    agreeing = {f"vm.{name}": live for name, (in_file, live) in sysctls.items() if in_file == live}
    assert units.get("sysctl", {}) == {**agreeing, **managed.get("sysctl", {})}
    assert units.get("hugepages", {}).get("transparent", "madvise") == policy
    host.boot()
    assert host.by_node(SMALL) == small
    assert host.by_node(LARGE) == large or ("hugepages" in managed and "Left out pages1g" in notes)  # beside perNuma


def test_the_page_sizes_of_a_64k_kernel() -> None:
    host = HugeHost((Node(65536), Node(65536)), is_64k=True)
    host.put("/proc/cmdline", "ro hugepages=4 hugepagesz=2M hugepages=0:3,1:3\n")
    host.set(f"{folder(None, HALF)}/nr_hugepages", "4")
    host.set(f"{folder(1, GIANT)}/nr_hugepages", "1")
    units, notes = adopt(host)
    assert units == {"hugepages": {"pages16g": [0, 1], "pages512m": 4}}
    assert notes == "hugepages: Left out pages2m. The kernel booted with hugepages=0:3,1:3, but has 0 pages."


@pytest.mark.slow
def test_a_worker_that_bcd_joined_keeps_its_settings(cluster: Cluster) -> None:
    host = KubeHost(cluster)
    kube_passes.passed(host)
    host.programs["systemctl"](host, ("systemctl", "stop", "kubelet.service"))
    units, notes = gather_section(host)
    assert units["k8s-join"] == host.settings()
    assert "k8s-join: Converging would start" in "\n".join(notes)
    assert kube_passes.TOKEN not in json.dumps([units, notes])


@pytest.mark.parametrize("is_prepared", [True, False])
def test_a_worker_that_someone_else_joined_is_never_reset(cluster: Cluster, is_prepared: bool) -> None:
    host = KubeHost(cluster)
    if is_prepared:
        assert kube_passes.passed(host, token="").needs  # stops before the join
    host.join_by_hand()
    host.programs["systemctl"](host, ("systemctl", "enable", "kubelet.service"))
    forget_bcd(host)
    membership = host.text(KUBELET_CONF)
    assert membership
    units, notes = adopt(host)
    assert ("k8s-join" in units) == is_prepared, notes
    assert ("k8s-join: Left out the unit." in notes) == (not is_prepared), notes
    converge(host, {})
    assert host.text(KUBELET_CONF) == membership
    assert host.text(RECORD) is None
    assert not [call for call in host.calls if "kubeadm reset" in call]


@pytest.mark.slow
@pytest.mark.needs_ansible
def test_each_modules_result_can_be_passed_back(monkeypatch: pytest.MonkeyPatch) -> None:
    from ansible.module_utils.common.arg_spec import ArgumentSpecValidator

    host = gpu_host()
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    calls, options = list(host.calls), {}
    for name in ORDER:
        result = module_result(name, registry.unit, {"state": "gathered"}, False)
        assert result["changed"] is False
        assert result["state"] == "converged"
        options[name] = result["gathered"]
    options = {name: gathered for name, gathered in options.items() if gathered is not None}
    assert host.calls == calls
    assert set(options) == set(UNITS)
    units = {}
    for name, gathered in options.items():
        spec = import_module(f"{PLUGINS}.modules.{name.replace('-', '_')}").OPTIONS
        validation = ArgumentSpecValidator(spec).validate(gathered)
        assert validation.error_messages == []
        units[name] = wire_settings(registry.unit(name).fields, validation.validated_parameters)
    assert options["gpu-settings"] == {"power_limit_watts": 500}
    live = live_values(host)
    assert converge(host, units)["section"]["state"] == "CONVERGED"
    assert live_values(host) == live


def test_a_host_whose_managed_units_are_unknown_is_not_gathered(monkeypatch: pytest.MonkeyPatch) -> None:
    host = kernel_host({f"{STATE}/applied.json": '{"version": 1, "units": {"newer": {}}}'})
    monkeypatch.setattr(machine, "open_machine", lambda: host)
    assert "Unknown unit 'newer'" in gathered_section_result()["msg"]
    host.put(f"{STATE}/applied.json", "{")
    assert "applied.json" in gathered_section_result()["msg"]
    host.user = 1000
    assert "become: true" in gathered_section_result()["msg"]


@pytest.mark.slow
def test_a_pass_imports_no_gathering_code() -> None:
    code = (
        f"import sys; from {PLUGINS}.module_utils.entry.program import request; "
        "[request.registry.unit(name) for name in request.ORDER]; "
        "print([name for name in sys.modules if 'gather' in name or 'findings' in name])"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=TOP / ".build", capture_output=True, text=True, check=True)
    assert done.stdout == "[]\n"
