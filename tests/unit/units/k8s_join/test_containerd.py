# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""containerd for the kubelet, alone and with container-toolkit: no configuration is lost, in any order.

The fake containerd reads its files as 1.6.20, 1.7.24 and 2.1.9 were observed to (see container_host).
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.plan import History, Plan, PlanBuilder, Unit
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import deferred
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.containerd.probe import probe_containerd
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT as TOOLKIT
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join import containerd
from tests.gpu.model import Machine
from tests.unit.fakes.container_host import (
    BEFORE,
    CONFIG,
    DEBIAN,
    DROP_IN,
    NEW,
    OLD,
    SOCKET,
    VERSION,
    ContainerHost,
    of,
)
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)
from tests.unit.fakes.sweeps import sweep

ONLY = {"runtimes": ["containerd"]}  # of container-toolkit
IMPORTS = 'imports = ["/etc/containerd/conf.d/*.toml"]\n'
CTK = "/etc/containerd/conf.d/99-nvidia.toml"
CNI, DEBIAN_CNI = "/opt/cni/bin/loopback", "/usr/lib/cni/loopback"
RUNC = f'''[plugins."{OLD}".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
'''
NVIDIA = f'''[plugins."{OLD}".containerd.runtimes.nvidia]
  runtime_type = "io.containerd.runc.v2"
  [plugins."{OLD}".containerd.runtimes.nvidia.options]
    BinaryName = "/usr/bin/nvidia-container-runtime"
'''
# An operator's configuration for GPUs: each of these keys was seen to go with a drop-in that has only others.
FOREIGN = f'''version = 2
{IMPORTS}oom_score = -500
[plugins."{OLD}"]
  sandbox_image = "registry.example/pause:3.8"
  [plugins."{OLD}".registry]
    config_path = "/etc/containerd/certs.d"
[plugins."{OLD}".containerd]
  default_runtime_name = "nvidia"
{RUNC}{NVIDIA}[plugins."{OLD}".containerd.runtimes.kata]
  runtime_type = "io.containerd.kata.v2"
'''
# What nvidia-ctk writes beside it: a copy of the table of config.toml, with the runtime nvidia.
BY_CTK = "version = 2\n" + FOREIGN[FOREIGN.index("[plugins.") :]


def by_ctk(config: str, version: str) -> str:
    """nvidia-ctk's drop-in: the table of config.toml as it is, and the runtime nvidia, in that file's version."""
    if config == "foreign":
        return BY_CTK
    if config == "debian":
        return DEBIAN + RUNC + NVIDIA
    return f"version = {version}\n" + (RUNC + NVIDIA).replace(OLD, OLD if version == "2" else NEW)


# Docker's package: everything but one line is commented out.
DOCKERS = '#   Copyright 2018-2022 Docker Inc.\n\ndisabled_plugins = ["cri"]\n\n#root = "/var/lib/containerd"\n'
OLDER, VERSIONS = "1.6.20", ("1.6.20", "1.7.24", "2.1.9")
LAYOUTS: dict[str, dict[str, str]] = {
    "none": {},
    "debian": {CONFIG: DEBIAN},
    "foreign": {CONFIG: FOREIGN},
    "toolkit's drop-in": {CONFIG: FOREIGN, CTK: BY_CTK},
    "comments only": {CONFIG: "# here be dragons"},
    "another folder": {CONFIG: 'version = 2\nimports = ["/etc/containerd/config.d/*.toml"]\n'},
    "other imports": {
        CONFIG: 'version = 2\nimports = ["/etc/containerd/a.toml"]\n',
        "/etc/containerd/a.toml": "version = 2\n" + RUNC,
    },
    "version 3": {CONFIG: f'version = 3\n{IMPORTS}[plugins."{NEW}".containerd]\ndefault_runtime_name = "runc"\n'},
}


def plays(version: str, layout: str) -> bool:
    return layout != "version 3" or version.startswith("2")


CASES = [(version, layout) for version in VERSIONS for layout in LAYOUTS if plays(version, layout)]


def look(host: Host, _settings: Any, _past: History) -> Any:
    return deferred(probe_containerd, host)


def plan(_settings: Any, now: Any, history: History) -> Plan:
    todo = PlanBuilder()
    containerd.plan(todo, now, history)
    return todo.plan()


def absent(now: Any, history: History) -> Plan:
    todo = PlanBuilder()
    containerd.absent(todo, now, history)
    return todo.plan()


KUBE = Unit("k8s-join", (), lambda given: given, look, plan, absent)
BOTH = {"kube": (KUBE, {}), "toolkit": (TOOLKIT, ONLY)}


def host_with(version: str, files: dict[str, str], cni: tuple[str, ...] = (CNI,)) -> ContainerHost:
    host = ContainerHost(Machine.from_products(["H100-80GB"]), {"containerd": version}, files)
    for path in cni:
        host.put(path, "")
    return host


def leaves(table: dict[str, Any], above: tuple[str, ...] = ()) -> dict[tuple[str, ...], Any]:
    found: dict[tuple[str, ...], Any] = {}
    for key, value in table.items():
        found.update(leaves(value, (*above, key)) if isinstance(value, dict) else {(*above, key): value})
    return found


