# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The container-toolkit unit: its packages, Docker, CRI-O, Podman and the toolkit's own files."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.config import (
    REFRESH_VARIABLES,
    ctk_variables,
    with_variables,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.settings import check
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.gpu.model import Machine
from tests.unit.fakes.container_host import (
    DAEMON,
    ENVIRONMENT,
    PACKAGED,
    REFRESH_ENV,
    RUNTIME,
    SPEC,
    ContainerHost,
)
from tests.unit.fakes.container_host import PACKAGE as TOOLKIT
from tests.unit.fakes.fake_host import FakeHost, Killed
from tests.unit.fakes.package_machine import Shelf, apt
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)

HEADER = "# Managed by bettercompute.bcd: local edits are replaced.\n"
CRIO = "/etc/crio/crio.conf.d/99-zz-bcd-nvidia.conf"
EVERY = {"containerd": "1.7.24", "docker": "28.5.2", "crio": "1.30.0", "podman": "5.4.2"}
ENVVAR = "accept-nvidia-visible-devices-envvar-when-unprivileged"
MOUNTS = "accept-nvidia-visible-devices-as-volume-mounts"


def host_with(files: dict[str, str] | None = None, toolkit: bool = True, **runtimes: str) -> ContainerHost:
    return ContainerHost(Machine.from_products(["H100-80GB"]), runtimes, files, toolkit)


def everything(toolkit: bool = False) -> ContainerHost:
    return host_with({DAEMON: '{"log-driver": "journald"}'}, toolkit=toolkit, **EVERY)


def configuration(host: ContainerHost) -> dict[str, str]:
    """Return the files in /etc, without timestamps and state files."""
    return {path: file.text for path, file in host.files.items() if path.startswith("/etc/")}


# -- the whole of it


def test_a_bare_host_gets_everything_in_one_pass() -> None:
    host = everything()
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert done.failure is None
    assert done.pending == ()
    assert [line for line in lines(done) if line.startswith("Install")] == ["Install nvidia-container-toolkit"]
    assert sorted(host.restarts) == ["containerd", "crio", "docker"]
    assert lines(done).index(f"Write {SPEC} with 1 device") < min(
        at for at, line in enumerate(lines(done)) if line.startswith("Restart")
    )  # containers that start with their daemon need it
    assert [step.disruption for step in done.steps if "Restart" in step.action] == ["service"] * 3
    assert {step.disruption for step in done.steps[:-1] if "Restart" not in step.action} == {"none"}
    second_pass_is_quiet(UNIT, host, {})
    assert sorted(host.restarts) == ["containerd", "crio", "docker"]


@pytest.mark.slow
def test_check_mode_predicts_the_steps() -> None:
    check_is_truthful(UNIT, lambda: everything(toolkit=True), {})
    check_is_truthful(UNIT, everything, {})


def test_check_mode_on_a_bare_host_reports_unknown_values() -> None:
    planned = converge_unit(UNIT, everything(), {}, check=True)
    after = "known after nvidia-container-toolkit is installed"
    assert [step.action for step in planned.steps if step.later] == [
        f"{REFRESH_ENV}: {after}",
        f"{SPEC}: {after}",
    ]
    assert planned.failure is None


@pytest.mark.slow
def test_a_kill_anywhere_loses_nothing() -> None:
    def shown(host: FakeHost) -> object:
        assert isinstance(host, ContainerHost)
        return configuration(host), set(host.restarts)

    assert a_kill_loses_nothing(UNIT, everything, {}, shown) >= 12


@pytest.mark.slow
def test_a_held_back_restart_stays_pending() -> None:
    host = everything(toolkit=True)
    held = converge_unit(UNIT, host, {}, max_disruption="none")
    assert [wait.reason for wait in held.pending] == ["HeldBack"] * 3
    assert host.restarts == []
    assert "service" in held.pending[0].message
    again = converge_unit(UNIT, host, {}, max_disruption="none")
    assert again.changed is False
    assert host.restarts == []
    assert converge_unit(UNIT, host, {}, max_disruption="service").state == "converged"
    assert sorted(host.restarts) == ["containerd", "crio", "docker"]


def test_a_stopped_runtime_is_not_started() -> None:
    host = everything(toolkit=True)
    host.services.stop("containerd.service")
    host.services.stop("crio.service")
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert host.restarts == ["docker"]
    second_pass_is_quiet(UNIT, host, {})


