# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With one switch, the containers of real Docker and Podman come back from each job. The tests run in their order.

The driver's packages, modprobe and nvidia-smi are stand-ins here. There is no libcuda, so the GPU is not tested.
"""

from __future__ import annotations

import json
import re
from contextlib import contextmanager

import pytest

from tests.real.busybox import IMAGE
from tests.real.container import SHUTDOWN, run_with_reboots, wait_until
from tests.real.docker.host import DockerHost
from tests.real.install import conda
from tests.real.systemd import gpu_container
from tests.real.systemd.nvidia_packages import LIBRARIES
from tests.real.systemd.playbooks import Login
from tests.real.systemd.test_system_update import publish

pytestmark = pytest.mark.matrix
OLD, NEW, NEWEST = "580.95.05", "580.105.08", "590.44.01"
GPU = "nvidia.com/gpu=all"
INVENTORY = {
    "bcd_maintenance_verify_gpus": False,
    "bcd_maintenance_stable_time": 5,
}
INSTALL = "[Install]\nWantedBy=multi-user.target\n"
HARDWARE = "[Unit]\nDefaultDependencies=no\nBefore=sysinit.target\n[Service]\nType=oneshot\nExecStart=sh -e /root/gpu\n"
PODMAN = "[containers]\npids_limit = 0\nnetns = 'none'\n[engine]\nruntime = 'runc'\n"
QUADLET = f"[Container]\nImage={IMAGE}\nContainerName=embedder\nAddDevice={GPU}\nPodmanArgs=--ulimit=host\n{INSTALL}"
WITH_GPU = {"docker": ("model", "notebook"), "podman": ("renderer", "embedder")}
WITHOUT_GPU = {"docker": "database", "podman": "cache"}
SIDECARS = {"proxy": "model", "agent": "database"}
IPYKERNELS = (6, 7)
BUSY_CELLS = {
    "computes": "while True: pass",
    "downloads": "import socket; pair = socket.socketpair(); pair[0].settimeout(9999); pair[0].recv(1)",
    "awaits": "import asyncio; await asyncio.sleep(9999)",
    "has-a-thread": "import threading; threading.Thread(target=exec, args=['while True: pass']).start()",
}
RUN_CELL = """
import json, os, sys, time, urllib.request, jupyter_client
for kind in ("terminals", "kernels"):
    started = json.load(urllib.request.urlopen(f"http://127.0.0.1:8888/api/{kind}?token=test", b"{}"))
client = jupyter_client.BlockingKernelClient()
client.load_connection_file(jupyter_client.find_connection_file(started["id"]))
client.start_channels(hb=False)  # a kernel that starts slowly would count as dead
client.wait_for_ready()
client.execute("open('/begun', 'w').close()\\n" + sys.argv[1])
while not os.path.exists("/begun"):
    time.sleep(0.1)
