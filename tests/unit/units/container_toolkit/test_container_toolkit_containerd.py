# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The container-toolkit unit preserves every existing containerd setting."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.toml import render
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.gpu.model import Machine
from tests.unit.examples import examples
from tests.unit.fakes.container_host import CONFIG, DEBIAN, DROP_IN, OLD, ContainerHost
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)
from tests.unit.fakes.sweeps import sweep

ONLY = {"runtimes": ["containerd"]}
IMPORTS = 'imports = ["/etc/containerd/conf.d/*.toml"]\n'
MIRRORS = f'''version = 2
{IMPORTS}[plugins."{OLD}"]
  sandbox_image = "registry.example/pause:3.9"
  [plugins."{OLD}".registry]
    config_path = "/etc/containerd/certs.d"
[plugins."io.containerd.internal.v1.opt"]
  path = "/srv/opt"
'''
# What another tool has: on 1.x it replaces the table of config.toml.
KUBERNETES = "/etc/containerd/conf.d/90-k8s.toml"
SYSTEMD = f'''version = 2
[plugins."{OLD}"]
  enable_cdi = true
  sandbox_image = "registry.example/pause:3.10"
  [plugins."{OLD}".registry.mirrors."docker.io"]
    endpoint = ["https://mirror.example"]
  [plugins."{OLD}".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."{OLD}".containerd.runtimes.runc.options]
      SystemdCgroup = true
'''
CTK = "/etc/containerd/conf.d/99-nvidia.toml"
# What nvidia-ctk runtime configure writes where there is no configuration.
BY_CTK = f'''version = 2

[plugins]

  [plugins."{OLD}"]
    enable_cdi = true

    [plugins."{OLD}".containerd]

      [plugins."{OLD}".containerd.runtimes]

        [plugins."{OLD}".containerd.runtimes.nvidia]
          privileged_without_host_devices = false
          runtime_engine = ""
          runtime_root = ""
          runtime_type = "io.containerd.runc.v2"

          [plugins."{OLD}".containerd.runtimes.nvidia.options]
            BinaryName = "/usr/bin/nvidia-container-runtime"
'''
VERSIONS = ("1.7.24", "2.1.9")
LAYOUTS = {
    "none": {},
    "debian": {CONFIG: DEBIAN},
    "mirrors": {CONFIG: MIRRORS},
    "kubernetes": {CONFIG: MIRRORS, KUBERNETES: SYSTEMD},
    "comments only": {CONFIG: "# here be dragons"},
    "no version": {CONFIG: 'root = "/srv/containerd"\n'},
    "another folder": {CONFIG: 'version = 2\nimports = ["/etc/containerd/config.d/*.toml"]\n'},
    "single files": {CONFIG: 'version = 2\nimports = ["/etc/containerd/a.toml"]\n', "/etc/containerd/a.toml": SYSTEMD},
}


def host_with(version: str, files: dict[str, str]) -> ContainerHost:
    return ContainerHost(Machine.from_products(["H100-80GB"]), {"containerd": version}, files)


def is_managed_key(path: tuple[str, ...]) -> bool:
    return path[-1] in ("enable_cdi", "cdi_spec_dirs", "imports", "version") or "nvidia" in path


def leaves(table: dict[str, Any]) -> dict[tuple[str, ...], Any]:
    """Return every value of a configuration by its key path."""
    found: dict[tuple[str, ...], Any] = {}
    pending: list[tuple[tuple[str, ...], Any]] = [((), table)]
    while pending:
        path, value = pending.pop()
        if isinstance(value, dict):
            pending += [((*path, key), below) for key, below in reversed(value.items())]
        else:
            found[path] = value
    return found


def lost(before: dict[str, Any], after: dict[str, Any]) -> list[tuple[str, ...]]:
    found = leaves(after)
    return [path for path, value in leaves(before).items() if not is_managed_key(path) and found.get(path) != value]


