# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The GPU units beside the site's own device plugin, gres.conf and services."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.system.docker import read_containers
from tests.unit.lived_in.administrator import printed
from tests.unit.lived_in.host import MONITOR, SECRET
from tests.unit.lived_in.kube_worker import PLUGIN
from tests.unit.lived_in.sections import HALVES, SEVENTHS, SITE_UNIT, add_site_service, on
from tests.unit.lived_in.slurm_node import MIG_MANAGER
from tests.unit.maintenance.support.decisions import decide_change
from tests.unit.maintenance.support.probes import probe_result
from tests.unit.maintenance.support.results import options, section

pytestmark = [pytest.mark.slow, pytest.mark.sampled]

LIMIT = {"gpu-settings": {"powerLimitWatts": 400}}
MPS = {"gpu-sharing": {"mode": "mps", "replicas": 4}}
DRIVER = {"nvidia-driver": {"branch": "580"}}
SPEC = "/etc/cdi/nvidia.yaml"
GENERATE = f"nvidia-ctk cdi generate --output={SPEC}"


def free_gpus(host):
    host.drain()
    host.pause(MONITOR)


def generate_spec(host):
    host.play(("systemctl", "disable", "nvidia-cdi-refresh.service"))
    host.play(tuple(GENERATE.split()))
    host.boot()


def rollout_blocker(admin, units):
    """Return why a rollout would leave the host out before its drain."""
    return decide_change(probe_result(), admin.plan(units), options(section(only=list(units)))).blocker


def state(result):
    return result["section"]["state"]


@on("kubernetes")
def test_time_slicing_names_the_plugins_setting_although_the_toolkit_repeats_the_unit(host, admin):
    units = {"gpu-sharing": {"mode": "timeslice"}, "container-toolkit": {"cdiOnly": False}}
    assert "sharing.timeSlicing" in printed(admin.converge(units))


@on("docker", "kubernetes", "slurm")
def test_workloads_get_the_devices_of_each_new_layout(host, admin):
    for units, count in ((SEVENTHS, 7), (HALVES, 2)):
        admin.finish(units, admin.converge(units))
        assert host.faults() == []
        host.boot()
        assert len(host.machine.instances(1)) == count


@on("kubernetes")
@pytest.mark.parametrize(
    ("strategy", "settings"),
    [
        ("none", {"layout": "all-1g.10gb"}),
        ("single", {"layout": "3g.40gb,2g.20gb"}),
        ("single", {"layout": "empty"}),
        ("single", {"gpus": [{"select": {"index": 0}, "layout": "all-1g.10gb"}]}),
    ],
)
def test_a_layout_that_the_plugin_cannot_offer_is_refused(host, admin, strategy, settings):
    host.mig_strategy = strategy
    host.restart_plugin()
    free_gpus(host)
    for check in (True, False):
        assert f"migStrategy {strategy}" in printed(admin.converge({"mig-layout": settings}, check))
    assert not any(card.mig for card in host.machine.cards)

    host.stop_plugin()
    assert state(admin.converge({"mig-layout": settings})) == "CONVERGED"


@on("kubernetes")
@pytest.mark.parametrize(
    ("argv", "environment", "is_refused"),
    [
        (["--mig-strategy=mixed"], [], False),
        (["--mig-strategy", "none"], ["MIG_STRATEGY=mixed"], True),
        ([], ["CONFIG_FILE=/config/config.yaml"], False),
        ([], ["CONFIG_FILE=/config/config.yaml", "MIG_STRATEGY=none"], True),
    ],
)
def test_the_plugins_option_overrides_its_variable_and_its_file(host, admin, argv, environment, is_refused):
    host.open_gpus(PLUGIN, argv=argv, environment=environment)
    assert (state(admin.converge(SEVENTHS, check=True)) == "FAILED") is is_refused