"""


def jupyter(ipykernel):
    return conda("jupyter", "jupyter_server=2", f"ipykernel={ipykernel}", "python=3.12")


def units(**driver):
    return {"nvidia-driver": {"open": True, **driver}, "container-toolkit": {"cdiOnly": False}}


def start_workloads(host):
    request = {"driver": "cdi", "device_ids": [GPU], "capabilities": ["gpu"]}
    host.compose_up("model", restart="unless-stopped", deploy={"resources": {"reservations": {"devices": [request]}}})
    host.docker_run("notebook", f"--device={GPU}")
    host.compose_up("database")
    for name, parent in SIDECARS.items():
        host.run(f"docker run --detach --name={name} --restart=unless-stopped --network=container:{parent} {IMAGE}")

    host.write("/etc/containers/containers.conf", PODMAN)
    host.write(
        "/etc/containers/storage.conf",
        "[storage]\ndriver = 'vfs'\nrunroot = '/run/containers/storage'\ngraphroot = '/var/lib/containers/storage'\n",
    )
    host.write("/etc/containers/systemd/embedder.container", QUADLET)
    host.run("podman load --input=/opt/busybox.tar; systemctl daemon-reload; systemctl start embedder")
    host.run(f"podman run --detach --ulimit=host --name=renderer --device={GPU} {IMAGE}")
    host.run(f"podman run --detach --ulimit=host --name=cache {IMAGE}")


@contextmanager
def converged_host(binds):
    options = gpu_container.options()
    options["binds"].update(binds)
    with DockerHost(**options) as running:
        gpu_container.plug_in(running)
        running.write("/usr/local/sbin/shutdown", SHUTDOWN, 0o755)
        running.run("ln -sf /usr/local/sbin/shutdown /usr/sbin/shutdown")
        buses = gpu_container.SETUP.partition("rm /usr/sbin")[0]
        running.write("/root/gpu", f"{buses}modprobe nvidia; modprobe nvidia-uvm; nvidia-modprobe -u -m -c 0 -c 255\n")
        running.write("/etc/systemd/system/gpu.service", HARDWARE + INSTALL)
        running.run("systemctl enable gpu")
        for driver in ({"version": OLD}, {"branch": "580", "hold": False}):
            run = Login(running).converge(units(**driver))
            assert run.state == "CONVERGED", run.messages
        yield running


@pytest.fixture(scope="module")
def host():
    with converged_host({str(prefix): prefix for prefix in map(jupyter, IPYKERNELS)}) as running:
        start_workloads(running)
        yield running


def maintain(host, playbook, *options, rc=0, **variables):
    run = run_with_reboots(lambda: Login(host).play(playbook, *options, **INVENTORY, **variables), host)
    assert run.rc == rc, run.messages
    return run


def assert_all_run(host, run, version):
    assert "nothing is left to do" in run.messages, run.messages
    assert version in host.read("/proc/driver/nvidia/version")
    for pair in SIDECARS.items():
        assert len({host.docker_exec(name, "readlink /proc/self/ns/net") for name in pair}) == 1
    for runtime, names in WITH_GPU.items():
        assert set(host.run(runtime, "ps", "--format={{.Names}}").stdout.split()) >= {*names, WITHOUT_GPU[runtime]}
        for name in names:
            mounts = host.run(runtime, "exec", name, "/bin/sh", "-c", "cat /proc/mounts").stdout
            assert f"{LIBRARIES}/libnvidia-ml.so.{version} " in mounts


def test_a_boot_ends_the_pause_of_a_killed_run(host):
    containers = "(docker ps --format={{.Names}}; podman ps --format={{.Names}}) | sort"
    before = host.run(containers).stdout
    pause = {"request": "pause_clients", "arguments": {"selection": {"workloads": True}, "playbook": "reboot"}}
    Login(host).play([{"hosts": "all", "gather_facts": False, "tasks": [{"bettercompute.bcd._maintenance": pause}]}])
    assert host.run(containers).stdout.split() == ["agent", "cache", "database"]

    host.reboot()
    wait_until(lambda: host.run("systemctl is-active bcd-resume", check=False).returncode, "the pause to end", 400)

    assert host.run(containers).stdout == before, host.run("journalctl -b -u bcd-resume").stdout
    assert ".service" not in host.run("cat /proc/$(podman inspect --format={{.State.ConmonPid}} cache)/cgroup").stdout
    assert not host.exists("/var/lib/bcd-hostconfig/paused.json")


def test_the_repair_of_a_mismatch(host):
    host.run("apt-get update; apt-get -y dist-upgrade")
    assert OLD in host.read("/proc/driver/nvidia/version")
    preview = maintain(host, "reboot", "--check", bcd_reboot_if_needed=True).messages
    assert "embedder.service, container model, container notebook, container renderer, container proxy." in preview
    assert "containers cache, database." in preview
    assert_all_run(host, maintain(host, "reboot", bcd_reboot_if_needed=True), NEW)


def test_a_driver_change(host):
    started = host.run("docker inspect --format={{.State.StartedAt}} database").stdout
    assert_all_run(host, maintain(host, "rollout", bcd_converge_units=units(version=NEWEST)), NEWEST)
    assert host.run("docker inspect --format={{.State.StartedAt}} database").stdout == started


def test_a_patch_day_that_restarts_docker(host, tmp_path):
    tasks = tmp_path / "patch.yml"
    tasks.write_text("- ansible.builtin.command: systemctl restart docker\n")
    run = maintain(host, "reboot", bcd_reboot_request="2026-12", bcd_reboot_patch_tasks=str(tasks))
    assert_all_run(host, run, NEWEST)


def test_workloads_return_after_an_update_that_restarts_docker_and_fails(host):
    sources = host.read("/etc/apt/sources.list")
    publish(host, "runtime", 1)
    host.run("dpkg -i /srv/archive/runtime.deb")
    publish(host, "runtime", 2, "#!/bin/sh -e\nsystemctl restart docker embedder\ntest -e /root/repaired\n")
    containers = "(docker ps --format={{.Names}}; podman ps --format={{.Names}}) | sort"
    before = host.run(containers).stdout
    daemon = host.read("/run/docker.pid")

    assert "Cannot install the updates" in Login(host).play("patch", **INVENTORY).messages
    assert host.read("/run/docker.pid") != daemon
    assert host.run(containers).stdout == before

    host.write("/root/repaired", "")
    maintain(host, "patch")
    assert host.run(containers).stdout == before
    host.write("/etc/apt/sources.list", sources)
    host.run("apt-get update")


def test_neither_a_restart_policy_nor_a_port_makes_a_job_a_server(host):
    """A plain file stands in for CUDA's device node, which opens only with a driver."""
    uses_cuda = "rm -f /dev/nvidia-uvm; exec 3>/dev/nvidia-uvm"
    for name, script in (("api", "/server.sh"), ("trainer", "/embed.sh")):
        command = f"{uses_cuda}; echo 'httpd -f -p 8000; exit' > {script}; exec /bin/sh {script}"
        options = (f"--name={name}", "--restart=always", f"--device={GPU}", "--network=none", "--stop-signal=KILL")
        host.run("docker", "run", "--detach", *options, IMAGE, "/bin/sh", "-c", command)
    started = host.run("docker inspect --format={{.State.StartedAt}} trainer").stdout
    change = {"bcd_converge_units": units(version=NEW)}

    skipped = maintain(host, "rollout", rc=2, **change).messages
    assert "In container trainer, sh embed.sh" in skipped
    assert "In container api" not in skipped
    assert host.run("docker inspect --format={{.State.StartedAt}} trainer").stdout == started

    host.run("docker rm --force trainer")
    assert_all_run(host, maintain(host, "rollout", **change), NEW)
    assert "api" in host.run("docker ps --format={{.Names}}").stdout.split()


