# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The sandbox of root's services. The README of the role bcd_helper explains each setting that is left open.

tests/lab installs a driver inside the sandbox, and the molecule scenario bcd_helper has systemd rate it.
"""

from __future__ import annotations

import re

import jinja2
import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils import installation
from tests.tools.paths import TOP

ROLE = TOP / "roles" / "bcd_helper"
SANDBOX = (ROLE / "files" / "sandbox.conf").read_text(encoding="utf-8")
PAGE = (ROLE / "README.md").read_text(encoding="utf-8")
Settings = list[tuple[str, str]]

TAKEN = {
    *("SYS_BOOT", "SYS_TIME", "WAKE_ALARM", "BLOCK_SUSPEND", "SYS_PACCT", "LEASE", "AUDIT_CONTROL", "AUDIT_READ"),
    *("MAC_ADMIN", "MAC_OVERRIDE", "SYS_TTY_CONFIG", "SYS_RAWIO", "SYS_CHROOT", "SYSLOG", "IPC_LOCK", "IPC_OWNER"),
    *("NET_RAW", "NET_BROADCAST", "NET_BIND_SERVICE", "BPF", "PERFMON", "CHECKPOINT_RESTORE"),
}
# Drivers, devices, packages and their users, cgroups, swap, sysctls of networks, and a look at all processes.
NEEDED = {
    *("SYS_ADMIN", "SYS_MODULE", "MKNOD", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "SETFCAP", "SETUID", "SETGID"),
    *("KILL", "NET_ADMIN", "SYS_PTRACE", "SYS_RESOURCE", "SYS_NICE", "AUDIT_WRITE", "LINUX_IMMUTABLE"),
}
# Each would be a private mount namespace, or close what a pass has to reach.
NOT_SET = {
    *("PrivateTmp", "ProtectHome", "ProtectSystem", "PrivateMounts", "ProtectKernelLogs", "ProtectProc"),
    *("ProtectKernelTunables", "ProtectKernelModules", "ProtectControlGroups", "PrivateDevices", "ProtectClock"),
    *("DevicePolicy", "ProtectHostname", "PrivateIPC", "PrivateNetwork", "PrivateUsers", "ProcSubset"),
    *("MemoryDenyWriteExecute", "RestrictSUIDSGID", "NoNewPrivileges"),
}


def settings(text: str, section: str = "Service") -> Settings:
    """The settings of a section of a unit file, in order."""
    found: Settings = []
    here = ""
    for line in text.splitlines():
        if line.startswith("["):
            here = line.strip("[]")
        elif here == section and line and not line.startswith("#"):
            key, equals, value = line.partition("=")
            assert equals, line
            found.append((key, value))
    return found


def rendered(role: str, name: str) -> str:
    """A unit file of a role's template, as Ansible writes it."""

    def lookup(_kind: str, path: str) -> str:
        return SANDBOX.rstrip("\n")

    text = (TOP / "roles" / role / "templates" / f"{name}.j2").read_text(encoding="utf-8")
    return jinja2.Environment().from_string(text).render(lookup=lookup, role_path="")


SERVICES = [("bcd_helper", "bcd-helper.service"), ("bcd_agent", "bcd-agent.service")]


@pytest.fixture(params=SERVICES, ids=lambda service: service[1])
def service(request: pytest.FixtureRequest) -> Settings:
    return settings(rendered(*request.param))


def values(service: Settings, key: str) -> list[str]:
    return [value for name, value in service if name == key]


def test_unneeded_capabilities_are_dropped(service: Settings) -> None:
    lines = values(service, "CapabilityBoundingSet")
    assert all(line.startswith("~") for line in lines)  # of a list without it, a second one would add to the first
    names = " ".join(line.lstrip("~") for line in lines).split()
    assert {name.removeprefix("CAP_") for name in names} == TAKEN
    assert len(names) == len(TAKEN)
    assert not TAKEN & NEEDED


def test_unneeded_system_calls_are_refused_without_killing_the_program(service: Settings) -> None:
    lines = values(service, "SystemCallFilter")
    assert all(line.startswith("~") for line in lines)
    words = set(" ".join(line.lstrip("~") for line in lines).split())
    assert words >= {"@clock", "@cpu-emulation", "@debug", "@obsolete", "@raw-io", "@reboot"}
    # Modules are loaded, swap is turned off, packages change owners and mount.
    assert not words & {"@module", "@mount", "@swap", "@privileged", "@chown", "@resources", "@setuid", "@file-system"}
    assert values(service, "SystemCallErrorNumber") == ["EPERM"]
    assert values(service, "SystemCallArchitectures") == ["native"]