def lost(before: dict[str, Any], after: dict[str, Any], ours: Callable[[tuple[str, ...]], bool]) -> list[str]:
    """What differs and is not ours: changed, gone, or there only now."""
    was, found = leaves(before), leaves(after)
    return [".".join(path) for path in {**was, **found} if found.get(path) != was.get(path) and not ours(path)]


def of_kube(path: tuple[str, ...]) -> bool:
    return path[-1] in ("SystemdCgroup", "enable_cdi", "cdi_spec_dirs", "imports", "version", "bin_dir", "bin_dirs")


def of_both(path: tuple[str, ...]) -> bool:
    return of_kube(path) or "nvidia" in path


def is_for_kube(host: ContainerHost) -> bool:
    """Whether what containerd reads is as a kubelet needs it."""
    cri = host.cri()
    kinds = {name: runtime for name, runtime in cri["containerd"]["runtimes"].items() if name != "kata"}
    systemd = all(runtime["options"].get("SystemdCgroup") is True for runtime in kinds.values())
    modern = "enable_cdi" in cri
    cdi = not modern or (cri["enable_cdi"] is True and {"/etc/cdi", "/var/run/cdi"} <= {*cri["cdi_spec_dirs"]})
    return bool(kinds) and systemd and cdi


def is_for_toolkit(host: ContainerHost) -> bool:
    """Whether it has the runtime nvidia, with CDI on."""
    nvidia = host.cri()["containerd"]["runtimes"].get("nvidia", {})
    return bool(nvidia.get("options", {}).get("BinaryName") == "/usr/bin/nvidia-container-runtime") and (
        host.cri()["enable_cdi"] is True
    )


def failure(outcome: Outcome, reason: str = "Refused", retryable: bool = False) -> str:
    assert outcome.failure is not None
    assert outcome.failure.reason == reason
    assert outcome.failure.retryable == retryable
    return outcome.failure.message


def etc(host: Any) -> dict[str, tuple[str, int]]:
    return {path: (file.text, file.mode) for path, file in host.files.items() if path.startswith("/etc/containerd")}


def written(host: ContainerHost) -> str:
    """The version of config.toml."""
    return next(line[-1] for line in (host.text(CONFIG) or "").splitlines() if line.startswith("version = "))


def killed_before(change: str, unit: Unit, machine: Callable[[], ContainerHost], settings: Any) -> ContainerHost:
    """The host after a pass that was killed where it was about to make a change."""
    for at in range(1, 60):
        host = machine()
        host.kill_at = at
        try:
            converge_unit(unit, host, settings)
        except Killed as call:
            host.kill_at = 0
            if change in str(call):
                return host
    raise AssertionError(f"no pass makes the change {change}")


# -- alone


@pytest.mark.parametrize(("version", "layout"), CASES)
def test_the_kubelet_is_configured_and_other_settings_are_kept(version: str, layout: str) -> None:
    host = host_with(version, LAYOUTS[layout])
    before = host.dump()
    done = converge_unit(KUBE, host, {})
    assert done.state == "converged"
    assert done.failure is None
    assert lost(before, host.dump(), of_kube) == []
    assert is_for_kube(host)
    assert host.restarts == ["containerd"]
    assert host.text(BEFORE) is None
    for path, text in LAYOUTS[layout].items():
        assert path == CONFIG or host.text(path) == text
    second_pass_is_quiet(KUBE, host, {})


@pytest.mark.parametrize(("version", "layout"), CASES)
def test_check_mode_predicts_the_steps(version: str, layout: str) -> None:
    check_is_truthful(KUBE, lambda: host_with(version, LAYOUTS[layout]), {})


@pytest.mark.slow
@pytest.mark.parametrize(("version", "layout"), CASES)
def test_a_kill_anywhere_loses_nothing(version: str, layout: str) -> None:
    def shown(host: Any) -> object:
        return etc(host), host.text(BEFORE), sorted(host.running)

    a_kill_loses_nothing(KUBE, lambda: host_with(version, LAYOUTS[layout]), {}, shown)


def test_a_restart_is_a_disruption_of_services() -> None:
    host = host_with("1.7.24", {CONFIG: FOREIGN})
    held = converge_unit(KUBE, host, {}, max_disruption="none")
    assert [wait.reason for wait in held.pending] == ["HeldBack"]
    assert host.restarts == []
    done = converge_unit(KUBE, host, {})
    assert done.state == "converged"
    assert host.restarts == ["containerd"]
    assert host.text(BEFORE) is None


def test_the_2_x_drop_in_has_only_the_differences() -> None:
    host = host_with("2.1.9", {CONFIG: FOREIGN.replace(NVIDIA, "")})
    converge_unit(KUBE, host, {})
    assert (
        host.text(DROP_IN)
        == f'''# Managed by bettercompute.bcd: local edits are replaced.
# For k8s-join.
version = 2

[plugins]

  [plugins."{OLD}"]

    [plugins."{OLD}".containerd]

      [plugins."{OLD}".containerd.runtimes]

        [plugins."{OLD}".containerd.runtimes.runc]
          runtime_type = "io.containerd.runc.v2"

          [plugins."{OLD}".containerd.runtimes.runc.options]
            SystemdCgroup = true
'''
    )
    modern = host_with("2.1.9", LAYOUTS["version 3"])
    converge_unit(KUBE, modern, {})
    text = modern.text(DROP_IN) or ""
    assert "version = 3\n" in text
    assert f'plugins."{NEW}".containerd.runtimes.runc.options' in text
    assert OLD not in text


