# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The README's examples as printed, from the tarball, on a host with real apt and Docker.

NVIDIA's packages, nvidia-smi and nouveau are stand-ins, and a file stands in for the kernel parameter.
"""

from __future__ import annotations

import re
import shlex

from tests.manual import FILES, readme_command
from tests.real.docker.test_gpu_server import (
    CONVERGE,
    DRIVER,
    IMAGE,
    NEXT_BRANCH,
    NOUVEAU,
    Project,
    bare_host,
    boot_id,
    snapshot,
)
from tests.real.systemd.driver_state import assert_installed
from tests.tarball import install_tarball

PLAYS = readme_command("site.yml")
GPU = "--device=nvidia.com/gpu=0"
SERVER = ("--name=model", "--label=bcd.dev/workload=server", GPU, "ubuntu", "sh", "-c")
IDLE = "trap exit TERM; while :; do sleep 1; done"


def assert_works(host, driver):
    assert_installed(host, driver)
    assert host.run("nvidia-smi --query-gpu=driver_version").stdout.strip() == driver.version
    inside = host.run(f"docker run --rm {GPU} ubuntu sh -c 'nvidia-smi -L; cat /proc/mounts'").stdout
    assert inside.startswith("/dev/nvidia0\n")
    assert f"libnvidia-ml.so.{driver.version} " in inside


def test_the_plays_set_a_host_up_and_converge_leaves_its_busy_driver_to_the_printed_rollout(tmp_path):
    with bare_host(tmp_path) as host:
        host.run("dpkg --install /srv/mirror/debian13/x86_64/cuda-keyring_1.1-1_all.deb")  # the mirror is not signed
        host.run(f"apt-get update && apt-get install --yes docker.io docker-cli && docker tag {IMAGE} ubuntu")
        host.run(NOUVEAU)
        project = Project(tmp_path / "project", host, **install_tarball(tmp_path / "installed"))
        for name in ("site.yml", "job.yml"):
            (project.folder / name).write_text(FILES[name])

        first_boot = boot_id(host)
        assert "(item=bcd.dev/gpu=GPU-" in project.run(PLAYS)
        assert boot_id(host) != first_boot
        assert host.read("/proc/sys/vm/max_map_count").strip() == "1048576"
        assert_works(host, DRIVER)
        second = project.run(PLAYS)
        assert "changed=0" in second
        assert "WARNING" not in second

        project.run([*CONVERGE, "-e", '{"bcd_devices_assignments": []}'])
        host.run("docker", "run", "--detach", *SERVER, IDLE)
        before = snapshot(host)
        project.set_branch("610")
        advice = project.run(CONVERGE)
        assert "Blocked by: container model" in advice
        assert snapshot(host) == before
        assert_works(host, DRIVER)

        rollout = re.search(r"ansible-playbook -i gpus.yml bettercompute.bcd.rollout( (--limit|-e) \S+)*", advice)[0]
        assert "Changed and verified (1)" in project.run(shlex.split(rollout))
        assert_works(host, NEXT_BRANCH)
        assert host.run("docker ps --format={{.Names}}").stdout == "model\n"
