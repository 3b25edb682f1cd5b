# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A host works after uninstall, a system update and a boot, and can be converged again."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from ansible_collections.bettercompute.bcd.plugins.action._uninstall import ActionModule
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import lease
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import dra
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.slurm import drain
from tests.unit.fakes import sick_host
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.gres_host import CONF
from tests.unit.fakes.params import HOLDS_OPTIONS
from tests.unit.fakes.promises import converge_unit
from tests.unit.life.advice import run_slurm_gres
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.system_update import DRIVER_UPDATES, system_update, use_prebuilt_modules
from tests.unit.lived_in.uninstallation import run_module, uninstall

FABRIC = {"fabric-manager": {}}
TOOLKIT = {"container-toolkit": {"cdiOnly": False, "hold": True}}
SETTINGS = {"sysctl": {"vm.swappiness": 10}, "gpu-settings": {"powerLimitWatts": 350}}
MIG = {"mig-layout": {"layout": "all-3g.40gb"}}
MPS = {"gpu-sharing": {"mode": "mps", "replicas": 2}}
FABRIC_PACKAGE = "nvidia-fabricmanager"


def on(*hosts):
    return pytest.mark.parametrize("host", hosts, indirect=True)


def locked_driver(host):
    return {"nvidia-driver": {"branch": str(host.machine.branch), "hold": True}}


def converge(admin, units):
    return admin.finish(units, admin.converge(units))


def hold(host, admin, *allocations):
    devices = [{"id": host.machine.cards[1].uuid}]
    assignments = [{"allocation_id": name, "binding": "BINDING_HOLD", "devices": devices} for name in allocations]
    result = admin.module("cdi_holds", **{**HOLDS_OPTIONS, "assignments": assignments, "exclusive": True})
    assert result["section"]["state"] == "CONVERGED", result


def gpus(host):
    cards = host.machine.cards
    return [(card.power, host.machine.instances(card.minor)) for card in cards], bool(host.machine.mps)


def assert_lasts(host):
    """The host works as before: now, after a boot, and after an update and its boot."""
    before = gpus(host)
    host.interrupted.clear()
    result = uninstall(host)
    assert "msg" not in result
    assert host.interrupted == []
    assert host.faults() == []
    assert gpus(host) == before
    host.boot()
    assert host.faults() == []
    assert gpus(host) == before
    system_update(host)
    host.boot()
    assert host.faults() == []
    assert gpus(host) == before
    return result


@pytest.mark.slow
def test_each_host_lasts_and_can_be_converged_again(host, admin, request):
    units = {**SETTINGS, **FABRIC, **locked_driver(host)}
    if "operator" not in request.node.name:
        units.update(TOOLKIT)
    units = converge(admin, units)
    locks = set(host.apt.held)
    assert_lasts(host)
    assert not host.apt.held
    assert host.machine.loaded == DRIVER_UPDATES[host.machine.branch]
    converge(admin, units)
    assert len(host.apt.held) >= len(locks) > 0
    assert host.faults() == []


@pytest.mark.slow
@pytest.mark.parametrize(
    ("host", "more"), [("docker", MIG), ("kubernetes", MIG), ("slurm", MIG), ("kubernetes", MPS)], indirect=["host"]
)
def test_shared_gpus_last(host, admin, more):
    units = converge(admin, {**FABRIC, **TOOLKIT, **more})
    assert_lasts(host)
    before = gpus(host)
    converge(admin, units)
    assert host.faults() == []
    assert gpus(host) == before


@pytest.mark.slow
@on("slurm")
def test_slurm_keeps_its_gpus(host, admin):
    converge(admin, FABRIC)
    host.drain()
    assert run_slurm_gres()["state"] == "converged"
    host.resume()
    text = host.text(CONF)
    kept = assert_lasts(host)["kept"]
    assert {CONF, "/etc/slurm/bcd-task-prolog"} <= kept.keys()
    assert run_slurm_gres()["state"] == "converged"
    assert host.text(CONF) == text


@on("docker")
def test_a_prebuilt_module_moves_with_its_kernel(host, admin):
    use_prebuilt_modules(host)
    converge(admin, locked_driver(host))
    assert "linux-generic" in host.apt.held
    assert_lasts(host)
    assert not host.apt.held