def test_containerd_2_3_gets_a_version_3_drop_in_beside_a_version_4_main_file() -> None:
    host = host_with("2.3.0", {CONFIG: f"version = 4\n{IMPORTS}"})
    done = converge_unit(KUBE, host, {})
    assert done.state == "converged"
    assert is_for_kube(host) is True
    assert "version = 3\n" in (host.text(DROP_IN) or "")
    assert (host.text(CONFIG) or "").startswith("version = 4\n")


@pytest.mark.parametrize("version", VERSIONS)
def test_an_already_suitable_configuration_is_left_alone(version: str) -> None:
    options = f'''  [plugins."{OLD}".containerd.runtimes.runc.options]
    SystemdCgroup = true
'''
    cdi = f'[plugins."{OLD}"]\nenable_cdi = true\ncdi_spec_dirs = ["/etc/cdi", "/run/cdi"]\n'
    host = host_with(version, {CONFIG: f"version = 2\n{cdi}{RUNC}{options}"})
    done = converge_unit(KUBE, host, {})
    assert done.state == "converged"
    assert done.changed is False
    assert host.restarts == []
    assert host.text(DROP_IN) is None


def test_missing_cdi_is_noted_and_the_rest_is_done() -> None:
    host = host_with(OLDER, {CONFIG: FOREIGN})
    done = converge_unit(KUBE, host, {})
    assert done.state == "converged"
    assert is_for_kube(host) is True
    assert "does not support CDI (added in 1.7)" in " ".join(done.notes)
    assert "cdi" not in (host.text(DROP_IN) or "")


def test_a_table_from_a_private_file_stays_private() -> None:
    host = host_with("1.7.24", {CONFIG: FOREIGN})
    host.files[CONFIG] = host.files[CONFIG]._replace(mode=0o600)
    converge_unit(KUBE, host, {})
    assert host.files[DROP_IN].mode == 0o600
    assert host.files[CONFIG].mode == 0o600
    second_pass_is_quiet(KUBE, host, {})


@pytest.mark.parametrize("version", VERSIONS)
def test_a_removed_import_is_restored(version: str) -> None:
    host = host_with(version, {CONFIG: FOREIGN})
    converge_unit(KUBE, host, {})
    host.put(CONFIG, FOREIGN.replace(IMPORTS, ""))  # a template, written once more
    assert not is_for_kube(host)
    before = host.dump()
    assert converge_unit(KUBE, host, {}).state == "converged"
    assert is_for_kube(host)
    assert lost(before, host.dump(), of_kube) == []


@pytest.mark.parametrize("version", VERSIONS)
def test_the_gpu_runtime_gets_systemd_cgroups_too(version: str) -> None:
    host = host_with(version, {CONFIG: FOREIGN})
    assert host.cri()["containerd"]["default_runtime_name"] == "nvidia"
    converge_unit(KUBE, host, {})
    runtimes = host.cri()["containerd"]["runtimes"]
    assert runtimes["nvidia"]["options"]["SystemdCgroup"] is True
    assert "SystemdCgroup" not in runtimes["kata"].get("options", {})  # no runtime of runc's kind


# -- beside container-toolkit, in every order


@pytest.mark.parametrize("order", [("kube", "toolkit"), ("toolkit", "kube")])
@pytest.mark.parametrize("ctk", ["none", "before", "between", "after"])
@pytest.mark.parametrize("version", ["1.7.24", "2.1.9"])
@pytest.mark.parametrize("config", ["none", "debian", "foreign"])
def test_both_units_take_effect_in_either_order(version: str, config: str, ctk: str, order: tuple[str, str]) -> None:
    files = dict(LAYOUTS[config])
    if ctk == "before":  # nvidia-ctk sees to the import itself
        table = files.get(CONFIG, "version = 2\n")
        files = {CONFIG: table if IMPORTS in table else table.replace("version = 2\n", f"version = 2\n{IMPORTS}")}
        files[CTK] = by_ctk(config, "2")
    host = host_with(version, files)
    for at, name in enumerate(order):
        if at and ctk == "between":
            host.put(CTK, by_ctk(config, written(host)))
        assert converge_unit(BOTH[name][0], host, BOTH[name][1]).failure is None
    if ctk == "after":
        host.put(CTK, by_ctk(config, written(host)))
    for name in order:  # one more round settles what came in between
        assert converge_unit(BOTH[name][0], host, BOTH[name][1]).failure is None
    assert is_for_kube(host) is True
    assert is_for_toolkit(host) is True
    ours = host.files.pop(DROP_IN)
    without = host.dump()
    host.files[DROP_IN] = ours
    assert lost(without, host.dump(), of_both) == []
    restarts = list(host.restarts)
    for name in ("kube", "toolkit", "kube"):
        second_pass_is_quiet(BOTH[name][0], host, BOTH[name][1])
    assert host.restarts == restarts


