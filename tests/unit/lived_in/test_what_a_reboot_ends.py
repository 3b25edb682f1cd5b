# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every kind of workload against `reboot_now`, `reboot` and `patch`. They agree, or the row has the reason."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import NamedTuple

import pytest
import yaml

from tests.unit.fakes.tenants import UID, end_process
from tests.unit.lived_in.host import NAME
from tests.unit.lived_in.maintenance import assert_done, driver_change, snapshot
from tests.unit.lived_in.sections import on
from tests.unit.lived_in.steering import after
from tests.unit.lived_in.test_guests import start as start_guest
from tests.unit.lived_in.test_holds import assign, serve_on_hold
from tests.unit.lived_in.test_next_boot import ARGUMENT
from tests.unit.lived_in.test_reboot_spares_work import KERNEL, LAB, in_login, work_of
from tests.unit.lived_in.test_work_without_gpu import USERS_SLICE, patch
from tests.unit.lived_in.workloads import LISTENER, LOGIN, add, bench, keep_busy, start_on_gpu

pytestmark = pytest.mark.slow
LABEL = "bcd.dev/workload"
CRON = "/system.slice/cron.service"
HOUR = 360_000  # ticks


class Row(NamedTuple):
    start: Callable
    job: str = ""  # what all three name; "" if all three reboot
    options: Mapping = {}  # bcd_maintenance_*


def chain(host, cgroup, *commands, uid=1000, started=1):
    """Start each command as the child of the one before, and return the last PID."""
    pid = 1
    for command in commands:
        pid = add(host, cgroup, command, pid, started=started)
        host.put(f"/proc/{pid}/status", f"Uid:\t{uid}\t{uid}\t{uid}\t{uid}\n")
    return pid


def login(*commands, **load):
    return lambda host: keep_busy(host, chain(host, LOGIN, "sshd:~ana@pts/0", "-bash", *commands), **load)


def idle_login(*commands):
    return login(*commands, cores=0)


def listen(host, pid, port=5432):
    host.put(f"/proc/{pid}/net/tcp", LISTENER.format(port=port))
    host.links[f"/proc/{pid}/fd/9"] = "socket:[4711]"


def service(name, *commands, cores=1, is_enabled=True, port=0, files=(), folder="/etc/systemd/system"):
    def start(host):
        if is_enabled:
            host.services.add(f"{name}.service", active=True)
        else:
            host.put(f"{folder}/{name}.service", "[Service]\nExecStart=/usr/bin/true\n")
        for path in files:
            host.put(path, "")
        pid = keep_busy(host, chain(host, f"/system.slice/{name}.service", *commands), cores)
        if port:
            listen(host, pid, port)

    return start


def cron(command, started=HOUR, crontab=""):
    def start(host):
        host.put("/proc/uptime", "90000.00 1.00\n")
        host.put("/etc/cron.d/site", crontab)
        fork = add(host, CRON, "cron -f", add(host, CRON, "cron -f ", started=1), started=started)
        return keep_busy(
            host, add(host, CRON, command, add(host, CRON, "sh -c run", fork, started=started), started=started)
        )

    return start


def container(command, *more, cores=1, port=0, by_exec=False, **options):
    def start(host):
        pid = bench(host, command, *more, gpu="", by_exec=by_exec, container={"restart": "no", **options})
        keep_busy(host, pid, cores)
        if port:
            listen(host, host.pids["first"], port)

    return start


def within(cgroup, *commands, cores=1):
    return lambda host: keep_busy(host, chain(host, cgroup, *commands), cores)


def batch(command, uid=1000):
    def start(host):
        pid = add(
            host, "/system.slice/pbs.service", command, chain(host, "/system.slice/pbs.service", "pbs_mom", uid=0)
        )
        host.put(f"/proc/{pid}/status", f"Uid:\t{uid}\t{uid}\t{uid}\t{uid}\n")

    return start