@on("kubernetes")
def test_a_layout_is_not_converged_until_the_plugin_has_restarted(host, admin):
    host.mig_strategy = "single"
    host.restart_plugin()
    free_gpus(host)
    assert not admin.converge(SEVENTHS, max_disruption="service")["changed"]
    assert f"{PLUGIN} must restart" in admin.plan(SEVENTHS)["units"][0]["steps"][0]["action"]
    assert "Delete its pod" in printed(admin.converge(SEVENTHS))
    again = admin.converge(SEVENTHS)
    assert "Delete its pod" in printed(again)
    assert not again["changed"]

    host.restart_plugin()
    assert state(admin.converge(SEVENTHS)) == "CONVERGED"

    host.machine.reload()  # the same devices return
    assert state(admin.converge(SEVENTHS)) == "CONVERGED"
    host.resume()
    assert host.faults() == []


@on("kubernetes")
@pytest.mark.parametrize("way_out", ["drain", "stop_plugin"])
def test_a_layout_waits_while_the_plugin_gives_its_gpus_to_new_pods(host, admin, way_out):
    host.mig_strategy = "mixed"
    host.restart_plugin()
    host.drain_pods()
    host.pause(MONITOR)
    assert "until the Node is cordoned or the plugin is stopped" in printed(admin.converge(SEVENTHS))
    assert not any(card.mig for card in host.machine.cards)

    host.drain_pods()
    getattr(host, way_out)()
    admin.converge(SEVENTHS)
    assert all(card.mig for card in host.machine.cards)


@on("kubernetes")
def test_a_site_that_restarts_the_plugin_itself_can_go_ahead(host, admin):
    host.mig_strategy = "mixed"
    host.restart_plugin()
    host.drain_pods()
    host.pause(MONITOR)
    units = {**SEVENTHS, "mig-layout": {**SEVENTHS["mig-layout"], "ignoreNewPods": True}}
    assert "Delete its pod" in printed(admin.converge(units))
    assert all(card.mig for card in host.machine.cards)


@on("kubernetes")
def test_a_plugin_that_returns_with_the_wrong_strategy_is_reported(host, admin):
    free_gpus(host)
    host.stop_plugin()
    admin.finish(SEVENTHS, admin.converge(SEVENTHS))
    host.boot()
    assert host.faults() == ["a new pod gets no GPU"]
    admin.finish(SEVENTHS, admin.converge(SEVENTHS))
    assert host.faults() == []


@on("docker")
@pytest.mark.quick
def test_mig_mode_waits_for_stopped_containers_that_name_a_whole_gpu(host, admin):
    host.pause("docker.service")
    host.pause(MONITOR)
    assert "llm-serve-1" in rollout_blocker(admin, SEVENTHS).message
    message = printed(admin.converge(SEVENTHS))
    assert [it.name for it in host.containers if it.name in message] == ["llm-serve-1", "transcoder"]
    host.boot()
    assert host.faults() == []
    host.pause("docker.service")
    host.pause(MONITOR)
    other_gpu = {"mig-layout": {"gpus": [{"select": {"index": 1}, "layout": "all-1g.10gb"}]}}
    assert state(admin.converge(other_gpu)) == "CONVERGED"


@on("docker")
def test_mig_mode_only_warns_of_containers_that_have_finished(host, admin):
    host.pause("docker.service")
    host.pause(MONITOR)
    for path in [path for path in host.files if path.endswith("hostconfig.json")]:
        host.put(path, host.text(path).replace("unless-stopped", "no"))
    assert "llm-serve-1" in printed(admin.plan(SEVENTHS))
    assert state(admin.converge(SEVENTHS)) == "CONVERGED"


@on("docker")
@pytest.mark.parametrize("toolkit", [{}, {"container-toolkit": {"cdi": False}}])
@pytest.mark.parametrize("change", [DRIVER, SEVENTHS])
def test_a_change_waits_for_the_sites_own_cdi_spec(host, admin, change, toolkit):
    generate_spec(host)
    units = {**change, **toolkit}
    admin.finish(units, admin.converge(units))
    assert admin.actions[-1] == GENERATE
    host.boot()
    assert host.faults() == []