def test_the_drop_in_header_names_its_units() -> None:
    host = host_with("1.7.24", {CONFIG: DEBIAN})
    converge_unit(TOOLKIT, host, {**ONLY, "cdi": False})
    assert (host.text(DROP_IN) or "").splitlines()[1] == "# For container-toolkit (without CDI)."
    converge_unit(KUBE, host, {})
    assert (host.text(DROP_IN) or "").splitlines()[1] == "# For container-toolkit (without CDI) and k8s-join."
    converge_unit(TOOLKIT, host, ONLY)
    assert (host.text(DROP_IN) or "").splitlines()[1] == "# For container-toolkit and k8s-join."


@pytest.mark.parametrize("version", ["1.7.24", "2.1.9"])
@pytest.mark.parametrize("layout", ["none", "debian", "foreign"])
def test_each_unit_can_be_removed_separately(version: str, layout: str) -> None:
    host = host_with(version, LAYOUTS[layout])
    converge_unit(TOOLKIT, host, ONLY)
    toolkit_drop_in = host.text(DROP_IN)
    toolkit_settings = leaves(host.dump())
    converge_unit(KUBE, host, {})
    assert is_for_kube(host)
    gone = converge_unit(KUBE, host, None)
    assert gone.failure is None
    assert host.text(DROP_IN) == toolkit_drop_in
    assert leaves(host.dump()) == toolkit_settings
    second_pass_is_quiet(KUBE, host, None)
    second_pass_is_quiet(TOOLKIT, host, ONLY)


@pytest.mark.parametrize("version", VERSIONS)
def test_removing_the_last_unit_deletes_the_drop_in(version: str) -> None:
    host = host_with(version, {CONFIG: FOREIGN})
    before = leaves(host.dump())
    converge_unit(KUBE, host, {})
    done = converge_unit(KUBE, host, None)
    assert done.failure is None
    assert host.text(DROP_IN) is None
    assert host.text(CONFIG) == FOREIGN
    assert leaves(host.dump()) == before
    assert host.restarts == ["containerd"] * 2
    assert f"{CONFIG} is unchanged" in " ".join(done.notes)
    second_pass_is_quiet(KUBE, host, None)


@pytest.mark.slow
@pytest.mark.parametrize("layout", ["none", "debian", "foreign"])
def test_check_mode_predicts_a_removal_and_it_survives_a_kill(layout: str) -> None:
    def machine() -> ContainerHost:
        host = host_with("1.7.24", LAYOUTS[layout])
        converge_unit(TOOLKIT, host, ONLY)
        converge_unit(KUBE, host, {})
        host.calls.clear()
        return host

    def alone() -> ContainerHost:
        host = host_with("1.7.24", LAYOUTS[layout])
        converge_unit(KUBE, host, {})
        host.calls.clear()
        return host

    for start in (machine, alone):
        check_is_truthful(KUBE, start, None)
        a_kill_loses_nothing(KUBE, start, None, lambda host: (etc(host), host.files.get(BEFORE)))


def test_the_toolkits_removal_leaves_its_part() -> None:
    host = host_with("1.7.24", {CONFIG: DEBIAN})
    converge_unit(TOOLKIT, host, ONLY)
    converge_unit(KUBE, host, {})
    text = host.text(DROP_IN)
    converge_unit(TOOLKIT, host, None)
    assert host.text(DROP_IN) == text
    second_pass_is_quiet(KUBE, host, {})


# -- where CNI's plugins are


@pytest.mark.parametrize("version", VERSIONS)
def test_containerd_is_pointed_at_the_cni_plugins(version: str) -> None:
    host = host_with(version, {CONFIG: DEBIAN})
    converge_unit(KUBE, host, {})
    assert '"/opt/cni/bin"' in (host.text(DROP_IN) or "")
    cni = host.cri()["cni"]
    assert (cni["bin_dir"] or cni["bin_dirs"]) in ("/opt/cni/bin", ["/opt/cni/bin"])
    host.put(DEBIAN_CNI, "")  # what has gone over stays: the cluster's network has put its plugins there
    second_pass_is_quiet(KUBE, host, {})


def naming(folder: str) -> dict[str, str]:
    return {CONFIG: f'version = 2\n\n[plugins."{OLD}".cni]\nbin_dir = "{folder}"\n'}


def cni_folders(host: ContainerHost) -> list[str]:
    cni = host.cri()["cni"]
    return [cni["bin_dir"]] if cni["bin_dir"] else list(cni["bin_dirs"])


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("folder", ["/usr/libexec/cni/", "/usr/lib/cni/", "/srv/cni"])
def test_any_directory_without_plugins_is_overridden(version: str, folder: str) -> None:
    host = host_with(version, naming(folder))
    assert converge_unit(KUBE, host, {}).state == "converged"
    assert cni_folders(host) == ["/opt/cni/bin"]
    second_pass_is_quiet(KUBE, host, {})


@pytest.mark.parametrize("version", VERSIONS)
def test_the_sites_own_directory_counts_once_it_has_a_plugin(version: str) -> None:
    host = host_with(version, naming("/srv/cni"))
    converge_unit(KUBE, host, {})
    host.put("/srv/cni/cilium-cni", "")
    assert converge_unit(KUBE, host, {}).state == "converged"
    assert cni_folders(host) == ["/srv/cni"]
    second_pass_is_quiet(KUBE, host, {})