def database_of_pbs(host):
    server = chain(host, "/system.slice/pbs.service", "postgres -D datastore")
    listen(host, server, 15007)
    worker = keep_busy(host, add(host, "/system.slice/pbs.service", "postgres:~writer", server))
    host.put(f"/proc/{worker}/status", "Uid:\t1000\t1000\t1000\t1000\n")


def firecracker(host):
    pid = add(host, "/system.slice/microvm.service", "firecracker --api-sock /run/fc.sock")
    host.links[f"/proc/{pid}/fd/7"] = "anon_inode:kvm-vm"


def guest_without_autostart(host):
    start_guest(host)
    host.put("/etc/libvirt/qemu/router.xml", "")


def share_by_hand(host):
    host.mount("/srv/models", "nfs4")
    host.services.add("index.service", active=True)
    host.links[f"/proc/{add(host, '/system.slice/index.service', 'index')}/cwd"] = "/srv/models"


def service_of_lingering_user(host):
    host.put("/var/lib/systemd/linger/1000", "")
    within(f"{USERS_SLICE}/app.slice/sync.service", "sync")(host)


def service_of_desktop(host):
    host.put("/usr/lib/systemd/user/pipewire.service", "[Service]\n")
    within(f"{USERS_SLICE}/session.slice/pipewire.service", "pipewire")(host)


def own_session(host):
    """bcd runs below a script, beside a computation."""
    shell = chain(host, LOGIN, "-bash")
    keep_busy(host, add(host, LOGIN, "python3 main.py", shell))
    host.links["/proc/self"] = str(add(host, LOGIN, "python3 -I program", add(host, LOGIN, "bash train.sh", shell)))


def own_script(host):
    host.links["/proc/self"] = str(keep_busy(host, chain(host, LOGIN, "-bash", "bash train.sh", "python3 -I program")))


