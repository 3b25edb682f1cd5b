# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""container-toolkit on the files of other tools, judged by the real `containerd config dump`. No daemon runs."""

from __future__ import annotations

import json
import os
import re
from pathlib import Path

import pytest
import tomllib

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.runtimes import (
    check_runtimes,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.compat.versions import RELEASES, Version, extract_release
from tests.gpu.model import Machine
from tests.real import install
from tests.real.container import base_root
from tests.real.kubernetes.containerd_dump import use_real_dump
from tests.real.kubernetes.test_containerd import flatten
from tests.real.kubernetes.worker import containerd_2_binds
from tests.unit.fakes.container_host import CONFIG, NEW, OLD, ContainerHost
from tests.unit.fakes.containerd_sites import EKS_VERSION_3, PASSWORD, SITES
from tests.unit.fakes.promises import converge_unit, lines, second_pass_is_quiet

ONLY = {"runtimes": ["containerd"]}
VERSIONS = ("1.7.24", "2.1.9")
NVIDIA = "containerd.runtimes.nvidia"
HARMED = ("eks", "kubespray", "wrapper")
CONVERGE_WITH_RELEASE = """
import json, os, sys
collections, helpers, binary, version, sites = sys.argv[1:]
sys.path += [collections, helpers]
from containerd_dump import use_real_dump
from tests.gpu.model import Machine
if os.path.isdir("tests/unit/fakes"):
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
    from tests.unit.fakes import container_host, promises
else:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit import UNIT
    from tests.unit import container_host, promises
for files in json.loads(sites):
    host = container_host.ContainerHost(Machine([]), {"containerd": version}, files)
    use_real_dump(host, binary)
    promises.go(UNIT, host, {"runtimes": ["containerd"]})
    print(json.dumps({path: file.text for path, file in host.files.items() if path.startswith("/etc/containerd/")}))
"""


def binary(version):
    if version.startswith("1."):
        return base_root() / "usr/bin/containerd"
    return containerd_2_binds()["/usr/bin/containerd"]


def host_with(version, files):
    host = ContainerHost(Machine.from_products(["H100-80GB"]), {"containerd": version}, files)
    use_real_dump(host, binary(version))
    return host


def values(host):
    """Return the dump by dotted key, without the name of the CRI plugin."""
    return {
        ".".join(path).removeprefix(f"plugins.{OLD}.").removeprefix(f"plugins.{NEW}."): value
        for path, value in flatten(tomllib.loads(host.ask(("containerd", "config", "dump")).out))
        if path != ("imports",)
    }


def converge(host):
    """Assert that a pass changes exactly the keys and tables that its plan names, and return those."""
    before = values(host)
    plan = "\n".join(lines(converge_unit(UNIT, host, ONLY, check=True)))
    named = {key.partition(" to ")[0] for keys in re.findall(r"\(changes (.*)\)", plan) for key in keys.split(", ")}
    assert converge_unit(UNIT, host, ONLY).state == "converged"
    after = values(host)
    changed = {key for key in {*before, *after} if before.get(key) != after.get(key)}
    if f"{NVIDIA}.runtime_type" not in before:
        changed = {NVIDIA if key.startswith(NVIDIA) else key for key in changed}
    assert changed == named
    assert bool(host.restarts) == bool(named)
    assert PASSWORD not in plan
    second_pass_is_quiet(UNIT, host, ONLY)
    return named


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("site", SITES)
def test_only_cdi_and_a_missing_runtime_are_added(version, site):
    host = host_with(version, SITES[site])
    assert converge(host) <= {"enable_cdi", NVIDIA}
    after = {key.lower(): value for key, value in values(host).items()}
    assert after["enable_cdi"] is True
    assert after[f"{NVIDIA}.options.systemdcgroup"] is True


@pytest.mark.parametrize("version", VERSIONS)
def test_the_output_of_config_default_gains_the_runtime(version):
    default = install.run(binary(version), "config", "default")
    host = host_with(version, {CONFIG: default.replace("SystemdCgroup = false", "SystemdCgroup = true")})
    assert converge(host) - {"enable_cdi"} == {NVIDIA}
    assert values(host)[f"{NVIDIA}.options.SystemdCgroup"] is True


@pytest.mark.parametrize("version", VERSIONS)
def test_a_first_configuration_names_the_cgroup_driver(version):
    named = converge(host_with(version, {CONFIG: ""}))
    assert named - {"enable_cdi"} == {NVIDIA, "containerd.runtimes.runc.options.SystemdCgroup"}


def test_containerd_2_of_eks_needs_no_change():
    assert converge(host_with("2.1.9", {CONFIG: EKS_VERSION_3})) == set()


def test_a_containerd_without_cri_is_left_alone_and_waited_for_only_if_it_is_listed():
    host = host_with("2.1.9", {CONFIG: 'disabled_plugins = ["cri"]\n'})
    before = values(host)
    assert converge_unit(UNIT, host, {}).state == "converged"
    [wait] = converge_unit(UNIT, host, ONLY).pending
    assert "disables its CRI plugin" in wait.message
    assert values(host) == before
    assert host.restarts == []


@pytest.mark.matrix
@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("commit", RELEASES[:3])
def test_the_changes_of_a_release_are_found_and_repaired(version, commit, tmp_path):
    release = Version(extract_release(commit, tmp_path / "source", "plugins", "tests"), tmp_path, os.devnull)
    sites = [SITES[name] for name in HARMED]
    arguments = (tmp_path, Path(__file__).parent, binary(version), version, json.dumps(sites))
    written = release.python("-c", CONVERGE_WITH_RELEASE, *arguments).splitlines()
    assert len(written) == len(sites)
    for site, files in zip(sites, written):
        host = host_with(version, {**site, **json.loads(files)})
        [finding] = check_runtimes(host)
        assert f"{NVIDIA}.options." in finding.message
        assert "Converge container-toolkit" in finding.message

        assert converge(host)
        assert check_runtimes(host) == ()
        assert values(host)[f"{NVIDIA}.options.SystemdCgroup"] is True
        assert values(host).items() >= {**values(host_with(version, site)), "enable_cdi": True}.items()


@pytest.mark.matrix
@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("site", SITES)
def test_the_default_runtime_keeps_the_limits_of_pods_and_is_undone(version, site):
    host = host_with(version, SITES[site])
    converge_unit(UNIT, host, ONLY)
    before = values(host)
    earlier = f"containerd.runtimes.{before['containerd.default_runtime_name']}"

    assert converge_unit(UNIT, host, {**ONLY, "defaultRuntime": True}).state == "converged"
    after = values(host)
    assert after["containerd.default_runtime_name"] == "nvidia"
    assert after[f"{NVIDIA}.base_runtime_spec"] == before[f"{earlier}.base_runtime_spec"]

    assert converge_unit(UNIT, host, None).state == "converged"
    assert values(host) == before