def test_the_other_restrictions_are_set(service: Settings) -> None:
    assert (
        dict(service).items()
        >= {
            "RestrictAddressFamilies": "AF_UNIX AF_INET AF_INET6 AF_NETLINK",
            "RestrictNamespaces": "mnt net",
            "RestrictRealtime": "yes",
            "LockPersonality": "yes",
            "KeyringMode": "private",
            "LimitCORE": "0",
            "OOMPolicy": "continue",
            "KillMode": "mixed",
            "UMask": "0022",
        }.items()
    )
    assert 512 <= int(dict(service)["TasksMax"]) <= 8192
    minutes = re.fullmatch(r"(\d+)min", dict(service)["TimeoutStopSec"])
    assert minutes, "a stop waits longer than a program of a pass may take"
    assert int(minutes[1]) > 20


def test_settings_that_would_break_a_pass_are_absent(service: Settings) -> None:
    assert {key for key, _value in service} & NOT_SET == set()


def test_no_setting_replaces_root_or_adds_a_service_directory(service: Settings) -> None:
    """Another account, or a writable directory of the service's own, would be somebody else's."""
    keys = {key for key, _value in service}
    assert not keys & {"User", "Group", "DynamicUser", "SupplementaryGroups", "AmbientCapabilities", "Environment"}
    assert not {key for key in keys if key.endswith("Directory") or key.startswith(("BindPaths", "Root"))}


def test_the_readme_explains_every_setting_that_is_left_open() -> None:
    left = PAGE.partition("| Not restricted | Reason |")[2]
    assert [key for key in sorted(NOT_SET) if f"`{key}`" not in left] == []


def test_the_socket_belongs_to_root_and_the_group() -> None:
    socket = dict(settings((ROLE / "files" / "bcd-helper.socket").read_text(encoding="utf-8"), "Socket"))
    assert socket["ListenStream"] == "/run/bcd/helper.sock"
    assert socket["SocketUser"] == "root"
    assert socket["SocketGroup"] == "bcd"
    assert socket["SocketMode"] == "0660"
    assert socket["DirectoryMode"] == "0755"
    assert socket["Accept"] == "no"
    helper = rendered("bcd_helper", "bcd-helper.service")
    assert dict(settings(helper))["ExecStart"] == "/usr/local/sbin/bcd helper"
    assert dict(settings(helper, "Unit"))["Requires"] == "bcd-helper.socket"


def test_the_agent_runs_at_boot_and_every_ten_minutes_with_a_random_delay() -> None:
    timer = (ROLE.parent / "bcd_agent" / "files" / installation.AGENT_TIMER).read_text(encoding="utf-8")
    when = dict(settings(timer, "Timer"))
    assert when["OnBootSec"] == "1min"
    assert when["OnUnitInactiveSec"] == "10min"
    assert when["RandomizedDelaySec"] == "1min"
    assert "Unit" not in when  # the service of its own name
    assert dict(settings(timer, "Install")) == {"WantedBy": "timers.target"}


def test_a_progressing_pass_is_restarted_and_is_not_a_failure() -> None:
    """2 is the status of progressing: systemd starts the agent again, and has no failed unit."""
    agent = dict(settings(rendered("bcd_agent", installation.AGENT_SERVICE)))
    assert agent["SuccessExitStatus"] == "2"
    assert agent["RestartForceExitStatus"] == "2"
    assert agent["RestartSec"] == "30"
    assert "Restart" not in agent  # a failure has the next ten minutes


def test_the_helper_is_socket_activated_without_a_start_limit() -> None:
    helper = rendered("bcd_helper", installation.HELPER_SERVICE)
    assert dict(settings(helper, "Unit"))["StartLimitIntervalSec"] == "0"
    assert settings(helper, "Install") == []
    socket = (ROLE / "files" / installation.HELPER_SOCKET).read_text(encoding="utf-8")
    assert dict(settings(socket, "Install")) == {"WantedBy": "sockets.target"}
    # A hundred clients at once wait there, and none is told that nobody listens.
    assert int(dict(settings(socket, "Socket"))["Backlog"]) >= 100


def test_the_program_and_the_roles_use_the_same_names() -> None:
    """The sandbox, the socket's path and the names of units stand in roles and in code."""
    socket = dict(settings((ROLE / "files" / "bcd-helper.socket").read_text(encoding="utf-8"), "Socket"))
    assert socket["ListenStream"] == installation.SOCKET
    assert socket["SocketGroup"] == installation.GROUP
    for role, unit, word in (
        ("bcd_helper", installation.HELPER_SERVICE, "helper"),
        ("bcd_agent", installation.AGENT_SERVICE, "agent"),
    ):
        assert dict(settings(rendered(role, unit)))["ExecStart"] == f"{installation.SCRIPT} {word}"
    assert (ROLE / "files" / installation.HELPER_SOCKET).is_file()
    assert (ROLE.parent / "bcd_agent" / "files" / installation.AGENT_TIMER).is_file()