@pytest.mark.slow
@on("docker")
def test_a_lock_of_the_site_stays(host, admin):
    host.play(("apt-mark", "hold", "linux-generic", "nvidia-container-toolkit"))
    converge(admin, {**TOOLKIT, **locked_driver(host)})
    assert_lasts(host)
    assert set(host.apt.held) == {"linux-generic", "nvidia-container-toolkit"}


@pytest.mark.parametrize(
    ("host", "package"), [("slurm", FABRIC_PACKAGE), ("docker", "linux-generic")], indirect=["host"]
)
def test_locks_stay_with_one_of_the_site_that_they_are_tied_to(host, admin, package):
    if package == "linux-generic":
        use_prebuilt_modules(host)
    host.play(("apt-mark", "hold", package))
    converge(admin, {**FABRIC, **locked_driver(host)})
    held = set(host.apt.held)
    [note] = assert_lasts(host)["notes"]
    assert set(host.apt.held) == held
    host.play(tuple(note.rpartition("run: ")[2].split()))
    assert set(host.apt.held) == {package}


@pytest.mark.safeguard
@on("slurm")
@pytest.mark.parametrize(
    "command", ["apt-mark hold nvidia-driver-580-open", "apt-get -y purge nvidia-driver-pinning-580"]
)
def test_fabric_manager_is_not_left_to_drift_from_the_driver(host, admin, command):
    assert host.play(tuple(command.split())).rc == 0
    converge(admin, FABRIC)
    assert "hold: true" in uninstall(host)["msg"]
    converge(admin, {**FABRIC, **locked_driver(host)})
    assert "now yours" in uninstall(host)["notes"][0]
    system_update(host)
    host.boot()
    assert host.cuda_devices()


@pytest.mark.slow
@on("slurm")
def test_fabric_manager_first_follows_an_updated_driver(host, admin, site):
    converge(admin, FABRIC)
    system_update(host)
    assert "reboot -e bcd_reboot_if_needed=true" in uninstall(host)["msg"]
    assert_done(site.run("reboot", if_needed=True))
    assert_lasts(host)


@on("slurm")
def test_a_drop_in_starts_a_fabric_manager_that_its_update_would_disable(host, admin):
    converge(admin, FABRIC)
    host.put(f"/var/lib/dpkg/info/{FABRIC_PACKAGE}.prerm", f"systemctl disable {FABRIC_PACKAGE}\n")
    path = "/etc/systemd/system/multi-user.target.d/bcd-fabric-manager.conf"
    assert path in uninstall(host)["kept"]
    assert f"Wants={FABRIC_PACKAGE}.service" in host.text(path)


@on("docker")
def test_a_hold_has_to_be_released(host, admin):
    converge(admin, TOOLKIT)
    hold(host, admin, "job_1")
    assert "holds: job_1" in uninstall(host)["msg"]
    hold(host, admin)
    assert_lasts(host)


@on("docker")
def test_the_advised_release_is_limited_to_the_refused_host(host, admin):
    converge(admin, TOOLKIT)
    hold(host, admin, "job_1")
    action = ActionModule.__new__(ActionModule)
    action._task = SimpleNamespace(become=False)

    result = action._with_notices(run_module(host), {"inventory_hostname": "gpu-07"})

    variables = '{"bcd_devices_assignments": [], "bcd_devices_exclusive": true}'
    assert f"bcd.converge --limit gpu-07 -e '{variables}'" in result["msg"]


@on("kubernetes", "slurm")
def test_a_sick_host_is_not_left_out_of_service(host, admin):
    sick_host.configure(host, "[health]\ncordon = true\n")
    sick_host.xid(host, 0, 79)
    sick_host.check()
    assert "bcd_health_clear=all" in uninstall(host)["msg"]
    sick_host.check("all")
    assert_lasts(host)