@pytest.fixture
def start(host):
    """Start a GPU container that has the host's programs, and is removed after the test."""
    started = []

    def run(runtime, name, script, *options):
        started.append((runtime, name))
        options += tuple(f"--volume={folder}:{folder}:ro" for folder in ("/usr/bin", "/lib", "/lib64"))
        options += (f"--name={name}", f"--device={GPU}", "--network=none", "--stop-signal=KILL")
        limits = ["--ulimit=host"] if runtime == "podman" else []
        host.run(runtime, "run", "--detach", *options, *limits, IMAGE, "/bin/sh", "-c", script)

    yield run
    for runtime, name in started:
        host.run(runtime, "rm", "--force", name)


def test_a_run_lasts_until_a_server_has_loaded_its_model(host, start):
    serve = "echo '[ -e /ran ] && sleep 40; touch /ran /loaded; httpd -f -p 8000; exit' > /server.sh"
    start("docker", "loads", f"rm -f /loaded /dev/nvidia-uvm; exec 3>/dev/nvidia-uvm; {serve}; exec /bin/sh /server.sh")
    assert "nothing is left to do" in maintain(host, "reboot", bcd_reboot_request="loads").messages
    host.docker_exec("loads", "cat /loaded")


def jobs_in(host):
    preview = maintain(host, "rollout", "--check", bcd_converge_units=units(version=OLD)).messages
    jobs = re.findall(r"In container (\S+), (.+?) looks like", preview)
    kernels = re.findall(r"A restart of (\S+) would lose (.+?) and its data", preview)
    return dict(jobs + kernels)