def test_plugins_in_both_directories_are_left_to_the_operator() -> None:
    host = host_with("1.7.24", {CONFIG: DEBIAN}, cni=(CNI, DEBIAN_CNI))
    done = converge_unit(KUBE, host, {})
    assert host.cri()["cni"]["bin_dir"] == "/usr/lib/cni"
    assert "makes containerd search only /usr/lib/cni for CNI plugins" in " ".join(done.notes)
    nowhere = host_with("1.7.24", {CONFIG: DEBIAN}, cni=())
    converge_unit(KUBE, nowhere, {})
    assert nowhere.cri()["cni"]["bin_dir"] == "/usr/lib/cni"


@pytest.mark.parametrize("spelled", ["/usr/lib/cni", r"/usr\u002flib/cni", r"/usr/lib\U0000002Fcni"])
def test_the_cni_directory_is_appended_to_bin_dirs(spelled: str) -> None:
    text = f'version = 3\n{IMPORTS}[plugins."{NEW}".cni]\nbin_dirs = ["{spelled}"]\n'
    host = host_with("2.1.9", {CONFIG: text})
    converge_unit(KUBE, host, {})
    assert host.cri()["cni"]["bin_dirs"] == ["/usr/lib/cni", "/opt/cni/bin"]
    second_pass_is_quiet(KUBE, host, {})


# -- what is refused, with nothing written


A_TOML = "/etc/containerd/a.toml"
AROUND = {
    "config.toml": f'version = 2\nimports = ["{CONFIG}"]\n',
    "config.toml by a link's name": 'version = 2\nimports = ["config.toml"]\n',
    "ours": f"version = 2\n{IMPORTS}",
}


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("text", AROUND.values(), ids=AROUND)
def test_a_file_that_imports_the_drop_in_twice_is_refused(version: str, text: str) -> None:
    """What containerd makes of its files without ours could not be told: ours would be made of what it says itself."""
    for config in (f'version = 2\nimports = ["{A_TOML}"]\n', f'version = 2\nimports = ["{A_TOML}", {IMPORTS[11:]}'):
        host = host_with(version, {CONFIG: config, A_TOML: text})
        before = etc(host)
        for unit, settings in BOTH.values():
            said = failure(converge_unit(unit, host, settings))
            assert f"{A_TOML} itself imports {CONFIG} or /etc/containerd/conf.d. Remove that import" in said
        assert etc(host) == before
        assert host.restarts == []


@pytest.mark.parametrize("version", VERSIONS)
def test_an_import_that_matches_config_toml_itself_is_accepted(version: str) -> None:
    host = host_with(version, {CONFIG: 'version = 2\nimports = ["/etc/containerd/*.toml"]\n'})
    done = converge_unit(KUBE, host, {})
    assert done.state == "converged"
    assert done.failure is None
    assert "SystemdCgroup = true" in (host.text("/etc/containerd/99-zz-bcd.toml") or "")
    assert is_for_kube(host)
    second_pass_is_quiet(KUBE, host, {})


def test_a_missing_import_that_hides_the_drop_in_is_reported() -> None:
    config = f'version = 2\nimports = ["{A_TOML}"]\n'
    host = host_with("2.1.9", {CONFIG: config})
    said = failure(converge_unit(KUBE, host, {}))
    assert f"{CONFIG} first imports {A_TOML}, which does not exist" in said
    assert said.endswith("Remove it from imports.")
    assert etc(host) == {CONFIG: (config, 0o644)}
    behind = host_with("2.1.9", {CONFIG: config.replace("[", f"[{IMPORTS[11:-2]}, ")})
    assert converge_unit(KUBE, behind, {}).state == "converged"
    assert is_for_kube(behind)


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("\ufeffversion = 2\n", f"{CONFIG} line 1: the file starts with a byte order mark (U+FEFF)"),
        (
            DOCKERS,
            f'{CONFIG} line 3 disables containerd\'s CRI plugin, which the kubelet needs (disabled_plugins = ["cri"])',
        ),
        (f'version = 2\ndisabled_plugins = [\n  "{OLD}",\n]\n', f"{CONFIG} line 2 disables containerd's CRI plugin"),
        (f'version = 2\n{IMPORTS}disabled_plugins = ["{NEW}"]\n', f"{CONFIG} line 3 disables"),
        ('root = "/srv/containerd"\n', f"{CONFIG} has settings but no version"),
        ("[plugins.cri]\n", f"{CONFIG} has settings but no version"),
        ("version = 1\n[plugins.cri]\n", f"{CONFIG} has config version 1, which drop-ins cannot extend"),
        ("version = 2\na = = 1\n", f"{CONFIG} line 2: "),
        (
            'version = 2\n[grpc]\naddress = "/srv/c.sock"\n',
            "containerd listens on /srv/c.sock, but",
        ),
    ],
)
def test_a_configuration_that_the_kubelet_cannot_use_is_refused(version: str, text: str, said: str) -> None:
    host = host_with(version, {CONFIG: text})
    seen = {path: file for path, file in host.files.items() if path.startswith("/etc")}
    assert said in failure(converge_unit(KUBE, host, {}))
    assert {path: file for path, file in host.files.items() if path.startswith("/etc")} == seen
    assert host.restarts == []