@on("docker")
@pytest.mark.parametrize("way_out", ["stale before", "removed", "managed"])
def test_a_cdi_spec_that_needs_no_wait(host, admin, way_out):
    generate_spec(host)
    host.pause("docker.service")
    if way_out == "stale before":
        host.put(SPEC, host.text(SPEC).replace(host.machine.loaded, "535.54.03"))
    assert GENERATE in printed(admin.plan(DRIVER))
    assert admin.converge(DRIVER)["reboot_required"]
    host.boot()
    units = dict(DRIVER)
    if way_out == "removed":
        del host.files[SPEC]
    if way_out == "managed":
        units["container-toolkit"] = {"cdiOnly": False}
    assert state(admin.converge(units)) == "CONVERGED"


@on("docker")
def test_a_rollout_of_a_layout_skips_a_host_whose_spec_nothing_updates(host, admin):
    assert rollout_blocker(admin, SEVENTHS) is None
    generate_spec(host)
    assert SPEC in rollout_blocker(admin, SEVENTHS).message
    assert rollout_blocker(admin, {**SEVENTHS, "container-toolkit": {"cdiOnly": False}}) is None


@on("docker")
def test_a_refresh_service_without_effect_leaves_a_wait(host, admin):
    del host.daemons["nvidia-cdi-refresh.service"]
    admin.finish(SEVENTHS, admin.converge(SEVENTHS))
    assert admin.actions[-1] == "nvidia-ctk cdi generate --output=/run/cdi/nvidia.yaml"
    assert host.faults() == []


@on("docker")
def test_a_driver_change_does_not_wait_for_a_monitors_container(host, admin):
    admin.finish(DRIVER, admin.converge(DRIVER))
    assert admin.actions == ["stop notebook", "stop llm-serve-1", "stop transcoder", "reboot"]
    assert "dcgm-exporter" in host.machine.clients
    assert host.faults() == []


@on("slurm")
def test_a_rollout_skips_the_node_and_a_reboot_does_not_replace_the_new_gres_conf(host, admin):
    host.play(("systemctl", "disable", MIG_MANAGER))
    assert "run converge" in rollout_blocker(admin, SEVENTHS).message
    free_gpus(host)
    assert "run converge" in rollout_blocker(admin, SEVENTHS).message
    admin.converge(SEVENTHS)
    host.boot()
    result = admin.converge(SEVENTHS)
    assert "still lists /dev/nvidia0, /dev/nvidia1" in printed(result)
    admin.inspect()
    admin.finish(SEVENTHS, result)
    assert host.faults() == []
    for line in ("NodeName=other File=/dev/nvidia[0-1]", "File=/dev/nvidia0,/dev/nvidia-caps/nvidia-cap12"):
        host.put("/etc/slurm/gres.conf", f"{line} Name=gpu\n")
        assert state(admin.converge(SEVENTHS)) == "CONVERGED"


@on("slurm")
@pytest.mark.quick
def test_a_layout_that_a_service_of_the_site_would_undo_is_refused(host, admin):
    free_gpus(host)
    add_site_service(host, "/usr/bin/nvidia-smi mig -cgi 9,9 -C")
    message = printed(admin.converge(SEVENTHS))
    assert f"systemctl disable {MIG_MANAGER}" in message
    assert SITE_UNIT in message
    assert not any(card.mig for card in host.machine.cards)
    assert state(admin.converge({"mig-layout": {"layout": "off"}})) == "CONVERGED"


@on("slurm")
def test_a_layout_that_the_mig_manager_undid_is_restored_with_a_warning(host, admin):
    admin.finish(SEVENTHS, admin.converge(SEVENTHS))
    host.play(("systemctl", "enable", MIG_MANAGER))
    host.boot()
    free_gpus(host)
    assert f"systemctl disable {MIG_MANAGER}" in printed(admin.converge(SEVENTHS))
    assert len(host.machine.instances(0)) == 7


