# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The site declares its servers and jobs, and maintenance touches nothing that it was not given."""

from __future__ import annotations

import json
import re
import shlex
from functools import partial

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance import paused
from tests.shown_output import assert_shown, excerpt
from tests.unit.fakes import sick_host
from tests.unit.fakes.container_host import DAEMON
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.maintenance import assert_done, driver_change, patch, snapshot
from tests.unit.lived_in.pool import Pool
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.workloads import (
    FINISHED,
    JOBS,
    LISTENER,
    changing,
    line,
    run_python,
    set_command,
    start_on_gpu,
    start_service,
)
from tests.unit.maintenance.support.clock import Killed

pytestmark = [pytest.mark.slow, on("docker")]
LABEL = "bcd.dev/workload"
SWARM = {"com.docker.swarm.task.id": "x8k2"}
ROLLOUT = ["ansible-playbook", "bettercompute.bcd.rollout"]
# Model-labelled, and not captured. A space is a level, * has a CUDA context, and ^ begins a session.
SERVERS = {
    "comfyui": ["sh -c 'python main.py --listen'", " *python main.py --listen"],
    "nim": ["bash /opt/nim/start_server.sh", " *python3 -m nim_llm_sdk.entrypoints.launch"],
    "torchserve": ["bash entry.sh", " python torchserve", "  java ModelServer", "   *python model_service_worker.py"],
    "celery": ["sh -c 'celery worker & wait'", " *python3 /usr/local/bin/celery worker"],
    "kohya": ["dumb-init -- python3 kohya_gui.py", " ^python3 kohya_gui.py"],
    "ray": ["python main.py", " /ray/raylet", "  *ray::ServeReplica"],
    "own launcher": ["bash start.sh", " python /bin/torchrun train_api.py", "  *python -u train_api.py"],
}
AT_WORK = {
    "nohup": ["tini -g -- start.sh", " python /bin/jupyter-lab", " ^*python main.py --epochs 90"],
    "kohya trains": [*SERVERS["kohya"], "  python /bin/accelerate launch lora.py", "   *python lora.py"],
    "kernel": ["python gateway.py", " *python -m ipykernel_launcher"],
    "loads its data": ["*python main.py", " python train.py"],
    "beside the server": ["bash start.sh", " *python train.py", " *python main.py"],
}


def reset(site):
    sick_host.xid(site.host, 1, 119)
    return partial(site.run, "reset")


each_playbook = pytest.mark.parametrize("job", [driver_change, patch, reset])


def start_tree(host, rows):
    container = host.run_container("app", rows[0].split()[0].lstrip("*"), "", "1")
    above = [(1, 1)]
    for number, row in enumerate(rows):
        depth = len(row) - len(row.lstrip())
        parent, session = above[depth]
        pid = host.pids[container.program]
        if number:
            pid = host.spawn(f"child{number}", cgroup=f"/system.slice/docker-{container.id}.scope")
        if "^" in row:
            session = pid
        above[depth + 1 :] = [(pid, session)]
        started = 1 + 600 * number  # six seconds after the previous one
        host.put(f"/proc/{pid}/stat", f"{pid} (app) S {parent} 1 {session}" + f" {started}" * 47)
        set_command(host, pid, *shlex.split(row.lstrip(" ^*")))
        if "*" in row:
            host.machine.occupy(1, pid, "python")


def skip_reason(host, run_job, **variables):
    before = snapshot(host)
    run = run_job(drain_timeout=0, **variables)
    assert snapshot(host) == before
    return run.stats["left_out"]["gpu-01"]


@pytest.mark.sampled
@pytest.mark.parametrize("name", [*SERVERS, *AT_WORK])
def test_a_declared_server_is_paused_unless_someone_works_in_it(host, site, name):
    start_tree(host, {**SERVERS, **AT_WORK}[name])
    preview = driver_change(site)(check=True, bcd_maintenance_servers="a[op]*")
    assert ("container app" in line(preview, "Pause")) is (name in SERVERS)
    assert "bcd_maintenance_servers" not in preview.printed
    assert not line(preview, "Will not come back")


@pytest.mark.parametrize("kind", ["exec", "trains on request", "--rm"])
def test_a_declaration_keeps_the_safeguards(host, site, kind):
    JOBS[kind](host)
    assert skip_reason(host, driver_change(site), bcd_maintenance_servers="*")


@pytest.mark.sampled
@each_playbook
@pytest.mark.parametrize("given", [{}, {"bcd_maintenance_restart_workloads": False}], ids=["default", "no restarts"])
def test_the_printed_lines_let_the_host_finish(host, site, job, given):
    start_on_gpu(host, "main.py", "--token", "hunter2", restart="always")
    run_job = job(site)
    reason = skip_reason(host, run_job, **given)
    assert "pause_containers" not in reason
    assert "hunter2" not in reason

    lines = re.search(r"For a server, set (.*) in this host", reason)[1].split(" and ")
    assert_done(run_job(**{**given, **yaml.safe_load("\n".join(lines))}))
    assert "python3" in host.pids