def test_dockers_file_without_disabled_plugins_is_accepted() -> None:
    host = host_with("1.7.27", {CONFIG: DOCKERS.replace('disabled_plugins = ["cri"]\n', "")})
    assert converge_unit(KUBE, host, {}).state == "converged"
    assert is_for_kube(host)


def test_a_drop_in_that_turns_the_plugin_off_is_named() -> None:
    off = "/etc/containerd/conf.d/10-off.toml"
    host = host_with("2.1.9", {CONFIG: "version = 2\n" + IMPORTS, off: f'version = 2\ndisabled_plugins = ["{OLD}"]\n'})
    assert f"{off} line 2 disables containerd's CRI plugin" in failure(converge_unit(KUBE, host, {}))


@pytest.mark.parametrize("versions", [(2, 3), (3, 2)])
def test_files_of_two_versions_are_refused_before_containerd_2_3(versions: tuple[int, int]) -> None:
    def files(version: int) -> str:
        text = f"version = {version}\n{IMPORTS if version == versions[0] else ''}" + RUNC + NVIDIA
        return text if version == 2 else text.replace(OLD, NEW)

    late = "/etc/containerd/conf.d/10-site.toml"
    given = {CONFIG: files(versions[0]), late: files(versions[1])}
    host = host_with("2.1.9", given)
    said = failure(converge_unit(KUBE, host, {}))
    assert f"{late} is version {versions[1]} but {CONFIG} is version {versions[0]}" in said
    assert {path: host.text(path) for path in given} == given
    newer = host_with("2.3.0", given)
    assert converge_unit(KUBE, newer, {}).state == "converged"
    assert is_for_kube(newer)


def test_changing_an_unmanaged_key_is_refused_before_any_write() -> None:
    late = "/etc/containerd/conf.d/zz.toml"
    for files in (
        {CONFIG: "version = 2\n" + IMPORTS, late: "version = 2\n" + RUNC},
        {CONFIG: FOREIGN.replace(IMPORTS, ""), "/etc/containerd/conf.d/old.toml": "version = 2\n" + NVIDIA},
    ):
        host = host_with("1.7.24", files)
        failure(converge_unit(KUBE, host, {}))
        assert {path: host.text(path) for path in files} == files
        assert host.text(DROP_IN) is None
        assert host.text(BEFORE) is None
        assert host.restarts == []


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("config", [{}, {CONFIG: "# all of it is commented\n"}, {CONFIG: "version = 2\n"}])
@pytest.mark.parametrize(
    ("text", "names"),
    [
        ('root = "/srv/containerd"\n', "root"),  # with it every image and container would be gone
        ("oom_score = -500\n", "oom_score"),  # containerd's dump has none without it, here
    ],
)
def test_an_import_that_would_activate_an_unused_file_is_refused(
    version: str, config: dict[str, str], text: str, names: str
) -> None:
    site = "/etc/containerd/conf.d/50-site.toml"
    for unit, settings in ((KUBE, {}), (TOOLKIT, {**ONLY, "cdi": False})):
        host = host_with(version, {**config, site: f"version = 2\n{text}"})
        seen = etc(host)
        said = failure(converge_unit(unit, host, settings))
        assert f"with the newly imported {site} would change {names} in containerd's configuration" in said
        assert etc(host) == seen
        assert host.restarts == []


@pytest.mark.parametrize("version", VERSIONS)
def test_a_runtime_with_a_lost_import_is_restored_and_reported(version: str) -> None:
    bare = FOREIGN.replace(IMPORTS, "").replace('  default_runtime_name = "nvidia"\n', "")
    table = bare[bare.index("[plugins.") :]
    host = host_with(version, {CONFIG: bare.replace(NVIDIA, ""), CTK: f"version = 2\n{table}"})
    done = converge_unit(KUBE, host, {})
    assert done.state == "converged"
    assert is_for_kube(host) is True
    assert "nvidia" in host.cri()["containerd"]["runtimes"]
    assert f"Import /etc/containerd/conf.d/*.toml in {CONFIG} (also imports {CTK})" in lines(done)
    second_pass_is_quiet(KUBE, host, {})


# -- a daemon that runs, and answers


@pytest.mark.slow
def test_a_stopped_containerd_is_started_and_enabled() -> None:
    def stopped() -> ContainerHost:
        host = host_with("1.7.24", {CONFIG: DEBIAN})
        host.services.stop("containerd.service")
        host.services.disable("containerd.service")
        return host

    done = check_is_truthful(KUBE, stopped, {})
    assert done.state == "converged"
    host = stopped()
    converge_unit(KUBE, host, {})
    assert host.running == {"containerd"}
    assert host.services.enabled("containerd.service")
    assert host.restarts == ["containerd"]
    host.services.stop("containerd.service")
    assert lines(converge_unit(KUBE, host, {})) == ["Start containerd"]
    check_is_truthful(KUBE, _stopped_later, {})
    a_kill_loses_nothing(
        KUBE, stopped, {}, lambda host: (etc(host), of(host).running, host.services.enabled("containerd.service"))
    )