TRANSIENT = {"is_enabled": False, "folder": "/run/systemd/transient"}
JOBS = {
    "python in a login": Row(login("python3 main.py"), "python3 main.py in a login"),
    "R in a login": Row(login("R --file=fit.R"), "R in a login"),
    "a tenth of a core": Row(login("julia", cores=0.11), "julia in a login"),
    "make": Row(login("make -j8", "sh -c cc", "cc1"), "make in a login"),
    "a copy": Row(login("rsync -a a b", cores=0, megabytes=1.1), "rsync in a login"),
    "under sudo": Row(login("sudo dd", "dd", cores=0, megabytes=50), "dd in a login"),
    "a loop in the shell": Row(login("convert a b"), "convert in a login"),
    "from an editor's terminal": Row(login("nvim", "bash", "cargo build"), "cargo in a login"),
    "an editor's command": Row(login("vim", "python3 main.py"), "python3 main.py in a login"),
    "a command of Ansible": Row(
        login("python3 /bin/ansible-playbook", "python3 /tmp/AnsiballZ_command.py", "make"), "make"
    ),
    "an upload": Row(within(LOGIN, "sshd-session:~ana@notty", "sshd-session:~ana@internal-sftp"), "in a login"),
    "a user's service": Row(within(f"{USERS_SLICE}/app.slice/sim.service", "octave"), "octave in service sim.service"),
    "declared by its interpreter": Row(idle_login("python3 w.py"), "python3 w.py", {"jobs": ["process:python3"]}),
    "beyond a declared interpreter": Row(login("python3 main.py"), "python3 main.py", {"servers": ["process:python3"]}),
    "training below a server": Row(
        idle_login("runner", "python3 train.py"), "train.py", {"servers": ["process:runner"]}
    ),
    "a shell below a server": Row(login("runner", "bash", "make"), "make", {"servers": ["process:runner"]}),
    "git": Row(login("git clone url"), "git in a login"),
    "a stalled training run": Row(idle_login("python3 train.py"), "python3 train.py in a login"),
    "a stalled subcommand": Row(idle_login("python3 /bin/yolo train"), "python3 yolo in a login"),
    "beside bcd": Row(own_session, "python3 main.py in a login"),
    "cron": Row(cron("restic backup"), "restic in service cron.service"),
    "cron beside @reboot": Row(cron("restic backup", crontab="@reboot root relay\n"), "restic"),
    "systemd-run": Row(service("run-r7", "gmx mdrun", **TRANSIENT), "gmx in service run-r7.service"),
    "systemd-run with a port": Row(service("fit", "python3 fit.py", port=8787, **TRANSIENT), "python3 fit.py"),
    "systemd-run --scope": Row(within("/system.slice/fit.scope", "octave"), "octave"),
    "systemd-run --user": Row(within(f"{USERS_SLICE}/app.slice/run-u9.service", "octave"), "octave"),
    "a desktop's terminal": Row(
        within(f"{USERS_SLICE}/app.slice/app-konsole-9.scope", "konsole", "bash", "blender"), "blender"
    ),
    "the site's timer": Row(service("backup", "borg create", is_enabled=False), "borg in service backup.service"),
    "a terminal in a server": Row(service("lab", LAB, "bash", "python3 main.py"), "python3 main.py in service lab"),
    "training in an enabled service": Row(service("tune", "torchrun main.py"), "torchrun in service tune.service"),
    "docker run --rm": Row(container("ffmpeg -i a", is_removed_on_exit=True), "in container bench"),
    "restart on failure": Row(container("python3 main.py", restart="on-failure"), "in container bench"),
    "docker exec": Row(container("postgres", "pg_dump", port=5432, by_exec=True), "pg_dump in container bench"),
    "a rootless container": Row(within(f"{USERS_SLICE}/user.slice/libpod-{'a' * 64}.scope", "blastp"), "blastp"),
    "a running cell": Row(lambda host: bench(host, LAB, KERNEL, gpu="", call="running\n"), "ipykernel_launcher"),
    "an idle job of PBS": Row(batch("bash 17.SC"), "bash in a batch job"),
    "QEMU": Row(start_guest, "router"),
    "Firecracker": Row(firecracker, "firecracker"),
    "a server guest without autostart": Row(guest_without_autostart, "router", {"servers": ["router"]}),
    "a mount by hand": Row(share_by_hand, "mount /srv/models"),
    "on a GPU": Row(lambda host: start_on_gpu(host, "embed.py", restart="always"), "train"),
    "an idle --rm with a GPU": Row(
        lambda host: host.run_container("once", "sleep", "", "1", is_removed_on_exit=True), "once"
    ),
    "a declared container": Row(container("restic", cores=0), "container bench", {"jobs": ["ben*"]}),
    "a declared service": Row(service("queue", "worker", cores=0), "service queue.service", {"jobs": ["queue"]}),
    "a declared process": Row(idle_login("python3 crawl.py"), "python3 crawl.py", {"jobs": ["process:crawl.py"]}),
    "a labelled container": Row(container("restic", cores=0, labels={LABEL: "job"}), "container bench"),
    "beyond the servers' *": Row(container("ffmpeg -i a"), "in container bench", {"servers": ["*"]}),
    "named like a declared service": Row(login("llm-eval"), "llm-eval in a login", {"servers": ["llm-*"]}),
}
NO_JOBS = {
    "a shell": Row(idle_login()),
    "an idle program": Row(login("python3", cores=0.09, megabytes=0.9)),
    "ssh train": Row(idle_login("ssh train")),
    "a training script in a pager": Row(idle_login("more train.py")),
    "a training script elsewhere": Row(idle_login("ssh train tail -f train.sh")),
    "the logs of compose up": Row(login("docker compose up")),
    "a lingering user's service": Row(service_of_lingering_user),
    "an editor": Row(login("vim train.py")),
    "an editor's language server": Row(login("nvim", "rust-analyzer")),
    "top": Row(login("top")),
    "watch": Row(login("watch du", "du")),
    "tmux": Row(within(LOGIN, "tmux:~server")),
    "a display": Row(within(LOGIN, "Xvnc :1")),
    "a desktop's own service": Row(service_of_desktop),
    "Ansible in a login": Row(login("python3 /usr/bin/ansible-playbook train.yml", "ssh gpu-02")),
    "Ansible under cron": Row(cron("python3 /usr/bin/ansible-pull -U url")),
    "bcd itself": Row(own_script),
    "@reboot": Row(cron("relay", started=50, crontab="@reboot root relay\n")),
    "a database as a service": Row(service("postgresql", "postgres", port=5432)),
    "a database that is not enabled": Row(service("postgresql", "postgres", port=5432, is_enabled=False)),
    "a database without a restart policy": Row(container("postgres", "postgres:~writer", port=5432)),
    "the database of PBS": Row(database_of_pbs),
    "the prologue of PBS": Row(batch("bash prologue", uid=0)),
    "an enabled worker": Row(service("celery", "python3 worker.py")),
    "behind a socket": Row(
        service(
            "app",
            "gunicorn",
            is_enabled=False,
            files=[f"/etc/systemd/system/{it}app.socket" for it in ("", "sockets.target.wants/")],
        )
    ),
    "the distribution's timer": Row(service("man-db", "mandb", is_enabled=False, folder="/usr/lib/systemd/system")),
    "an enabled training_portal.py": Row(service("portal", "python3 training_portal.py", cores=0)),
    "a worker with a restart policy": Row(container("python3 worker.py", restart="unless-stopped")),
    "an idle container": Row(container("python3 bot.py", cores=0)),
    "an idle notebook": Row(lambda host: bench(host, LAB, KERNEL, gpu="")),
    "a server container": Row(container("python3 worker.py"), options={"servers": ["bench"]}),
    "a labelled server": Row(container("python3 worker.py", labels={LABEL: "server"})),
    "a server process": Row(login("boinc", "einstein"), options={"servers": ["process:boinc"]}),
    "a server guest": Row(start_guest, options={"servers": ["router"]}),
    "a server on a GPU": Row(
        lambda host: start_on_gpu(host, "main.py", restart="always"), options={"servers": ["train"]}
    ),
    "an accepted mount": Row(share_by_hand, options={"ignore_lost": ["mounts"]}),
}
ROWS = {**JOBS, **NO_JOBS}