@pytest.mark.parametrize("runtime", ["docker", "podman"])
def test_what_a_user_has_started_is_not_the_containers_own(host, start, runtime):
    serve = "echo 'httpd -f -p 8000; exit' > /server.sh; /bin/sh /server.sh > /dev/null 2>&1 &"
    start(runtime, "own", f"setsid /usr/bin/flock /lock sleep 9999 & {serve} exec sleep 9999")
    start(runtime, "checked", "sleep 9999", "--health-cmd=sleep 600", "--health-interval=1s", "--health-timeout=999s")
    by_hand = {
        "left": serve,
        "copies": "mkfifo /pipe; exec /usr/bin/dd if=/pipe",
        "detached": "sleep 11; mkfifo /pipe; setsid /usr/bin/dd if=/pipe & sleep 1; touch /detached",
        "loops": "echo 'while :; do /usr/bin/true; done' > /typed; exec bash -i < /typed",
        "prompt": "exec bash",
    }
    for name, script in by_hand.items():
        start(runtime, name, "exec tail -f /dev/null")
        terminal = ["--interactive", "--tty"] if name == "prompt" else []
        host.run(runtime, "exec", "--detach", *terminal, name, "/bin/sh", "-c", script)
    is_detached = (runtime, "exec", "detached", "/usr/bin/test", "-e", "/detached")
    wait_until(lambda: host.run(*is_detached, check=False).returncode == 0, "the late daemon")

    jobs = jobs_in(host)
    assert jobs.pop("loops") in ("bash", "true")
    assert jobs == {"left": "sh server.sh", "copies": "dd", "detached": "dd"}
    assert "sleep 600" in host.run(runtime, "top", "checked").stdout
    assert "bash" in host.run(runtime, "top", "prompt").stdout


@pytest.mark.parametrize("ipykernel", IPYKERNELS)
def test_a_real_notebook_is_spared_only_while_a_cell_runs(host, start, ipykernel):
    prefix = jupyter(ipykernel)
    serve = f"exec nice {prefix}/bin/jupyter-server --allow-root --ip=127.0.0.1 --IdentityProvider.token=test"
    for name, cell in {"idle": "print(1)", **BUSY_CELLS}.items():
        start("docker", name, serve, f"--volume={prefix}:{prefix}:ro", "--env=SHELL=/usr/bin/bash")
        wait_until(lambda name=name: "is running at" in host.run("docker", "logs", name).stderr, "Jupyter")
        host.run("docker", "exec", name, f"{prefix}/bin/python", "-c", RUN_CELL, cell)
    assert jobs_in(host) == dict.fromkeys(BUSY_CELLS, "a notebook's kernel")


def test_a_reboot_names_what_it_ends_for_good(host):
    for name, wants in (
        ("forgotten", ""),
        ("wanted", ""),
        ("enabled", "Requires=wanted.service\nAfter=wanted.service"),
    ):
        unit = f"[Unit]\n{wants}\n[Service]\nExecStart=sleep 9999\n{INSTALL}"
        host.write(f"/etc/systemd/system/{name}.service", unit)
    host.write("/etc/containers/systemd/queue.container", f"[Container]\nImage={IMAGE}\nPodmanArgs=--ulimit=host\n")
    host.run("systemctl enable --now enabled; systemctl start forgotten queue; systemd-run --unit=job sleep 9999")
    host.run("docker exec --detach database /bin/sh -c 'exec sleep 9999'")
    host.write("/root/compose.json", json.dumps({"services": {"app": {"image": IMAGE, "network_mode": "none"}}}))
    host.run("docker compose --file=/root/compose.json run --detach --name=migration app")
    services = "service forgotten.service, service job.service, service queue.service"
    host.write("/etc/systemd/system/wanted.service", "[Service]\nType=oneshot\nExecStart=false\n")  # as by an update
    lost = f"{services}, sh in container database, which someone started by hand."
    assert (
        f"host: container migration, because it is from docker compose run; {lost}"
        in maintain(host, "reboot", "--check", bcd_reboot_request="2027-01").messages
    )
    run = run_with_reboots(lambda: Login(host).play("reboot", **INVENTORY, bcd_reboot_request="2027-01"), host)
    assert run.rc == 2
    assert "The service enabled.service has failed." in run.messages
    summary = maintain(host, "reboot", bcd_reboot_request="2027-01", bcd_reboot_ignore_lost="servers").messages
    down = "container migration, container systemd-queue"
    failed = "service enabled.service, service wanted.service, which failed"
    assert f"Did not come back (1): host: {down}; {failed}; {lost}" in summary