@on("workstation")
def test_a_limit_that_a_service_of_the_site_would_undo_is_not_converged(host, admin):
    add_site_service(host, "/usr/bin/nvidia-smi -pl 300")
    assert SITE_UNIT in rollout_blocker(admin, LIMIT).message
    assert SITE_UNIT in printed(admin.converge(LIMIT))
    assert host.machine.cards[0].power == 400
    host.boot()
    assert host.machine.cards[0].power == 300

    host.play(("systemctl", "disable", "gpu-setup.service"))
    assert state(admin.converge(LIMIT)) == "CONVERGED"
    host.boot()
    assert host.machine.cards[0].power == 400


@on("workstation")
@pytest.mark.parametrize(
    ("path", "line", "expected", "is_named"),
    [
        ("/usr/local/sbin/gpus.sh", "nvidia-smi -i 0 --power-limit=300", "PROGRESSING", True),
        ("/var/spool/cron/crontabs/root", "@reboot sleep 30 && /usr/bin/nvidia-smi -pl 300", "PROGRESSING", True),
        ("/etc/cron.d/gpus", "@reboot root nvidia-smi -pl 300", "PROGRESSING", True),
        ("/etc/cron.d/gpus.disabled", "@reboot root nvidia-smi -pl 300", "CONVERGED", False),
        ("/etc/crontab", "0 8 1 7 * root nvidia-smi -pl 300", "CONVERGED", False),
        ("/etc/rc.local", "nvidia-smi -pm 1 && nvidia-smi -pl 300", "PROGRESSING", True),
        ("/usr/local/sbin/gpus.sh", 'nvidia-smi -pl "$WATTS"', "CONVERGED", True),
        ("/usr/local/sbin/gpus.sh", "nvidia-smi -pl 400", "CONVERGED", False),
        ("/usr/local/sbin/gpus.sh", "# nvidia-smi -pl 300", "CONVERGED", False),
    ],
)
def test_a_limit_in_a_boot_script(host, admin, path, line, expected, is_named):
    add_site_service(host, "/bin/bash /usr/local/sbin/gpus.sh")
    host.put(path, f"#!/bin/sh\n{line}; notify DummyScript{SECRET}\n")
    result = admin.converge(LIMIT)
    assert state(result) == expected
    assert (path in printed(result)) is is_named
    admin.inspect()
    assert admin.leaks() == set()


@on("kubernetes")
def test_mps_does_not_start_beside_the_sites_daemon(host, admin):
    free_gpus(host)
    host.spawn("nvidia-cuda-mps-control", cgroup="/system.slice/nvidia-mps.service")
    assert "nvidia-mps.service" in printed(admin.converge(MPS))
    assert not host.machine.mps

    host.end("nvidia-cuda-mps-control")
    assert state(admin.converge(MPS)) == "CONVERGED"


@on("kubernetes")
@pytest.mark.quick
def test_mps_does_not_take_gpus_that_the_plugin_shares(host, admin):
    host.replicas = 4
    host.restart_plugin()
    free_gpus(host)
    assert "NVIDIA's device plugin shares" in printed(admin.converge(MPS))
    host.resume()
    assert host.faults() == []

    host.replicas = 1
    host.restart_plugin()
    admin.finish(MPS, admin.converge(MPS))
    assert host.faults() == []


@on("docker")
def test_mps_says_what_the_waiting_containers_will_need(admin):
    assert "CUDA_MPS_PIPE_DIRECTORY=/run/nvidia-mps" in printed(admin.converge(MPS))


@on("docker")
def test_mps_warns_once_on_an_idle_host(host, admin):
    host.pause("docker.service")
    assert "EXCLUSIVE_PROCESS" in printed(admin.plan(MPS))
    assert "EXCLUSIVE_PROCESS" in printed(admin.converge(MPS))
    assert printed(admin.converge(MPS)) == ""


@on("docker")
def test_the_status_the_report_and_a_wait_name_a_container(host, admin):
    name = next(container.name for container in read_containers(host) if container.is_running and container.devices)
    wait = admin.plan({"mig-layout": {"layout": "all-1g.10gb"}})["section"]["message"]
    status = " ".join(" ".join(admin.module("host_status")["report"]).split())
    for text in (wait, status, dict(admin.outputs)["fleet.html"]):
        assert f" {name} (" in text