@pytest.mark.safeguard
@pytest.mark.parametrize(
    ("host", "module", "options"),
    [("kubernetes", "kube_node", {"state": "cordoned"}), ("slurm", "slurm_node", {"state": "draining"})],
    indirect=["host"],
)
def test_a_drain_has_to_end(host, site, module, options):
    assert site.run_module(module, False, options)["changed"]
    assert "reboot -e bcd_reboot_if_needed=true" in uninstall(host)["msg"]
    site.run("reboot", if_needed=True)
    assert_lasts(host)


@pytest.mark.slow
@on("kubernetes")
def test_maintenance_has_to_end(host, admin, site):
    messages = []

    def try_uninstall(name, perform):
        result = perform()
        if name == "reboot":
            messages.append(uninstall(host)["msg"])
        return result

    host.upgrade_kernel()
    assert_done(site.run("reboot", if_needed=True, hook=try_uninstall))
    assert messages[0].endswith("Run ansible-playbook bettercompute.bcd.reboot --limit HOST.")
    assert_lasts(host)


@pytest.mark.slow
@on("slurm")
def test_a_kill_at_any_step_leaves_a_host_that_works_and_a_second_run_finishes(host, admin):
    host.play(("apt-mark", "hold", "libnvidia-nscq"))
    converge(admin, {**FABRIC, **TOOLKIT})
    start = dict(host.files), dict(host.links), set(host.apt.held)
    steps = uninstall(host)["steps"]
    final_files = dict(host.files)
    final_links = dict(host.links)
    final_locks = set(host.apt.held)
    for number in range(1, len(steps) + 1):
        host.files, host.links = dict(start[0]), dict(start[1])
        host.apt.held.update(start[2])
        host.calls.clear()
        host.kill_at = number
        with pytest.raises(Killed):
            run_module(host)
        host.kill_at = 0
        assert FABRIC_PACKAGE not in host.apt.held or host.services.enabled("bcd-fabric-manager.service")
        uninstall(host)
        assert host.files == final_files
        assert host.links == final_links
        assert set(host.apt.held) == final_locks


@on("docker")
def test_a_running_maintenance_is_refused(host, admin):
    lease.FILE.save(host, lease.Lease("1", "the rollout of alice", host.unix))
    assert "running (the rollout of alice)" in uninstall(host)["msg"]
    host.unix += lease.SECONDS
    assert_lasts(host)


@on("docker")
def test_an_interrupted_converge_has_to_finish(host, admin):
    converge(admin, {})
    StateFiles(host).add_follow_ups("container-toolkit", ("restart docker",))
    assert "container-toolkit is unfinished" in uninstall(host)["msg"]
    converge(admin, TOOLKIT)
    assert_lasts(host)


@on("docker")
@pytest.mark.parametrize("is_logged_in", [False, True])
def test_the_account_goes_unless_it_is_logged_in(host, admin, is_logged_in):
    host.put("/etc/passwd", "bcd:x:990:990::/var/lib/bcd:/bin/sh\n")
    host.put("/etc/group", "bcd:x:990:\n")
    if is_logged_in:
        host.put("/proc/4000/status", "Name:\tsh\nUid:\t990\t990\t990\t990\n")
    result = run_module(host, check=True)
    assert ("Remove the account bcd" in result["steps"]) != is_logged_in
    assert ("it is logged in" in str(result["report"])) == is_logged_in


@on("kubernetes")
def test_the_device_plugin_stays_while_pods_have_its_claims(host, admin):
    converge(admin, SETTINGS)
    host.put("/etc/systemd/system/bcd-device-plugin.service", "[Service]\nExecStart=/usr/bin/true\n")
    checkpoint = "/var/lib/kubelet/dra_manager_state"
    host.put(checkpoint, f'{{"{dra.DRIVER}": []}}')
    assert "Pods have claims" in uninstall(host)["msg"]
    host.put(checkpoint, "{}")
    assert "Stop bcd-device-plugin.service" in assert_lasts(host)["steps"]


@on("docker")
def test_only_root_may(host, admin):
    host.user = 1000
    assert "--become" in uninstall(host)["msg"]


@on("slurm")
def test_a_drain_for_a_new_layout_has_to_end(host, admin):
    assert converge_unit(drain.UNIT, host, {"state": "draining", "purpose": "layout"}).changed
    assert "drained with the reason 'bcd: layout'" in uninstall(host)["msg"]