def _stopped_later() -> ContainerHost:
    host = host_with("1.7.24", {CONFIG: DEBIAN})
    converge_unit(KUBE, host, {})
    host.services.stop("containerd.service")
    host.calls.clear()
    return host


def test_a_missing_cri_plugin_is_reported() -> None:
    both = f'[plugins."{OLD}".registry.mirrors."docker.io"]\nendpoint = ["https://mirror.example"]\n'
    host = host_with("1.7.24", {CONFIG: FOREIGN + both})
    assert host.silent == "mute"  # containerd loads no CRI plugin with both kinds of mirrors
    done = converge_unit(KUBE, host, {})
    said = failure(done, "StepFailed", retryable=True)
    assert "containerd is running, but its CRI, which the kubelet needs, does not respond" in said
    assert "unknown service runtime.v1.RuntimeService" in said
    assert converge_unit(KUBE, host, {}).changed is False
    host.put(CONFIG, FOREIGN)
    assert converge_unit(KUBE, host, {}).state == "converged"


def test_a_masked_or_missing_service_is_reported() -> None:
    host = host_with("1.7.24", {CONFIG: DEBIAN})
    converge_unit(KUBE, host, {})
    host.services.mask("containerd.service")
    assert "is masked. Run systemctl unmask" in failure(converge_unit(KUBE, host, {}), "StepFailed")
    host.services.unmask("containerd.service")
    del host.files["/usr/lib/systemd/system/containerd.service"]
    assert "containerd.service does not exist" in failure(converge_unit(KUBE, host, {}), "StepFailed")


def test_a_slow_containerd_is_waited_for() -> None:
    host = host_with("1.7.24", {CONFIG: DEBIAN})
    calls: list[int] = []
    serve = host.servers[SOCKET]

    def slow(method: str, message: bytes) -> bytes:
        calls.append(1)
        if len(calls) in (2, 3, 4):
            from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed

            raise StepFailed(f"{SOCKET} gives no answer to {method}: gRPC status 14 (server is not initialized yet): x")
        return serve(method, message)

    host.servers[SOCKET] = slow
    assert converge_unit(KUBE, host, {}).state == "converged"
    assert len(calls) > 4


# -- a daemon that does not come up with our files


UNITS = pytest.mark.parametrize("name", ["kube", "toolkit"])
HOW = pytest.mark.parametrize("how", ["dies", "mute"])


def broken(how: str, layout: str = "foreign", version: str = "1.7.24") -> ContainerHost:
    host = host_with(version, LAYOUTS[layout])
    host.breaks = lambda machine: how if machine.text(DROP_IN) else ""
    if how == "dies":
        host.journal = ["time=x level=info msg=starting", 'time=x level=fatal msg="no such device"']
    return host


@pytest.mark.slow
@UNITS
@HOW
@pytest.mark.parametrize("layout", ["none", "debian", "foreign"])
def test_a_failed_restart_restores_the_previous_files(name: str, how: str, layout: str) -> None:
    unit, settings = BOTH[name]
    host = broken(how, layout)
    before = etc(host)
    done = converge_unit(unit, host, settings)
    said = failure(done, "StepFailed")
    assert "containerd did not respond with the configuration" in said
    assert ("no such device" if how == "dies" else "unknown service runtime.v1.RuntimeService") in said
    assert etc(host) == before
    assert host.running == {"containerd"}
    assert host.silent == ""
    assert host.restarts == ["containerd"] * 2
    again = converge_unit(unit, host, settings)  # this boot does not try it again
    assert again.changed is False
    assert host.restarts == ["containerd"] * 2
    assert failure(again, "StepFailed") == said
    host.put(CONFIG, FOREIGN.replace("-500", "-600"))
    converge_unit(unit, host, settings)  # what somebody corrects is tried
    assert host.restarts == ["containerd"] * 4
    host.breaks = lambda _machine: ""
    host.reboot()
    assert converge_unit(unit, host, settings).state == "converged"
    assert host.text(BEFORE) is None
    second_pass_is_quiet(unit, host, settings)


class Brief(ContainerHost):
    """A containerd that answers, and dies two seconds after its start with our drop-in; `again`: is started anew."""

    again = False

    def sleep(self, seconds: float) -> None:
        super().sleep(seconds)
        if self.text(DROP_IN) and seconds >= 2:
            self.services.state["containerd.service"] = "activating" if self.again else "failed"
        elif self.again:  # systemd's
            self.services.state["containerd.service"] = "active"


@UNITS
@pytest.mark.parametrize("again", [True, False])
def test_a_crash_after_the_restart_restores_the_previous_files(name: str, again: bool) -> None:
    unit, settings = BOTH[name]
    host = Brief(Machine.from_products(["H100-80GB"]), {"containerd": "1.7.24"}, LAYOUTS["foreign"])
    host.again = again
    before = etc(host)
    said = failure(converge_unit(unit, host, settings), "StepFailed")
    assert "containerd did not respond with the configuration" in said
    assert f"its service is {'activating' if again else 'failed'}" in said
    assert etc(host) == before
    assert host.running == {"containerd"}
    assert host.restarts == ["containerd"] * 2
    assert host.now < 60
    assert converge_unit(unit, host, settings).changed is False