def test_a_host_without_a_runtime_gets_a_note() -> None:
    done = converge_unit(UNIT, host_with(), {})
    assert done.state == "converged"
    assert done.notes == ("No container runtime is installed. If you install one, the next pass configures it.",)


@pytest.mark.parametrize("runtimes", [{}, {"containerd": "1.7.24"}], ids=["alone", "beside another containerd"])
@pytest.mark.parametrize("distribution", ["rke2", "k3s"])
def test_the_containerd_of_rke2_and_k3s_is_left_alone(distribution: str, runtimes: dict[str, str]) -> None:
    folder = f"/var/lib/rancher/{distribution}/agent/etc/containerd"
    generated = {f"{folder}/config.toml": "version = 2\n", f"{folder}/config.toml.tmpl": '{{ template "base" . }}\n'}
    host = host_with(generated, True, **runtimes)
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert host.restarts == list(runtimes)
    assert {path: file.text for path, file in host.files.items() if "/rancher/" in path} == generated
    assert "No container runtime is installed" not in " ".join(done.notes)


def test_a_toolkit_that_no_repository_offers_is_a_failed_step() -> None:
    host = everything()
    host.shelf = Shelf({})
    failed = converge_unit(UNIT, host, {})
    assert failed.failure is not None
    assert failed.failure.retryable is True
    assert "No repository on this host provides nvidia-container-toolkit" in failed.failure.message
    assert host.restarts == []


def test_a_source_that_is_turned_off_is_not_added_and_stops_only_an_installation() -> None:
    path = "/etc/apt/sources.list.d/nvidia-container-toolkit.list"
    files = {path: "#deb https://nvidia.github.io/libnvidia-container/stable/deb/$(ARCH) /\n"}
    bare, in_service = host_with(files, toolkit=False), host_with(files)
    bare.shelf = in_service.shelf = Shelf({})

    [wait] = converge_unit(UNIT, bare, {"repository": "vendor"}).pending
    assert f"turned off in {path}" in wait.message
    assert wait.in_spec == "progressing"
    assert converge_unit(UNIT, in_service, {"repository": "vendor"}).state == "converged"
    for host in (bare, in_service):
        assert {name: text for name, text in configuration(host).items() if name.startswith("/etc/apt/")} == files


class Dpkg:
    """apt that dies while it installs; `states` of the packages: U unpacked, F half configured, i installed."""

    def __init__(self, host: ContainerHost, left: dict[str, str]) -> None:
        self.left = left
        self.states: dict[str, str] = {}
        self.installs = 0
        host.programs.update({"apt-get": self.apt, "dpkg-query": self.query, "dpkg": self.configure})

    def apt(self, host: FakeHost, argv: tuple[str, ...]) -> Answer:
        if "install" not in argv or "-s" in argv:
            return apt(host, argv)
        self.installs += 1
        apt(host, argv)
        if self.installs == 1:
            del host.shelf.installed[TOOLKIT]
            self.states = dict(self.left)
            raise Killed("apt-get")
        self.states[TOOLKIT] = "i"
        return Answer(0, "")

    def query(self, _host: FakeHost, argv: tuple[str, ...]) -> Answer:
        shown = [name for name in self.states if "--show" in argv or name in argv]
        return Answer(0 if shown else 1, "".join(f"i{self.states[name]} |{name}|1.18.1-1\n" for name in shown))

    def configure(self, _host: FakeHost, argv: tuple[str, ...]) -> Answer:
        assert argv[-2:] == ("--configure", "-a")
        self.states = dict.fromkeys(self.states, "i")
        return Answer(0, "")


HALF = {f"{TOOLKIT}-base": "i", TOOLKIT: "F"}
FINISH = f"Finish the interrupted dpkg run: configure {TOOLKIT}"


def killed_while_apt_ran(left: dict[str, str]) -> tuple[ContainerHost, Dpkg]:
    host = host_with(toolkit=False, docker="28.5.2")
    dpkg = Dpkg(host, left)
    with pytest.raises(Killed):
        converge_unit(UNIT, host, {})
    assert "nvidia-ctk" in host.programs
    return host, dpkg