def test_the_manuals_skipped_server(host, site):
    host.run_container("comfyui", "python3", "", "1")
    run_python(host, "main.py")
    assert_shown("undeclared-server", excerpt(driver_change(site)().last_screen, "^Skipped", "^Next"))


def test_a_service_is_added_to_the_list_that_is_in_effect(host, site):
    start_service(host, "main.py")
    host.play(("systemctl", "disable", "model.service"))
    job = driver_change(site)
    assert 'bcd_rollout_servers: ["*-api", "model.service"]' in skip_reason(host, job, servers=["*-api"])
    assert "service model.service" in line(job(check=True, servers="model"), "Pause")


@pytest.mark.parametrize("name", ["app", "train"])
def test_a_service_and_its_container_share_a_declaration(host, site, name):
    start_on_gpu(host, "main.py", is_removed_on_exit=True)
    host.services.add("app.service", active=True)
    set_command(host, host.spawn("docker", cgroup="/system.slice/app.service"), "docker", "run", "--name=train")
    job = driver_change(site)
    assert "service app.service" in line(job(check=True, servers=name), "Pause")
    assert "is declared a job" in skip_reason(host, job, servers="*", jobs=name)


def test_a_label_does_not_overrule_restart_workloads(host, site):
    start_on_gpu(host, "main.py", labels={LABEL: "server"}, restart="always")
    job = driver_change(site, pause_containers="notebook,llm-serve-1,transcoder")
    assert "variable bcd_rollout_restart_workloads=true" in skip_reason(host, job, restart_workloads=False)
    assert_done(job())


def test_compose_run_does_not_inherit_the_declaration(host, site):
    start_on_gpu(host, "embed.py", labels={LABEL: "server", "com.docker.compose.oneoff": "True"})
    assert "Let that work end" in skip_reason(host, driver_change(site))


@pytest.mark.parametrize(
    ("job", "label", "lists"),
    [(driver_change, "server", {"jobs": "trai?"}), (patch, "job", {"servers": "*"}), (reset, "Server", {})],
)
def test_the_switch_never_stops_a_declared_job(host, site, job, label, lists):
    start_on_gpu(host, "serve.py", labels={LABEL: label})
    run_job = partial(job(site), **lists)
    assert "container train is declared a job" in skip_reason(host, run_job)
    preview = run_job(check=True, pause_containers="train")
    assert "serve.py in container train" in line(preview, "Will not come back")
    assert ("container train has an unknown value" in preview.printed) is (label == "Server")


def test_an_ignored_job_without_a_gpu_is_named_and_not_repeated(host, site):
    host.run_container("backup", "restic", "", "", labels={LABEL: "job"})
    run = patch(site, ignore_declared_jobs=True)()
    assert "container backup" in line(run, "Will not come back after a reboot")
    assert "restic" not in host.pids


def test_a_declared_job_does_not_stop_with_the_server_that_it_requires(host, site):
    host.add_model_server()
    host.services.add("index.service", active=True)
    host.services.loaded["index.service"] = "[Unit]\nRequires=ollama.service\n"
    assert "would stop index.service too" in skip_reason(host, driver_change(site), jobs="index")


@pytest.mark.parametrize(("labels", "text"), [({LABEL: "job"}, "backup is declared a job"), (SWARM, "Only Swarm")])
def test_docker_does_not_restart_under_a_job_or_a_task(host, site, labels, text):
    host.put(DAEMON, "{}")  # without CDI
    host.containers.pop(2)
    host.boot()
    host.run_container("backup", "restic", "", "", labels=labels)
    job = partial(site.run, "rollout", section={"container-toolkit": {"cdiOnly": False}})
    assert text in skip_reason(host, job)


@pytest.mark.parametrize("value", [True, {"app": "server"}, ["app["], "registry/org/image"], ids=str)
def test_a_bad_list_is_refused(site, value):
    run = driver_change(site)(bcd_maintenance_jobs=value)
    assert run.has_failed
    assert "Invalid bcd_maintenance_jobs" in run.printed


@pytest.mark.parametrize(("option", "computes"), [("servers", False), ("pause_containers", True)])
def test_a_server_that_never_listens_again_fails_its_host(host, site, option, computes):
    start_on_gpu(host, "main.py", computes=computes)
    pid = host.pids["python3"]
    host.put(f"/proc/{pid}/net/tcp", LISTENER.format(port=8188))
    host.links[f"/proc/{pid}/fd/9"] = "socket:[4711]"
    assert "Container train has not opened its port" in driver_change(site)(**{option: "train"}).summary