def answers(site, **options):
    """Return what keeps the host up, or "", for each of the three."""
    site.host.put("/run/reboot-required", "")
    result = site.admin.converge(ARGUMENT, keep_units=True, **options)
    assert result["reboot_now"] is not bool(work_of(result))
    variables = {f"bcd_maintenance_{name}": value for name, value in {**options, "drain_timeout": 0}.items()}
    runs = [site.run(playbook, check=True, **variables) for playbook in ("reboot", "patch")]
    assert not any(run.stats["failed"] for run in runs)
    return [work_of(result), *(run.stats["left_out"].get(NAME, "") for run in runs)]


@on("docker")
@pytest.mark.parametrize("name", ROWS)
def test_all_three_agree(host, site, name):
    row = ROWS[name]
    row.start(host)
    for answer in answers(site, **row.options):
        assert row.job in answer
        assert bool(answer) is bool(row.job), answer


@on("docker")
def test_only_a_playbook_starts_a_server_that_the_boot_would_not(host, site):
    host.run_container("chat", "vllm", "", "1", computes=True, restart="no")
    assert [bool(answer) for answer in answers(site)] == [True, False, False]


@on("kubernetes")
def test_only_a_playbook_evicts_pods(site):
    assert [bool(answer) for answer in answers(site)] == [True, False, False]


@on("docker")
def test_an_unused_hold_keeps_no_host_up(host, site):
    device = serve_on_hold(site)
    host.play(("docker", "stop", "serve"))
    assert assign(site, device)["kept"] == ["team"]
    assert not any(answers(site))


@on("docker")
@pytest.mark.parametrize("name", ["make", "cron", "docker run --rm", "a terminal in a server", "Firecracker"])
def test_the_printed_declaration_lets_the_host_be_patched(host, site, name):
    JOBS[name].start(host)
    run_job = patch(site)
    before = snapshot(host)
    reason = run_job().stats["left_out"][NAME]
    assert snapshot(host) == before
    servers = yaml.safe_load(re.search(r"set bcd_patch_servers: (\[.*?\])", reason)[1])
    assert answers(site, servers=servers) == ["", "", ""]