@pytest.mark.parametrize(
    ("left", "finish"),
    [
        (HALF, FINISH),
        ({f"{TOOLKIT}-base": "i", TOOLKIT: "U"}, f"Install {TOOLKIT}"),  # its dependencies may be missing
        ({f"{TOOLKIT}-base": "U"}, f"{FINISH}-base"),  # which brings nvidia-ctk; the other was not unpacked yet
    ],
)
def test_an_installation_that_was_killed_half_way_is_finished(left: dict[str, str], finish: str) -> None:
    check_is_truthful(UNIT, lambda: killed_while_apt_ran(left)[0], {})
    host, dpkg = killed_while_apt_ran(left)
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert dpkg.states == {f"{TOOLKIT}-base": "i", TOOLKIT: "i"}
    assert lines(done)[0] == finish
    assert ("Install nvidia-container-toolkit" in lines(done)) is (left != HALF)
    host.asked.clear()
    second_pass_is_quiet(UNIT, host, {})
    assert not [argv for argv in host.asked if argv[0] == "dpkg-query"]  # a converged pass asks no package manager


def test_an_installation_killed_before_it_began_is_repeated() -> None:
    host = host_with(toolkit=False)
    dpkg = Dpkg(host, {})
    with pytest.raises(Killed):
        converge_unit(UNIT, host, {})
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert dpkg.states == {TOOLKIT: "i"}


def test_removal_finishes_what_a_killed_pass_left_half_installed() -> None:
    host, dpkg = killed_while_apt_ran(HALF)
    assert lines(converge_unit(UNIT, host, None)) == [FINISH]
    assert dpkg.states[TOOLKIT] == "i"
    assert converge_unit(UNIT, host, None).changed is False


def test_a_package_without_its_program_does_not_count_as_installed() -> None:
    host = host_with(toolkit=False)
    host.programs["dpkg-query"] = lambda _host, _argv: Answer(0, f"ii |{TOOLKIT}|1.18.1-1\n")
    failed = converge_unit(UNIT, host, {})
    assert failed.failure is not None
    assert "is installed, but /usr/bin/nvidia-ctk is missing. Reinstall the package" in failed.failure.message


def test_removal_keeps_everything_and_reports_it() -> None:
    host = everything(toolkit=True)
    converge_unit(UNIT, host, {})
    before = configuration(host)
    gone = converge_unit(UNIT, host, None)
    assert gone.state == "converged"
    assert gone.changed is False
    assert configuration(host) == before
    assert "nvidia-container-toolkit stays installed" in " ".join(gone.notes)


def test_removal_performs_a_pending_restart() -> None:
    host = everything(toolkit=True)
    converge_unit(UNIT, host, {"runtimes": ["docker"]}, max_disruption="none")
    converge_unit(UNIT, host, None)
    assert host.restarts == ["docker"]


# -- settings


@pytest.mark.parametrize(
    ("settings", "said"),
    [
        ({"runtimes": ["lxc"]}, "runtimes: 'lxc'. Use any of containerd, docker, crio, podman"),
        ({"runtimes": [1]}, "runtimes: 1. Use any of"),
        ({"runtimes": [None]}, "runtimes: null. Use any of"),
        ({"cdi": "yes"}, "cdi must be true or false, not a string ('yes')"),
        ({"cdi": 1}, "cdi must be true or false, not an integer (1)"),
        ({"runtime": []}, "Unknown key 'runtime': this unit accepts cdi, cdiOnly"),
    ],
)
def test_invalid_settings_are_refused(settings: dict[str, Any], said: str) -> None:
    with pytest.raises(Refused) as refused:
        check(settings)
    assert said in refused.value.message


def test_only_named_runtimes_are_configured() -> None:
    host = everything(toolkit=True)
    assert converge_unit(UNIT, host, {"runtimes": ["docker"]}).state == "converged"
    assert host.restarts == ["docker"]
    assert host.text(CRIO) is None


def test_a_missing_named_runtime_waits_without_blocking_the_others() -> None:
    host = host_with(docker="28.5.2")
    waits = converge_unit(UNIT, host, {"runtimes": ["crio", "docker"]})
    assert [(wait.reason, "crio is listed in runtimes" in wait.message) for wait in waits.pending] == [
        ("NotReady", True)
    ]
    assert host.restarts == ["docker"]


def test_without_cdi_only_the_runtimes_are_configured() -> None:
    host = everything(toolkit=True)
    assert converge_unit(UNIT, host, {"cdi": False}).state == "converged"
    assert host.text(RUNTIME) == PACKAGED
    assert host.text(SPEC) is None
    assert "features" not in json.loads(host.text(DAEMON) or "")
    assert host.cri()["enable_cdi"] is False
    assert "nvidia" in host.cri()["containerd"]["runtimes"]


