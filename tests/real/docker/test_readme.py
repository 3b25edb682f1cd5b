# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The README from top to bottom on one group, and the port in migrating.md: as printed, from the tarball.

apt and Docker are real. NVIDIA's packages, nvidia-smi and nouveau are stand-ins, and a file stands in for the kernel
parameter. The tests with `group` depend on each other, in order.
"""

from __future__ import annotations

import re
from contextlib import ExitStack

import pytest

from tests.manual import FILES, commands
from tests.real.docker.test_gpu_server import (
    COMPONENTS,
    DRIVER,
    H100,
    IMAGE,
    LOAD_DRIVER,
    NEXT_BRANCH,
    NOUVEAU,
    ROLLOUT,
    V100,
    Project,
    bare_host,
    boot_id,
    publish_cuda,
    snapshot,
)
from tests.real.systemd.driver_state import assert_installed, installed_packages
from tests.real.systemd.nvidia_packages import OPEN, PROPRIETARY, Driver
from tests.tarball import install_tarball

README = commands("README", "ansible-playbook")
FOR_V100 = Driver("580.105.08", PROPRIETARY)
OLDER, OLDER_UPDATE = Driver("570.172.08", OPEN), Driver("570.195.03", OPEN)
LONG_TERM = Driver("620.70.06", OPEN)  # no offered branch is supported for longer, so `auto` takes it on any date
OFFERED = (OLDER, FOR_V100, FOR_V100._replace(flavour=OPEN), DRIVER, NEXT_BRANCH, LONG_TERM)
GPUS = {"gpu-01": H100, "v100": V100, "serving": H100, "web": None}
TAG_IMAGE = f"[Service]\nExecStartPost=docker tag {IMAGE} ubuntu\n"
IDLE = ("--network=none", "--restart=unless-stopped", "ubuntu", "sh", "-c", "trap exit TERM; while :; do sleep 1; done")


def add_sources(host):
    host.run("dpkg --install /srv/mirror/debian13/x86_64/cuda-keyring_1.1-1_all.deb")  # the mirror is not signed
    host.run("apt-get update")


def install_docker(host):
    host.run(f"apt-get install --yes docker.io docker-cli && docker tag {IMAGE} ubuntu")


def start_serving(host):
    """Install an older driver and the toolkit without bcd, and start a model server."""
    host.run(f"apt-get install --yes nvidia-driver-pinning-{OLDER.version[:3]}")
    host.run(f"apt-get install --yes nvidia-open nvidia-container-toolkit; {LOAD_DRIVER}")
    install_docker(host)
    host.run("docker", "run", "--detach", "--name=model", "--label=bcd.dev/workload=server", "--gpus=all", *IDLE)


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    return install_tarball(tmp_path_factory.mktemp("tarball") / "installed")


@pytest.fixture(scope="module")
def group(tmp_path_factory, installed):
    folder = tmp_path_factory.mktemp("group")
    publish_cuda(folder / "debian13/x86_64", OFFERED)
    with ExitStack() as stack:
        hosts = [stack.enter_context(bare_host(folder, name=name, device=gpu)) for name, gpu in GPUS.items()]
        h100, v100, serving, web = hosts
        for host in hosts:
            add_sources(host)
        for host in (h100, v100, web):
            install_docker(host)
        h100.run(NOUVEAU)
        start_serving(serving)
        web.run("docker", "run", "--detach", "--name=shop", *IDLE)
        project = Project(folder / "project", *hosts, **installed)
        for name in ("site.yml", "job.yml"):
            (project.folder / name).write_text(FILES[name])
        yield project


def assert_works(host, driver):
    assert_installed(host, driver)
    assert host.run("nvidia-smi --query-gpu=driver_version").stdout.strip() == driver.version
    inside = host.run("docker run --rm --device=nvidia.com/gpu=0 ubuntu sh -c 'nvidia-smi -L; cat /proc/mounts'").stdout
    assert inside.startswith("/dev/nvidia0\n")
    assert f"libnvidia-ml.so.{driver.version} " in inside


def starts(host):
    """Return when the host, its Docker and its containers have started."""
    state = snapshot(host)
    return [state["boot"], state["dockerd"], state["containers"]]


def changes(output):
    """Return the number of changed tasks of each host in the recap."""
    return {host: int(count) for host, count in re.findall(r"(\S+) : ok=\d+ changed=(\d+)", output)}


def test_the_readme_sets_up_bare_hosts_and_restarts_only_what_it_has_named(group):
    h100, v100, serving, web = group.hosts
    first_boot = boot_id(h100)
    serving_before = starts(serving)
    web_before = snapshot(web)

    plays, plan, converge, rollout, patch = README
    played = group.run(plays, rc=2)
    assert re.findall(r"(\S+) : ok=\d+ changed=\d+ unreachable=0 failed=1", played) == ["serving"]
    assert "Run systemctl restart docker" in played  # Docker 26 lacks CDI until it restarts
    assert "container or a chroot" not in played
    assert "serving would: 1. container-toolkit: Restart docker" in group.run(plan)
    group.run(converge, rc=2)
    assert boot_id(h100) != first_boot
    assert_works(h100, LONG_TERM)
    assert_works(v100, FOR_V100)
    assert starts(serving) == serving_before

    changed = group.run(rollout)
    assert "Pause (1): serving: container model" in changed
    assert "Changed and verified (1): serving" in changed
    assert boot_id(serving) == serving_before[0]
    assert_works(serving, OLDER)
    assert re.search(r"TASK \[ansible.builtin.command\] \*+ changed: \[gpu-01\]", group.run(plays))
    assert h100.read("/proc/sys/vm/max_map_count").strip() == "1048576"

    publish_cuda(group.folder.parent / "debian13/x86_64", (*OFFERED, OLDER_UPDATE))
    assert "Patch and reboot (1): serving" in group.run([*patch, "--check"])
    patched = group.run(patch)
    assert "Patched and verified (1): serving" in patched
    assert "Up to date (3)" in patched
    assert_works(serving, OLDER_UPDATE)
    assert serving.run("docker ps --format={{.Names}}").stdout == "model\n"
    assert snapshot(web) == web_before


def test_a_second_run_changes_nothing(group):
    before = [snapshot(host) for host in group.hosts]
    plays, *playbooks = (group.run(command) for command in README)
    assert changes(plays) == {"gpu-01": 3, "v100": 0, "serving": 0, "web": 0}  # the hold, the job and the release
    for output in playbooks:
        assert changes(output) == dict.fromkeys(GPUS, 0)
        assert "WARNING" not in output
    assert [snapshot(host) for host in group.hosts] == before


def test_a_job_that_fails_leaves_no_hold(group):
    (group.folder / "failing.yml").write_text(FILES["job.yml"].replace("nvidia-smi -L", "no-such-program"))
    output = group.run([*README[0][:-2], "failing.yml"], rc=2)
    assert "no-such-program" in output
    assert changes(output) == {"gpu-01": 2}  # the hold and its release


@pytest.mark.matrix
def test_the_plays_pass_in_check_mode(group):
    assert changes(group.run([*README[0], "--check"])) == {**dict.fromkeys(GPUS, 0), "gpu-01": 1}  # the job's hold


@pytest.mark.matrix
def test_a_rollout_changes_the_driver_once_branch_is_a_number(group):
    *_bare, serving, _web = group.hosts
    group.set_branch("595")
    assert "Changed and verified (1)" in group.run([*ROLLOUT, "--limit=serving"])
    assert_works(serving, DRIVER)
    assert serving.run("docker ps --format={{.Names}}").stdout == "model\n"


@pytest.mark.matrix
def test_the_port_of_an_ordinary_playbook_sets_up_a_bare_host(tmp_path, installed):
    with bare_host(tmp_path) as host:
        add_sources(host)
        host.run("apt-get install --yes docker-cli")  # a part of Ubuntu's docker.io
        host.write("/etc/systemd/system/docker.service.d/tag.conf", TAG_IMAGE)
        host.run(NOUVEAU)
        project = Project(tmp_path / "project", host, **installed)
        (project.folder / "group_vars/all").mkdir(parents=True, exist_ok=True)
        for name in ("port.yml", "group_vars/all/bcd.yml"):
            (project.folder / name).write_text(FILES[name])
        port = ["ansible-playbook", "-i", f"{host.name},", "port.yml"]

        first_boot = boot_id(host)
        project.run(port)
        assert boot_id(host) != first_boot
        assert_works(host, DRIVER)
        assert installed_packages(host).keys() >= {name for name in COMPONENTS if "nvidia" in name}
        assert changes(project.run(port)) == {host.name: 0}
