# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A run that leaves a workload worse than it was either fails the host or names the workload."""

from __future__ import annotations

from functools import partial
from itertools import product
from math import inf

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.model import Selection
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.pause import find_clients
from tests.unit.fakes import sick_host
from tests.unit.fakes.tenants import end_process, start_guest
from tests.unit.lived_in.maintenance import assert_done, driver_change, patch
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.workloads import CHECKED, FINISHED, LISTENER, LOGIN, add, bench, changing, line, repair
from tests.unit.maintenance.support.clock import Killed

pytestmark = [pytest.mark.slow, on("docker"), pytest.mark.sampled]
NAMED = {"pause_containers": "notebook,llm-serve-1,transcoder"}
FAULTS = {
    "crashes at once": ({"is_crashing": True}, "stay up"),
    "crashes late": ({"lifetime": 45}, "stay up"),
    "unhealthy": ({"healthy_after": inf}, "has not become healthy"),
}


def reset(site):
    sick_host.xid(site.host, 0, 119)
    return partial(site.run, "reset", allow_reboot=True)


def kill():
    raise Killed


@pytest.fixture
def server(host):
    container = host.containers[1]
    container.health_check = CHECKED["health_check"]
    host.start(container)
    return container


@pytest.mark.parametrize(
    ("job", "fault"),
    [
        case
        for case in product([driver_change, repair, patch, reset], ["crashes late", "unhealthy"])
        if case != (patch, "unhealthy")  # test_safeguards.py has that case
    ],
)
def test_a_server_that_computes_but_does_not_work_fails_the_host_until_it_does(site, server, job, fault):
    fields, text = FAULTS[fault]
    run_job = job(site)
    again = {"bcd_rollout_retry": True}
    assert text in line(run_job(hook=changing(server, **fields)), "Failed")
    assert text in line(run_job(**again), "Failed")
    server.lifetime, server.healthy_after = inf, 0
    assert FINISHED in run_job(**again).summary


@pytest.mark.parametrize("fault", FAULTS)
@pytest.mark.parametrize("policy", ["no", "always"])
def test_a_broken_database_fails_the_host_until_that_is_accepted(host, site, policy, fault):
    fields, text = FAULTS[fault]
    database = host.run_container("database", "postgres", "", "", restart=policy, **CHECKED)

    def spoil():
        vars(database).update(fields)
        host.start(database)

    job = patch(site)
    failure = line(job(hook=after("reboot", spoil)), "Failed")
    assert failure.count(text) == 1
    assert "variable bcd_reboot_stable_time=0" in failure
    assert_done(job(bcd_reboot_stable_time=0))


@pytest.mark.parametrize("fault", ["crashes late", "unhealthy"])
def test_without_the_switch_a_broken_database_is_named(host, site, fault):
    fields, text = FAULTS[fault]
    database = host.run_container("database", "postgres", "", "", restart="always", **CHECKED)
    run = patch(site, restart_workloads=False, **NAMED)(hook=changing(database, **fields))
    assert_done(run)
    assert line(run, "Did not come back").endswith(f"{text}.")


@pytest.mark.parametrize("fault", FAULTS)
def test_what_was_broken_before_is_no_failure(host, site, fault):
    fields, _text = FAULTS[fault]
    host.run_container("database", "postgres", "", "", restart="always", **{**CHECKED, "healthy_after": inf, **fields})
    host.sleep(50)
    assert FINISHED in patch(site)().summary


@pytest.mark.parametrize(
    ("start_period", "timeout", "text"),
    [
        (0, 300, "set bcd_rollout_ready_timeout: 900"),
        (0, "20m", FINISHED),
        (900, 300, FINISHED),
    ],
)
def test_a_large_model_gets_the_time_that_the_site_allows(site, server, start_period, timeout, text):
    hook = changing(server, healthy_after=1000, start_period=start_period)
    assert text in driver_change(site)(hook=hook, ready_timeout=timeout).summary


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"healthy_after": 600}, FINISHED),
        ({"healthy_after": inf}, "has not opened its port"),
        ({"healthy_after": 600, "lifetime": 200}, "stay up"),
    ],
)
def test_without_a_health_check_a_server_is_watched_until_it_listens(host, site, fields, text):
    server, settle = host.containers[1], host.settle

    def listen():
        settle()
        if pid := host.pids.get(server.program):
            port = 8000 if host.now - server.started_at >= server.healthy_after else 29500
            host.put(f"/proc/{pid}/net/tcp", LISTENER.format(port=port))
            host.links[f"/proc/{pid}/fd/9"] = "socket:[4711]"

    host.settle = listen
    assert text in driver_change(site)(hook=changing(server, **fields)).summary


@pytest.mark.parametrize("policy", ["no", "always"])
def test_a_front_end_may_crash_until_the_model_has_loaded(host, site, server, policy):
    front, settle = host.run_container("front", "node", "", "", restart=policy), host.settle

    def need_server():
        front.lifetime = 1 if host.now - server.started_at < server.healthy_after else inf
        settle()

    host.settle = need_server
    assert FINISHED in patch(site)(hook=changing(server, healthy_after=280), ready_timeout=300).summary
    assert front.program in host.pids