def refusal(outcome: Outcome) -> str:
    assert outcome.failure is not None
    assert outcome.failure.reason == "Refused"
    assert outcome.failure.retryable is False
    return outcome.failure.message


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("layout", sorted(LAYOUTS))
def test_no_existing_key_is_lost(version: str, layout: str) -> None:
    host = host_with(version, LAYOUTS[layout])
    before = host.dump()
    done = converge_unit(UNIT, host, ONLY)
    assert done.state == "converged"
    assert done.failure is None
    gone = lost(before, host.dump())
    cgroup = [path for path in gone if path[-1] == "SystemdCgroup"]
    assert gone == cgroup
    assert bool(cgroup) is (layout in ("none", "comments only"))  # a first configuration has systemd's cgroups
    cri = host.cri()
    assert cri["enable_cdi"] is True
    nvidia = cri["containerd"]["runtimes"]["nvidia"]
    assert nvidia["runtime_type"] == "io.containerd.runc.v2"
    assert nvidia["options"]["BinaryName"] == "/usr/bin/nvidia-container-runtime"
    runc = cri["containerd"]["runtimes"]["runc"]["options"]
    assert nvidia["options"]["SystemdCgroup"] == runc["SystemdCgroup"]
    assert host.restarts == ["containerd"]
    second_pass_is_quiet(UNIT, host, ONLY)
    assert host.restarts == ["containerd"]


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("layout", sorted(LAYOUTS))
def test_check_mode_predicts_the_steps(version: str, layout: str) -> None:
    check_is_truthful(UNIT, lambda: host_with(version, LAYOUTS[layout]), ONLY)


@pytest.mark.slow
@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("layout", ["none", "debian", "kubernetes"])
@sweep(3)
def test_a_kill_anywhere_loses_nothing(version: str, layout: str, stride: int) -> None:
    def shown(host: Any) -> object:
        return {path: file.text for path, file in host.files.items() if path.startswith("/etc/")}, set(host.restarts)

    a_kill_loses_nothing(UNIT, lambda: host_with(version, LAYOUTS[layout]), ONLY, shown, stride=stride)


def test_the_drop_in_of_1_7_carries_the_whole_table() -> None:
    host = host_with("1.7.24", LAYOUTS["kubernetes"])
    converge_unit(UNIT, host, ONLY)
    assert (
        host.text(DROP_IN)
        == f'''# Managed by bettercompute.bcd: local edits are replaced.
# For container-toolkit.
version = 2

[plugins]

  [plugins."{OLD}"]
    enable_cdi = true
    sandbox_image = "registry.example/pause:3.10"

    [plugins."{OLD}".registry]

      [plugins."{OLD}".registry.mirrors]

        [plugins."{OLD}".registry.mirrors."docker.io"]
          endpoint = ["https://mirror.example"]

    [plugins."{OLD}".containerd]

      [plugins."{OLD}".containerd.runtimes]

        [plugins."{OLD}".containerd.runtimes.runc]
          runtime_type = "io.containerd.runc.v2"

          [plugins."{OLD}".containerd.runtimes.runc.options]
            SystemdCgroup = true

        [plugins."{OLD}".containerd.runtimes.nvidia]
          privileged_without_host_devices = false
          runtime_type = "io.containerd.runc.v2"

          [plugins."{OLD}".containerd.runtimes.nvidia.options]
            BinaryName = "/usr/bin/nvidia-container-runtime"
            SystemdCgroup = true
'''
    )


def test_the_drop_in_of_2_x_has_only_managed_keys_in_the_same_config_version() -> None:
    host = host_with("2.1.9", LAYOUTS["kubernetes"])
    converge_unit(UNIT, host, ONLY)
    text = host.text(DROP_IN) or ""
    assert "version = 2\n" in text
    assert OLD in text
    assert "registry" not in text
    assert "runc]" not in text
    fresh = host_with("2.1.9", {CONFIG: "version = 3\n"})
    converge_unit(UNIT, fresh, ONLY)
    assert "version = 3\n" in (fresh.text(DROP_IN) or "")
    assert "io.containerd.cri.v1.runtime" in (fresh.text(DROP_IN) or "")


@pytest.mark.parametrize("version", VERSIONS)
def test_a_first_configuration_starts_from_containerds_defaults_with_systemds_cgroups(version: str) -> None:
    host = host_with(version, {})
    converge_unit(UNIT, host, ONLY)
    assert host.cri()["containerd"]["runtimes"]["runc"]["options"]["SystemdCgroup"] is True
    other = host_with(version, {})
    del other.files["/run/systemd/system"]
    other.services.stop("containerd.service")
    converge_unit(UNIT, other, ONLY)
    assert other.cri()["containerd"]["runtimes"]["runc"]["options"]["SystemdCgroup"] is False