def counting(check, file="/starts"):
    return f"echo >> {file}; starts=$(wc -l < {file}); {check}; exec sleep 9999"


def test_a_workload_that_is_worse_after_the_reboot_fails_the_host(host, tmp_path):
    """Each counts its starts. The last two fail at first, as an application does until its database is back."""
    crashes_late = "[ $starts = 1 ] || { sleep 15; exit 1; }"
    cases = {
        "loops": ("always", "[ $starts = 1 ] || exit 1"),
        "late": ("always", crashes_late),
        "dies": ("no", "[ $starts = 1 ] || { sleep 2; exit 1; }"),
        "finishes": ("no", "[ $starts = 1 ] || exit 0"),
        "never-worked": ("always", "sleep 2; exit 1"),
        "early": ("no", "[ $starts != 2 ] || exit 1"),
        "recovers": ("always", "[ $starts = 1 ] || [ $starts -gt 9 ] || exit 1"),
    }
    common = ("--detach", "--network=none", "--stop-signal=KILL")
    for name, (policy, check) in cases.items():
        options = (f"--name={name}", f"--restart={policy}")
        host.run("docker", "run", *common, *options, IMAGE, "/bin/sh", "-c", counting(check))
    for runtime, limits in (("docker", ()), ("podman", ("--ulimit=host",))):
        for name, seconds in (("sick", 9999), ("slow", 40)):
            script = counting(f"rm -f /ready; [ $starts = 1 ] || sleep {seconds}; touch /ready")
            options = (f"--name={name}-{runtime}", "--health-cmd=cat /ready", "--health-interval=3s", *limits)
            host.run(runtime, "run", *common, *options, IMAGE, "/bin/sh", "-c", script)
        wait_until(lambda runtime=runtime: host.run(runtime, "ps").stdout.count("(healthy)") == 2, "the health checks")
    host.write("/root/api", counting(crashes_late, "/root/starts"))
    host.write("/etc/systemd/system/api.service", f"[Service]\nExecStart=sh /root/api\nRestart=always\n{INSTALL}")
    host.write("/root/ready", "")
    checked = "Volume=/root:/root\nHealthCmd=cat /root/ready\nHealthInterval=3s\n[Install]"
    host.write(
        "/etc/containers/systemd/ranker.container", QUADLET.replace("embedder", "ranker").replace("[Install]", checked)
    )
    host.run("systemctl enable --now api; systemctl start ranker")
    wait_until(lambda: host.run("podman ps").stdout.count("(healthy)") == 3, "the Quadlet's check")
    tasks = tmp_path / "patch.yml"
    tasks.write_text("- ansible.builtin.file: {path: /root/ready, state: absent}\n")
    request = {"bcd_reboot_request": "2027-02", "bcd_reboot_pause_services": "api", "bcd_reboot_ready_timeout": 60}
    request["bcd_reboot_patch_tasks"] = str(tasks)

    failed = run_with_reboots(
        lambda: Login(host).play("reboot", **INVENTORY, **request, bcd_reboot_stable_time=25), host
    )
    assert failed.rc == 2
    crashed = re.findall(r"(\S+) (?:does|did) not stay up", failed.messages)
    assert set(crashed) == {"loops", "late", "dies", "api.service"}
    unhealthy = re.findall(r"(\S+) has not become healthy", failed.messages)
    assert set(unhealthy) == {"sick-docker", "sick-podman", "ranker.service"}

    host.run("docker rm --force loops dies late")
    accepted = maintain(host, "reboot", **request, bcd_reboot_stable_time=0).messages
    assert (
        "Did not come back (1): host: container dies, container finishes, container late, container loops" in accepted
    )