@pytest.fixture
def pair(host, monkeypatch, tmp_path):
    return Pool("gpus", {"a": host, "b": DockerServer()}, monkeypatch, tmp_path)


def test_the_next_command_spares_a_namesake_that_trains(pair):
    JOBS["kernel"](pair.hosts["b"])
    job = driver_change(pair, argv=ROLLOUT, bcd_maintenance_restart_workloads=False)
    settings = dict(re.findall(r"-e (\w+)=(\S+)", job().end["lines"][-1]))
    assert job(**settings).stats["changed"] == ["a"]
    assert "python3" in pair.hosts["b"].pids


def test_a_remedy_is_limited_to_its_hosts(pair):
    JOBS["kernel"](pair.hosts["b"])
    for name in ("llm-serve-1", "transcoder"):
        pair.hosts["b"].play(("docker", "stop", name))
    assert driver_change(pair, argv=ROLLOUT)(bcd_maintenance_restart_workloads=False).end["lines"][-2:] == [
        f"Next: resolve the reasons above, then run {shlex.join(ROLLOUT)}",
        f"Then: for a, run {shlex.join(ROLLOUT)} -e bcd_rollout_restart_workloads=true --limit a",
    ]


def test_the_names_for_one_host_do_not_reach_another(pair):
    names = "notebook,llm-serve-1,transcoder"
    reboot = ["ansible-playbook", "bettercompute.bcd.reboot"]
    argv = [*reboot, "-e", f"bcd_reboot_pause_containers={names}", "--limit", "a"]
    run = pair.run("reboot", request="2026-12", argv=argv, limit=["a"], pause_containers=names)
    assert run.summary.endswith(f"{shlex.join(reboot)} --limit b")


def kill_at_gpu_test(name, perform):
    if name == "gpu_verify":
        raise Killed
    return perform()


@pytest.mark.parametrize(("address", "is_resumed"), [("10.0.0.3", False), ("10.0.0.4", False), ("10.0.0.4", True)])
def test_only_the_proxy_of_a_moved_container_is_reloaded(host, site, address, is_resumed):
    signalled = []
    host.programs["kill"] = lambda _host, argv: signalled.append(int(argv[-1])) or Answer(0, "")
    for name, addresses in (("front", {"llm": "10.0.0.2"}), ("shop", {"shop": "10.1.0.2"})):
        host.run_container(name, name, "", "", addresses=addresses)
        set_command(host, host.pids[name], "nginx: master process nginx")
        host.put(f"/proc/{host.pids[name]}/stat", "9 (nginx) S 1 1 1" + " 0" * 47)  # older than the others
    host.run_container("cart", "node", "", "", addresses={"shop": "10.1.0.3"})
    server = host.containers[1]
    server.addresses = {"llm": "10.0.0.3"}
    host.start(server)
    job = driver_change(site)
    if is_resumed:
        job(hook=kill_at_gpu_test)

    run = job(hook=changing(server, addresses={"llm": address}))

    has_moved = address != "10.0.0.3"
    assert signalled == [host.pids["front"]] * has_moved
    assert "container front, if" in line(run, "May reload")
    assert ("container front" in line(run, "Reloaded")) is has_moved


# The labels are from drivers/docker of hashicorp/nomad, and from Amazon's ECS agent.
@pytest.mark.parametrize(
    ("job", "label"),
    [(driver_change, *SWARM), (patch, "com.hashicorp.nomad.alloc_id"), (reset, "com.amazonaws.ecs.task-arn")],
)
def test_a_schedulers_task_is_left_to_the_drain_tasks(host, site, job, label):
    start_on_gpu(host, "serve.py", labels={label: "x8k2"})
    run_job = partial(job(site), pause_containers="train")
    assert "bcd_maintenance_drain_tasks" in skip_reason(host, run_job)
    assert_done(run_job(drain_tasks=site.task_file("drain.yml", lambda: host.play(("docker", "stop", "train")))))
    assert "python3" not in host.pids


def test_a_task_without_a_gpu_is_neither_started_nor_missed_after_a_reboot(host, site):
    host.run_container("web.1.x8k2", "node", "", "", labels=SWARM)
    assert FINISHED in patch(site)().summary
    assert "node" not in host.pids


def test_a_task_that_an_earlier_release_has_paused_is_not_started(host, site):
    job = driver_change(site)
    job(hook=kill_at_gpu_test)
    record = json.loads(host.text(paused.PATH))
    record.pop("addresses", None)
    host.put(paused.PATH, json.dumps(record))
    host.containers[2].labels = SWARM
    host.play(("docker", "stop", "transcoder"))

    assert_done(job())
    assert "vllm" in host.pids
    assert "ffmpeg" not in host.pids