@pytest.mark.parametrize("version", VERSIONS)
def test_later_changes_by_others_are_carried_over(version: str) -> None:
    host = host_with(version, LAYOUTS["debian"])
    converge_unit(UNIT, host, ONLY)
    host.put(KUBERNETES, SYSTEMD)
    converge_unit(UNIT, host, ONLY)
    cri = host.cri()
    assert cri["containerd"]["runtimes"]["runc"]["options"]["SystemdCgroup"] is True
    assert cri["containerd"]["runtimes"]["nvidia"]["options"]["SystemdCgroup"] is True
    assert "mirror.example" in str(host.dump())
    assert host.restarts == ["containerd"] * 2


def test_a_lost_import_is_restored() -> None:
    host = host_with("1.7.24", LAYOUTS["debian"])
    converge_unit(UNIT, host, ONLY)
    host.put(CONFIG, DEBIAN)
    assert "nvidia" not in host.cri()["containerd"]["runtimes"]
    again = converge_unit(UNIT, host, ONLY)
    assert lines(again)[1] == (
        f"Import /etc/containerd/conf.d/*.toml in {CONFIG} (changes containerd.runtimes.nvidia, enable_cdi to true)"
    )
    assert "nvidia" in host.cri()["containerd"]["runtimes"]
    assert host.text(CONFIG) == DEBIAN.replace("version = 2\n", "version = 2\n" + IMPORTS)


def test_the_drop_in_is_where_containerd_reads_it() -> None:
    host = host_with("1.7.24", LAYOUTS["another folder"])
    converge_unit(UNIT, host, ONLY)
    assert host.text("/etc/containerd/config.d/99-zz-bcd.toml") is not None
    assert host.text(DROP_IN) is None
    host = host_with("1.7.24", {**LAYOUTS["another folder"], DROP_IN: "version = 2\n"})
    assert f"Remove {DROP_IN} (bcd's drop-in has moved)" in lines(converge_unit(UNIT, host, ONLY))


@pytest.mark.parametrize("version", VERSIONS)
def test_a_configuration_by_nvidia_ctk_is_left_alone(version: str) -> None:
    runc = SYSTEMD[SYSTEMD.index(f'  [plugins."{OLD}".containerd') :].replace("true", "false")
    host = host_with(version, {CONFIG: "version = 2\n" + IMPORTS, CTK: BY_CTK + runc})
    done = converge_unit(UNIT, host, ONLY)
    assert done.state == "converged"
    assert host.text(DROP_IN) is None
    assert host.restarts == []
    assert done.notes[1:] == ()


def test_an_nvidia_ctk_copy_that_hides_other_files_is_reported() -> None:
    host = host_with("1.7.24", {**LAYOUTS["kubernetes"], CTK: BY_CTK})
    assert "runc" not in host.cri()["containerd"]["runtimes"]  # what it did to this host
    done = converge_unit(UNIT, host, ONLY)
    assert any(
        note.startswith(
            f"{CTK}, written by nvidia-ctk runtime configure, overrides the CRI plugin settings in {KUBERNETES}"
        )
        for note in done.notes
    )
    del host.files[CTK]
    converge_unit(UNIT, host, ONLY)
    assert host.cri()["containerd"]["runtimes"]["nvidia"]["options"]["SystemdCgroup"] is True


def test_containerd_reads_the_cdi_spec_directory() -> None:
    host = host_with("1.7.24", {CONFIG: f'version = 2\n[plugins."{OLD}"]\ncdi_spec_dirs = ["/run/cdi"]\n'})
    converge_unit(UNIT, host, ONLY)
    assert host.cri()["cdi_spec_dirs"] == ["/run/cdi", "/etc/cdi"]


def test_a_file_mode_change_restarts_nothing() -> None:
    host = host_with("1.7.24", LAYOUTS["debian"])
    converge_unit(UNIT, host, ONLY)
    host.files[DROP_IN] = File(host.text(DROP_IN) or "", 0o600)
    assert converge_unit(UNIT, host, ONLY).changed is True
    assert host.restarts == ["containerd"]