@on("docker")
def test_a_skip_names_the_process_its_user_and_the_evidence_but_no_argument(host, site):
    host.put("/etc/passwd", "ana:x:1000:1000::/home/ana:/bin/bash\n")
    pid = login("python3 main.py --token hunter2", cores=2.5, megabytes=40)(host)
    for answer in answers(site):
        assert f"rocess {pid} of user ana uses 250% of a core and moves 40 MB/s" in answer
        assert "process:main.py" in answer
        assert "hunter2" not in answer


@on("docker")
def test_a_job_that_begins_after_the_plan_keeps_the_host_up(host, site):
    boot = host.boot_id()
    run = patch(site)(hook=after("save_unverified", lambda: login("gmx mdrun")(host)), drain_timeout=10)
    assert run.stats["reasons"] == {NAME: "JobsRunning"}
    assert host.boot_id() == boot


@on("docker")
def test_a_short_job_of_cron_is_awaited(host, site):
    pid = cron("php cron.php", started=8_999_000)(host)
    end, sleep = host.now + 15, host.sleep
    host.sleep = lambda seconds: (sleep(seconds), host.now > end and end_process(host, pid))
    run = patch(site)(drain_timeout=300)
    assert_done(run)
    assert host.now > end


@on("docker")
def test_a_host_is_sampled_only_if_a_reboot_is_due_and_a_program_may_be_a_job(host, site):
    def samples(run):
        return run.by_host[NAME].count("sample_work")

    in_login(host, "vim")
    assert samples(site.run("reboot", request="one")) == 0
    login("gmx mdrun")(host)
    started = host.now
    assert samples(site.run("reboot", if_needed=True)) == 0
    assert site.admin.converge({"sysctl": {"vm.swappiness": 1}}, keep_units=True)["changed"]
    assert host.now == started
    assert samples(driver_change(site)()) == 0
    assert samples(site.run("reboot", request="two")) == 1


def start_in_pod(host, *commands, cores=0):
    host.drain_pods()
    host.run_pod("lab-0", owner="StatefulSet")
    uid = host.cluster.pods["default", "lab-0"]["metadata"]["uid"] = UID
    return keep_busy(host, chain(host, f"/kubepods/burstable/pod{uid}/{'c' * 64}", *commands), cores)


POD_JOBS = {
    "torchrun": (["torchrun main.py"], 0),
    "python3 train.py": ([LAB, "bash", "python3 train.py"], 0),
    "python3 main.py": ([LAB, "bash", "python3 main.py"], 1),
    "python3 ipykernel_launcher": ([LAB, KERNEL], 0),
}
POD_SERVERS = {
    "a database": (["postgres"], 1),
    "an editor in a notebook": ([LAB, "bash", "vim"], 1),
    "a portal": (["python3 training_portal.py"], 0),
    "a worker of Ray": (["ray start", "/opt/ray/raylet"], 1),
    "a model on two GPUs": (["mpirun -n 2 tritonserver", "tritonserver"], 1),
}


@on("kubernetes")
@pytest.mark.parametrize("name", [*POD_JOBS, *POD_SERVERS])
def test_a_pod_in_which_someone_works_is_a_job(host, site, name):
    commands, cores = {**POD_JOBS, **POD_SERVERS}[name]
    start_in_pod(host, *commands, cores=cores)
    work = work_of(site.admin.converge(ARGUMENT, keep_units=True))
    run = site.run("reboot", job_timeout=0)
    if name in POD_SERVERS:
        assert work == ""
        assert_done(run)
        return
    assert f"{name} in pod default/lab-0" in work
    assert f"{name} in pod default/lab-0" in run.stats["left_out"][NAME]
    assert run.stats["reasons"] == {NAME: "JobsRunning"}


@on("docker")
@pytest.mark.parametrize("command", ["python3 -c pass", "bash -s pipe"])
def test_no_advice_covers_every_script(host, site, command):
    login(command)(host)
    for answer in answers(site):
        assert "in a login" in answer
        assert "process:" not in answer