# -- Docker


def test_docker_keeps_every_key_and_its_mode() -> None:
    given = {
        "exec-opts": ["native.cgroupdriver=systemd"],
        "runtimes": {"kata": {"path": "kata"}},
        "features": {"x": True},
    }
    host = host_with(docker="27.5.1")
    host.files[DAEMON] = File(json.dumps(given), 0o600)
    assert converge_unit(UNIT, host, {}).state == "converged"
    after = json.loads(host.text(DAEMON) or "")
    assert list(after) == ["exec-opts", "runtimes", "features"]
    assert after["runtimes"] == {"kata": {"path": "kata"}, "nvidia": {"args": [], "path": "nvidia-container-runtime"}}
    assert after["features"] == {"x": True, "cdi": True}
    assert host.files[DAEMON].mode == 0o600
    assert host.restarts == ["docker"]


def test_a_configured_docker_is_left_unchanged() -> None:
    text = '{"features":{"cdi":true},\n"runtimes":{"nvidia":{"path":"/usr/local/bin/nvidia-container-runtime"}}}'
    host = host_with({DAEMON: text}, docker="28.5.2")
    converge_unit(UNIT, host, {})
    assert host.text(DAEMON) == text
    assert host.restarts == []


def test_docker_reads_the_cdi_spec_directory() -> None:
    host = host_with({DAEMON: '{"cdi-spec-dirs": ["/run/cdi"]}'}, docker="28.5.2")
    converge_unit(UNIT, host, {})
    assert json.loads(host.text(DAEMON) or "")["cdi-spec-dirs"] == ["/run/cdi", "/etc/cdi"]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ('{\n  "a": 1,\n  "b" 2}', "/etc/docker/daemon.json line 3: "),
        ('{"a":', "/etc/docker/daemon.json line 1: "),
        ('{"a": 1, "a": 2}', "/etc/docker/daemon.json: duplicate key a"),
        ("[]", "expected a JSON object"),
        ('{"runtimes": []}', "runtimes must be a JSON object"),
        ('{"features": 1}', "features must be a JSON object"),
    ],
)
def test_a_daemon_json_that_cannot_be_read_is_refused(text: str, said: str) -> None:
    host = host_with({DAEMON: text}, docker="28.5.2")
    refused = converge_unit(UNIT, host, {})
    assert refused.failure is not None
    assert refused.failure.reason == "Refused"
    assert said in refused.failure.message
    assert host.text(DAEMON) == text
    assert host.restarts == []
    assert host.text(SPEC) is None


def test_docker_is_never_restarted_with_an_invalid_configuration() -> None:
    text = '{"bogus": 1}'
    host = host_with({DAEMON: text}, docker="28.5.2")
    failed = converge_unit(UNIT, host, {})
    assert failed.failure is not None
    assert "don't match any configuration option: bogus" in failed.failure.message
    assert host.text(DAEMON) == text
    assert host.restarts == []
    assert host.text(SPEC) is not None  # the others went on


def test_a_dockerd_command_line_error_is_not_blamed_on_the_file() -> None:
    host = host_with(docker="28.5.2")
    plain = host.programs["dockerd"]

    def flags(host: FakeHost, argv: tuple[str, ...]) -> Answer:
        said = plain(host, argv)
        if "--validate" not in argv or said.rc:
            return said
        path = argv[-1].partition("=")[2]
        return Answer(1, "", f"unable to configure the Docker daemon with file {path}: invalid userland-proxy-path\n")

    host.programs["dockerd"] = flags
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert host.restarts == ["docker"]


def test_an_old_docker_has_no_cdi() -> None:
    host = host_with(docker="24.0.7")
    left = converge_unit(UNIT, host, {"cdiOnly": False})
    assert left.state == "converged"
    assert host.text(DAEMON) is None
    assert left.notes == (
        "The installed docker does not support CDI, which needs 25 or later. Its configuration is left unchanged.",
    )
    named = converge_unit(UNIT, host, {"runtimes": ["docker"]})
    assert named.failure is not None
    assert named.failure.reason == "Refused"
    assert "remove docker from runtimes" in named.failure.message
    assert converge_unit(UNIT, host, {"cdi": False}).state == "converged"
    assert "nvidia" in json.loads(host.text(DAEMON) or "")["runtimes"]