def test_a_configuration_keeps_its_mode() -> None:
    host = host_with("1.7.24", {})
    host.files[CONFIG] = File(DEBIAN, 0o600)
    converge_unit(UNIT, host, ONLY)
    assert host.files[CONFIG].mode == 0o600


OPTIONS = st.fixed_dictionaries({}, optional={"SystemdCgroup": st.booleans(), "BinaryName": st.just("/usr/bin/runc")})
RUNTIMES = st.fixed_dictionaries(
    {"runtime_type": st.just("io.containerd.runc.v2")}, optional={"options": OPTIONS, "sandbox_mode": st.just("x")}
)
TABLES = st.fixed_dictionaries(
    {},
    optional={
        "enable_cdi": st.booleans(),
        "cdi_spec_dirs": st.sampled_from([["/run/cdi"], ["/etc/cdi"], []]),
        "sandbox_image": st.sampled_from(["a", "b"]),
        "registry": st.fixed_dictionaries(
            {},
            optional={
                "config_path": st.just("/etc/containerd/certs.d"),
                "mirrors": st.dictionaries(
                    st.sampled_from(["docker.io", "*"]), st.fixed_dictionaries({"endpoint": st.just(["https://m"])})
                ),
            },
        ),
        "containerd": st.fixed_dictionaries(
            {},
            optional={
                "default_runtime_name": st.sampled_from(["runc", "kata"]),
                "runtimes": st.dictionaries(st.sampled_from(["runc", "kata"]), RUNTIMES),
            },
        ),
    },
)
FILES = st.dictionaries(st.sampled_from(["10-a", "90-k8s", "99-nvidia", "zz"]), TABLES, max_size=3)


@pytest.mark.slow
@settings(max_examples=examples(60), deadline=None)
@given(st.sampled_from(VERSIONS), TABLES, FILES, st.booleans())
def test_any_set_of_files_is_preserved_or_left_unwritten(
    version: str, table: dict[str, Any], drop_ins: dict[str, dict[str, Any]], imported: bool
) -> None:
    imports = {"imports": ["/etc/containerd/conf.d/*.toml"]} if imported else {}
    files = {CONFIG: render({"version": 2, **imports, "plugins": {OLD: table}})}
    for name, inside in drop_ins.items():
        files[f"/etc/containerd/conf.d/{name}.toml"] = render({"version": 2, "plugins": {OLD: inside}})
    host = host_with(version, files)
    before = host.dump()
    done = converge_unit(UNIT, host, ONLY)
    if done.failure is not None:
        assert done.failure.reason == "Refused"
        assert {path: host.text(path) for path in files} == files
        assert host.restarts == []
        # 2.x merges: nothing is in the way but what nobody imported, and a later file that says otherwise.
        assert version == "1.7.24" or not imported or "zz" in drop_ins
        return
    assert lost(before, host.dump()) == []
    cri = host.cri()
    assert cri["enable_cdi"] is True
    assert "/etc/cdi" in cri["cdi_spec_dirs"]
    assert cri["containerd"]["runtimes"]["nvidia"]["options"]["BinaryName"] == "/usr/bin/nvidia-container-runtime"
    second_pass_is_quiet(UNIT, host, ONLY)


# -- what is refused, with nothing written


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("version = 1\n[plugins.cri]\n", "has config version 1, which drop-ins cannot extend"),
        ("[plugins.cri]\n", "has config version 1, which drop-ins cannot extend"),
        ("version = 2\na = = 1\n", f"{CONFIG} line 2: "),
        (
            'version = 2\nimports = ["/etc/containerd/missing.toml"]\n',
            "open /etc/containerd/missing.toml: no such file",
        ),
    ],
)
def test_a_configuration_that_cannot_be_extended_is_refused(text: str, said: str) -> None:
    host = host_with("1.7.24", {CONFIG: text})
    assert said in refusal(converge_unit(UNIT, host, ONLY))
    assert host.text(CONFIG) == text
    assert host.text(DROP_IN) is None
    assert host.restarts == []