@pytest.mark.slow
@UNITS
@HOW
@sweep(2)
def test_a_killed_rollback_still_restores_the_previous_files(name: str, how: str, stride: int) -> None:
    unit, settings = BOTH[name]

    def shown(host: Any) -> object:
        return etc(host), host.running, host.silent

    assert a_kill_loses_nothing(unit, lambda: broken(how), settings, shown, stride=stride) > 6


@pytest.mark.slow
@UNITS
def test_one_unit_finishes_the_killed_change_of_the_other(name: str) -> None:
    other = "toolkit" if name == "kube" else "kube"
    for at in range(1, 30):
        host = broken("dies", "debian")
        before = etc(host)
        host.kill_at = at
        try:
            converge_unit(BOTH[name][0], host, BOTH[name][1])
        except Killed:
            host.kill_at = 0
        else:
            assert at > 6
            break
        converge_unit(BOTH[other][0], host, BOTH[other][1])
        assert etc(host) == before, at
        assert host.running == {"containerd"}, at
        assert host.silent == "", at
        host.breaks = lambda _machine: ""
        host.reboot()
        for one in (name, other):
            assert converge_unit(BOTH[one][0], host, BOTH[one][1]).state == "converged", at
        assert is_for_kube(host) is True
        assert is_for_toolkit(host) is True
        assert host.text(BEFORE) is None


@pytest.mark.slow
def test_a_refusal_of_another_unit_does_not_block() -> None:
    host = host_with("1.7.24", {CONFIG: FOREIGN})
    host.breaks = lambda machine: "mute" if "container-toolkit" in (machine.text(DROP_IN) or "") else ""
    nvidia_missing = FOREIGN.replace(NVIDIA, "").replace('default_runtime_name = "nvidia"', "")
    host.put(CONFIG, nvidia_missing)
    failure(converge_unit(TOOLKIT, host, ONLY), "StepFailed")
    assert converge_unit(KUBE, host, {}).state == "converged"
    assert is_for_kube(host)
    failure(converge_unit(TOOLKIT, host, ONLY), "StepFailed")
    assert is_for_kube(host)
    restarts = list(host.restarts)
    second_pass_is_quiet(KUBE, host, {})
    assert converge_unit(TOOLKIT, host, ONLY).changed is False
    assert host.restarts == restarts


@pytest.mark.slow
@pytest.mark.parametrize("change", ["restart containerd", "remove /etc/containerd", f"write {BEFORE}"])
def test_a_removed_unit_finishes_its_pending_change(change: str) -> None:
    before = etc(broken("dies"))
    host = killed_before(change, TOOLKIT, lambda: broken("dies"), ONLY)
    converge_unit(TOOLKIT, host, None)
    assert etc(host) == before
    assert host.running == {"containerd"}
    assert host.silent == ""


@pytest.mark.slow
def test_a_containerd_stopped_meanwhile_does_not_cause_a_rollback() -> None:
    host = killed_before(f"remove {BEFORE}", TOOLKIT, lambda: host_with("1.7.24", {CONFIG: DEBIAN}), ONLY)
    host.services.stop("containerd.service")
    assert converge_unit(TOOLKIT, host, ONLY).failure is None
    assert host.text(DROP_IN) is not None
    assert host.text(BEFORE) is not None
    assert converge_unit(KUBE, host, {}).state == "converged"
    assert host.text(BEFORE) is None


def test_the_saved_files_are_exact_and_private() -> None:
    def machine() -> ContainerHost:
        host = broken("dies")
        text = FOREIGN.replace(IMPORTS, "") + '# an "odd" \udcff byte\n'
        host.files[CONFIG] = host.files[CONFIG]._replace(text=text, mode=0o640)
        return host

    host = killed_before("restart containerd", KUBE, machine, {})
    assert host.files[CONFIG] != machine().files[CONFIG]
    assert host.files[BEFORE].mode == 0o600
    converge_unit(KUBE, host, {})
    assert host.files[CONFIG] == machine().files[CONFIG]


def test_a_damaged_record_is_named() -> None:
    host = host_with("1.7.24", {CONFIG: DEBIAN, BEFORE: "{}"})
    assert f"{BEFORE} is not a valid state file" in failure(converge_unit(KUBE, host, {}), "StepFailed")


def test_an_unreadable_record_is_deferred_to_root() -> None:
    host = host_with("1.7.24", {CONFIG: DEBIAN, BEFORE: "{}"})
    host.user = 1000
    host.unreadable |= {BEFORE, SOCKET}
    planned = converge_unit(TOOLKIT, host, ONLY, check=True)
    assert planned.failure is None
    assert [step.action for step in planned.steps if "containerd" in step.action] == [
        "containerd: known after it is read as root"
    ]


def test_the_health_call_works_with_any_cri() -> None:
    host = host_with("1.7.24", {CONFIG: DEBIAN})
    seen: list[str] = []

    def serve(method: str, _message: bytes) -> bytes:
        seen.append(method)
        return b""

    host.servers[SOCKET] = serve
    converge_unit(KUBE, host, {})
    assert {*seen} == {VERSION}