def test_a_symbolic_link_is_never_replaced() -> None:
    host = host_with({"/srv/daemon.json": "{}"}, docker="28.5.2")
    host.links[DAEMON] = "/srv/daemon.json"
    refused = converge_unit(UNIT, host, {})
    assert refused.failure is not None
    assert "is a symbolic link or special file" in refused.failure.message
    assert host.text("/srv/daemon.json") == "{}"


# -- CRI-O


def test_crio_gets_a_drop_in() -> None:
    host = host_with(crio="1.30.0")
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert host.text(CRIO) == HEADER + (
        "[crio]\n\n  [crio.runtime]\n\n    [crio.runtime.runtimes]\n\n      [crio.runtime.runtimes.nvidia]\n"
        '        runtime_path = "/usr/bin/nvidia-container-runtime"\n        runtime_type = "oci"\n'
    )
    assert host.restarts == ["crio"]


def test_crio_configured_by_nvidia_ctk_is_left_alone() -> None:
    theirs = (
        '[crio.runtime.runtimes.nvidia]\nruntime_path = "/usr/bin/nvidia-container-runtime"\nruntime_type = "oci"\n'
    )
    host = host_with({"/etc/crio/crio.conf.d/99-nvidia.toml": theirs}, crio="1.30.0")
    converge_unit(UNIT, host, {})
    assert host.text(CRIO) is None
    assert host.restarts == []


def test_crio_reads_the_cdi_spec_directory() -> None:
    host = host_with({"/etc/crio/crio.conf": '[crio.runtime]\ncdi_spec_dirs = ["/run/cdi"]\n'}, crio="1.30.0")
    converge_unit(UNIT, host, {})
    assert 'cdi_spec_dirs = ["/run/cdi", "/etc/cdi"]' in (host.text(CRIO) or "")


def test_a_later_conflicting_crio_file_is_refused() -> None:
    theirs = '[crio.runtime.runtimes.nvidia]\nruntime_path = "/usr/bin/runc"\n'
    host = host_with({"/etc/crio/crio.conf.d/zzz": theirs}, crio="1.30.0")
    refused = converge_unit(UNIT, host, {})
    assert refused.failure is not None
    assert (
        "/etc/crio/crio.conf.d/zzz is read after /etc/crio/crio.conf.d/99-zz-bcd-nvidia.conf" in refused.failure.message
    )


def test_toml_that_cannot_be_read_is_refused_by_file_and_line() -> None:
    host = host_with({"/etc/crio/crio.conf.d/10-x": "[crio]\na = = 1\n"}, crio="1.30.0")
    refused = converge_unit(UNIT, host, {})
    assert refused.failure is not None
    assert refused.failure.message.startswith("/etc/crio/crio.conf.d/10-x line 2: ")


# -- who may choose GPUs


def test_only_the_cdi_only_keys_are_changed() -> None:
    host = host_with()
    converge_unit(UNIT, host, {"cdiOnly": True})
    after = host.text(RUNTIME) or ""
    assert after.splitlines()[:4] == [
        f"#{MOUNTS} = false",
        f"{MOUNTS} = false",
        f"#{ENVVAR} = true",
        f"{ENVVAR} = false",
    ]
    assert after.replace(f"\n{MOUNTS} = false", "", 1).replace(f"\n{ENVVAR} = false", "", 1) == PACKAGED


def test_keys_that_expose_gpus_are_disabled() -> None:
    text = f"{ENVVAR} = true # as it was\n{MOUNTS} = false\n\n[x]\n{ENVVAR} = true\n"
    host = host_with()
    host.files[RUNTIME] = File(text, 0o640)
    converge_unit(UNIT, host, {"cdiOnly": True})
    assert host.text(RUNTIME) == text.replace("true # as it was", "false # as it was")
    assert host.files[RUNTIME].mode == 0o640


def test_a_missing_toolkit_configuration_is_created() -> None:
    host = host_with()
    del host.files[RUNTIME]
    converge_unit(UNIT, host, {"cdiOnly": True})
    assert host.text(RUNTIME) == f"{ENVVAR} = false\n{MOUNTS} = false\n"


# -- nvidia-cdi-refresh