def test_a_drop_in_that_cannot_be_read_is_refused_by_file_and_line() -> None:
    host = host_with("1.7.24", {CONFIG: "version = 2\n" + IMPORTS, "/etc/containerd/conf.d/10-x.toml": "\n[a\n"})
    assert refusal(converge_unit(UNIT, host, ONLY)).startswith("/etc/containerd/conf.d/10-x.toml line 2: ")


def test_a_later_file_that_replaces_the_drop_in_is_reported() -> None:
    late = "/etc/containerd/conf.d/zz.toml"
    host = host_with("1.7.24", {CONFIG: "version = 2\n" + IMPORTS, late: SYSTEMD})
    assert f"{late} is read after it" in refusal(converge_unit(UNIT, host, ONLY))
    modern = host_with("2.1.9", {CONFIG: "version = 2\n" + IMPORTS, late: SYSTEMD})
    assert converge_unit(UNIT, modern, ONLY).state == "converged"


def test_imports_of_imports_are_read_last() -> None:
    files = {
        CONFIG: 'version = 2\nimports = ["/etc/containerd/a.toml"]\n',
        "/etc/containerd/a.toml": 'version = 2\nimports = ["/etc/containerd/b.toml"]\n',
        "/etc/containerd/b.toml": SYSTEMD,
    }
    assert "/etc/containerd/b.toml is read after it" in refusal(converge_unit(UNIT, host_with("1.7.24", files), ONLY))
    modern = host_with("2.1.9", files)
    assert converge_unit(UNIT, modern, ONLY).state == "converged"
    assert modern.cri()["containerd"]["runtimes"]["nvidia"]["options"]["SystemdCgroup"] is True


def test_an_import_that_would_activate_other_changes_is_refused() -> None:
    host = host_with("1.7.24", {CONFIG: MIRRORS.replace(IMPORTS, ""), KUBERNETES: SYSTEMD})
    said = refusal(converge_unit(UNIT, host, ONLY))
    assert f"with the newly imported {KUBERNETES} would change plugins.{OLD}.sandbox_image" in said
    assert host.text(DROP_IN) is None
    assert host.restarts == []


@pytest.mark.parametrize("text", ['disabled_plugins = ["cri"]\n', f'version = 2\ndisabled_plugins = ["{OLD}"]\n'])
def test_without_the_cri_plugin_there_is_nothing_to_configure(text: str) -> None:
    host = host_with("1.7.27", {CONFIG: text})
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert host.text(DROP_IN) is None
    assert host.restarts == []
    assert "disables its CRI plugin" in done.notes[-1]


def test_a_drop_in_may_turn_the_cri_plugin_off_too() -> None:
    off = f'version = 2\ndisabled_plugins = ["{OLD}"]\n'
    host = host_with("1.7.27", {CONFIG: "version = 2\n" + IMPORTS, "/etc/containerd/conf.d/a.toml": off})
    done = converge_unit(UNIT, host, ONLY)
    [wait] = done.pending
    assert "CRI plugin is missing or disabled" in wait.message
    assert host.text(DROP_IN) is None
    assert converge_unit(UNIT, host, {}).state == "converged"


def test_an_old_containerd_has_no_cdi() -> None:
    host = host_with("1.6.20", LAYOUTS["debian"])
    assert "does not support CDI, which needs 1.7" in refusal(converge_unit(UNIT, host, ONLY))
    assert converge_unit(UNIT, host, {}).notes == (
        "The installed containerd does not support CDI, which needs 1.7 or later. Its configuration is left unchanged.",
    )
    assert host.text(DROP_IN) is None
    assert converge_unit(UNIT, host, {**ONLY, "cdi": False}).state == "converged"
    assert "nvidia" in host.cri()["containerd"]["runtimes"]
    assert "runc" in host.cri()["containerd"]["runtimes"]


def test_containerd_is_watched_after_its_restart_and_not_before():
    host = host_with("1.7.24", {CONFIG: DEBIAN})
    restarts_before_each_wait = []
    host.sleep = lambda _seconds: restarts_before_each_wait.append(
        host.calls.count("systemctl restart containerd.service")
    )

    assert converge_unit(UNIT, host, ONLY).state == "converged"

    assert restarts_before_each_wait == [1]
