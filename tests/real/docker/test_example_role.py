# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`molecule test` passes for a copy of the example role, against the installed collection."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from tests.real import install
from tests.real.container import CHECKOUT
from tests.real.docker.host import DockerHost
from tests.sim.controller import FOREIGN

ANSIBLE_PACKAGE = "ansible==14.5.0"
MORE_TASKS = """
- bettercompute.bcd.hugepages: {pages_2m: 16}
- bettercompute.bcd.cpu: {governor: performance, isolate: "2-3"}
- bettercompute.bcd.iommu: {}
"""


def community_docker():
    """Return a collections path with community.docker, taken from PyPI's ansible package."""

    def build(folder):
        pip = (sys.executable, "-m", "pip")
        install.run(*pip, "download", "--no-deps", "--ignore-requires-python", "--dest", folder, ANSIBLE_PACKAGE)
        [wheel] = folder.glob("*.whl")
        with zipfile.ZipFile(wheel) as archive:
            names = [name for name in archive.namelist() if name.startswith("ansible_collections/community/docker/")]
            archive.extractall(folder, names)
        wheel.unlink()

    return install.cached("community-docker", ANSIBLE_PACKAGE, build)


class Author:
    """A new account that has installed the collection, and has copied the example from it under another name."""

    def __init__(self, home):
        self.collections = home / ".ansible/collections"
        self.role = home / "my-role"
        self.environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith(FOREIGN)},
            "HOME": str(home),
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "NO_COLOR": "1",
        }
        install.run("ansible-galaxy", "collection", "install", "--offline", CHECKOUT, cwd=home, env=self.environment)
        shutil.copytree(self.collections / "ansible_collections/bettercompute/bcd/docs/examples/gpu_node", self.role)

    def molecule(self, *arguments, within=(), **variables):
        return subprocess.run(
            [*within, "env", "--chdir", self.role, "molecule", *arguments],
            cwd=CHECKOUT,
            env={**self.environment, **variables},
            input="",
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
            umask=0o002,
        )


@pytest.fixture
def author(tmp_path):
    return Author(tmp_path)


def assert_passed(done, host):
    """Molecule also passes a play that matches no host, and a verify step that finds no tests."""
    assert done.returncode == 0, done.stdout
    first, second = re.findall(rf"^{host} +: ok=\d+ +changed=(\d+)", done.stdout, re.MULTILINE)
    assert int(first) > 0
    assert int(second) == 0
    assert re.search(r"^=+ \d+ passed", done.stdout, re.MULTILINE), done.stdout


@pytest.fixture
def docker_variables(author, tmp_path):
    """Start a Docker daemon that has a Debian image, and yield the environment variables that select both."""
    root = install.debian_root("python", "trixie", ["python3"])  # like a slim image: no systemd, kmod or kernel
    with DockerHost(binds={"/opt/root": root}) as docker:
        docker.run("tar --create --directory=/opt/root . | docker import - debian-python")
        (tmp_path / "docker").write_text(f'#!/bin/sh\nexec "{docker.enter}" root docker "$@"\n')
        (tmp_path / "docker").chmod(0o755)
        yield {
            "MOLECULE_IMAGE": "debian-python",
            "PATH": f"{tmp_path}:{author.environment['PATH']}",
            "ANSIBLE_COLLECTIONS_PATH": f"{author.collections}:{community_docker()}",
        }
        assert docker.run("docker ps --all --quiet").stdout == ""


@pytest.mark.matrix
def test_in_an_unprivileged_container(author, docker_variables):
    assert_passed(author.molecule("test", **docker_variables), "molecule-gpu-node")


@pytest.mark.matrix
def test_the_author_adds_the_other_kernel_units(author, docker_variables):
    with (author.role / "tasks/main.yml").open("a") as tasks:
        tasks.write(MORE_TASKS)
    assert_passed(author.molecule("test", **docker_variables), "molecule-gpu-node")


@pytest.mark.matrix
def test_without_the_option_the_error_names_it(author, docker_variables):
    playbook = author.role / "molecule/default/converge.yml"
    playbook.write_text(playbook.read_text().replace("target: image", "state: present"))
    done = author.molecule("test", **docker_variables)
    assert done.returncode != 0
    assert re.search(r"^fatal: .*target: image", done.stdout, re.MULTILINE), done.stdout


@pytest.mark.parametrize(
    "within",
    [
        pytest.param((), id="namespaces"),
        pytest.param((sys.executable, "-m", "tests.sim.no_namespaces"), id="mapped", marks=pytest.mark.matrix),
    ],
)
def test_on_a_simulated_host(author, within):
    assert_passed(author.molecule("test", "-s", "simulated", within=within, BCD_CLONE=str(CHECKOUT)), "gpu-01")


@pytest.mark.matrix
def test_the_simulated_scenario_asks_for_the_clone(author):
    done = author.molecule("create", "-s", "simulated", BCD_CLONE="")
    assert done.returncode != 0
    assert "set BCD_CLONE to the absolute path" in done.stdout