def test_the_refresh_service_is_redirected_and_other_lines_stay() -> None:
    host = host_with()
    host.unpack(refresh=True)
    host.put(REFRESH_ENV, ENVIRONMENT + "NVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/var/run/cdi/nvidia.yaml\nX=1\n")
    converge_unit(UNIT, host, {})
    assert host.text(REFRESH_ENV) == ENVIRONMENT + (
        "NVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/etc/cdi/nvidia.json\nX=1\n"
        "NVIDIA_CTK_CDI_GENERATE_OUTPUT_FORMAT=json\nNVIDIA_CTK_CDI_GENERATE_DEVICE_NAME_STRATEGIES=index,uuid\n"
    )
    second_pass_is_quiet(UNIT, host, {})


def test_no_environment_file_is_created_without_the_service() -> None:
    host = host_with()
    converge_unit(UNIT, host, {})
    assert host.text(REFRESH_ENV) is None


@pytest.mark.parametrize(
    ("text", "after"),
    [
        ("", "P\nF\nS\n"),
        ("A=1", "A=1\nP\nF\nS\n"),
        ("P\nF\nS\n", "P\nF\nS\n"),
        ('NVIDIA_CTK_CDI_OUTPUT_FILE_PATH="/etc/cdi/nvidia.json"\nF\nS\n', None),
        ("NVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/a\nNVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/b\n", "P\nF\nS\n"),
        ("; NVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/a\n", "; NVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/a\nP\nF\nS\n"),
    ],
)
def test_the_environment_file_is_edited_in_place(text: str, after: str | None) -> None:
    words = {
        "P": "NVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/etc/cdi/nvidia.json",
        "F": "NVIDIA_CTK_CDI_GENERATE_OUTPUT_FORMAT=json",
        "S": "NVIDIA_CTK_CDI_GENERATE_DEVICE_NAME_STRATEGIES=index,uuid",
    }

    def spelled(short: str) -> str:
        return "".join(
            words.get(line.strip(), line.strip("\n")) + line[len(line.rstrip("\n")) :]
            for line in short.splitlines(True)
        )

    assert with_variables(spelled(text), REFRESH_VARIABLES) == spelled(text if after is None else after)


def test_administrator_variables_are_passed_to_nvidia_ctk() -> None:
    line = "NVIDIA_CTK_CDI_GENERATE_FEATURE_FLAGS=disable-nvsandboxutils"
    assert ctk_variables(f"# x\n{line}\nX=1\nNVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/a\n") == (line,)
    host = host_with()
    host.unpack(refresh=True)
    host.put(REFRESH_ENV, line + "\n")
    converge_unit(UNIT, host, {})
    assert ("env", line, "nvidia-ctk", "cdi", "generate", "--format=json", "--device-name-strategy=uuid") in host.asked


def test_a_hung_program_fails_only_its_own_group() -> None:
    host = host_with(docker="28.5.2", crio="1.30.0")
    host.programs["dockerd"] = lambda _host, _argv: Answer(137, "", "Killed")
    failed = converge_unit(UNIT, host, {})
    assert failed.failure is not None
    assert host.restarts == ["crio"]


@pytest.mark.parametrize("program", ["containerd", "dockerd", "systemctl"])
def test_the_next_pass_continues_after_a_hung_program(program: str) -> None:
    host = everything(toolkit=True)
    good = host.programs[program]

    def hangs(_host: FakeHost, argv: tuple[str, ...]) -> Answer:
        raise StepFailed(f"{' '.join(argv)} did not end within 60 seconds: see what it waits for")

    host.programs[program] = hangs
    failed = converge_unit(UNIT, host, {})
    assert failed.state == "progressing"
    assert failed.failure is not None
    assert "did not end within 60 seconds" in failed.failure.message
    assert host.text(SPEC) is not None
    host.programs[program] = good
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert sorted(set(host.restarts)) == ["containerd", "crio", "docker"]


@pytest.mark.slow
def test_a_failed_restart_is_reported_and_repeated_by_the_next_pass() -> None:
    host = everything(toolkit=True)
    good = host.programs["systemctl"]

    def fails(host: FakeHost, argv: tuple[str, ...]) -> Answer:
        stopped = argv[1:] == ("restart", "docker.service")
        return Answer(1, "", "Job for docker.service failed") if stopped else good(host, argv)

    host.programs["systemctl"] = fails
    failed = converge_unit(UNIT, host, {})
    assert failed.failure is not None
    assert "systemctl restart docker.service exited with 1" in failed.failure.message
    host.programs["systemctl"] = good
    again = converge_unit(UNIT, host, {})
    assert again.state == "converged"
    assert lines(again)[0] == "Restart docker to load its configuration"