def test_a_container_that_is_linked_to_a_paused_one_starts_after_it(host, site):
    front, docker = host.run_container("front", "node", "", ""), host.programs["docker"]

    def need_server(_host, argv):
        if argv[1:] == ("start", front.id) and "vllm" not in host.pids:
            return Answer(1, "", "Cannot link to a non running container")
        return docker(host, argv)

    host.programs["docker"] = need_server
    assert FINISHED in patch(site)().summary
    assert front.program in host.pids


def test_a_front_end_that_crashes_during_a_reload_is_named(host, site):
    front = host.run_container("front", "node", "", "")
    run = driver_change(site)(hook=changing(front, lifetime=1))
    assert line(run, "Did not come back").endswith(": container front.")


@pytest.mark.parametrize(
    ("option", "named", "paused"),
    [
        ("", ["llm-serve-1"], {"llm-serve-1", "gpu-metrics"}),
        ("", ["llm-serve-1", "notebook", "transcoder"], {"site.service"}),
        ("--abort-on-container-exit", ["llm-serve-1"], set()),
    ],
)
def test_names_pause_no_more_of_a_project_in_the_foreground_than_they_must(host, option, named, paused):
    for container in host.containers:
        container.project = "/site"
        host.start(container)
    host.services.add("site.service", active=True)
    add(host, "/system.slice/site.service", f"docker compose -f /site/compose.yml up {option}")
    clients = find_clients(host, Selection(containers=named))
    assert {client.name for client in clients if client.pauses} == {"netdata.service", *paused}


def test_monitors_alone_are_not_watched(host, site):
    for container in host.containers[:3]:
        host.play(("docker", "stop", container.name))
    began = host.now
    assert_done(driver_change(site)(bcd_maintenance_stable_time="1h"))
    assert host.now - began < 3600


def test_a_service_that_is_not_enabled_and_fails_is_named(host, site):
    host.services.add("postgresql.service", active=True)
    host.services.disable("postgresql.service")
    add(host, "/system.slice/postgresql.service", "postgres")
    hook = after("reboot", lambda: host.services.state.update({"postgresql.service": "failed"}))
    run = patch(site)(hook=hook)
    assert_done(run)
    assert ": service postgresql.service, which" in line(run, "Did not come back")


@pytest.mark.parametrize("place", ["container bench", "service tune.service", "service cron.service"])
def test_a_training_run_that_starts_over_is_named(host, site, place):
    kind, name = place.split()
    if kind == "container":
        bench(host, "sh -c run", "python3 train.py", gpu="", container={"restart": "always"})
    else:
        add(host, f"/system.slice/{name}", "python3 train.py")
    lost = f": python3 train.py in {place}, whose unsaved progress is lost."
    job = patch(site, ignore_declared_jobs=True)
    assert line(job(check=True), "Will not come back after a reboot").endswith(lost)
    assert line(job(), "Did not come back").endswith(lost)


@pytest.mark.quick
def test_a_guest_without_a_gpu_is_named_unless_it_starts_again(host, site):
    for pid, name in enumerate(("build", "router"), 90000):
        start_guest(host, pid, name, "")
    host.put("/etc/libvirt/qemu/autostart/router.xml", "")
    job = patch(site, ignore_declared_jobs=True)
    assert ": virtual machine build, for which" in line(job(check=True), "Will not come back after a reboot")
    run = job(hook=after("reboot", lambda: end_process(host, 90000)))
    assert line(run, "Did not come back").endswith(": virtual machine build.")


def test_a_rootless_container_is_named_unless_its_user_has_another_in_its_place(host, site):
    def start(user, digit):
        scope = f"/user.slice/user-{user}.slice/user@{user}.service/user.slice/libpod-{digit * 64}.scope"
        add(host, scope, f"redis{digit}")

    start(1000, "a")
    start(1001, "b")
    run = patch(site)(hook=after("reboot", lambda: start(1001, "c")))
    assert line(run, "Did not come back").endswith(": container aaaaaaaaaaaa of user 1000.")


def test_users_services_and_logins_without_an_audit_id_are_named(host, site):
    folder = "/user.slice/user-1000.slice/user@1000.service/app.slice"
    for name in ("bot", "sync", "dbus"):
        add(host, f"{folder}/{name}.service", name)
    host.put("/usr/lib/systemd/user/dbus.service", "")
    add(host, LOGIN.replace("-7", "-c1"), "gnome-shell")
    host.put("/run/systemd/sessions/c1", "TYPE=wayland\nCLASS=greeter\n")
    add(host, LOGIN.replace("-7", "-c2"), "rsync -a a b")
    run = patch(site)(hook=after("reboot", lambda: add(host, f"{folder}/sync.service", "sync")))
    assert line(run, "Did not come back").endswith(
        ": service bot.service of user 1000, which a boot starts only if it is enabled and its user lingers; "
        "rsync in a login of user 1000, which someone started by hand."
    )


@pytest.mark.parametrize(("job", "operation"), [(patch, "reboot"), (driver_change, "gpu_verify")])
def test_a_resumed_run_names_what_the_killed_one_has_ended(host, site, job, operation):
    bench(host, "bash", "make")
    add(host, LOGIN, "rsync -a a b")
    run_job, settings = job(site), {"pause_containers": "bench"}
    run_job(hook=after(operation, kill), **settings)
    lost = line(run_job(**settings), "Did not come back")
    assert "make in container bench" in lost
    assert ("rsync" in lost) is (job is patch)
    assert FINISHED in run_job(**settings).summary
