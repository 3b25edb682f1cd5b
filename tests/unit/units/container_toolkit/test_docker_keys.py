# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Another writer of daemon.json removes bcd's keys. tests/real/docker has the real Docker, and its errors."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests.unit.fakes.container_host import DAEMON
from tests.unit.fakes.promises import check_is_truthful, converge_unit, lines, second_pass_is_quiet
from tests.unit.units.container_toolkit.docker_hosts import OPEN, docker_host, tenants_of

SITE = {"log-driver": "journald", "runtimes": {"kata": {"path": "kata", "runtimeArgs": ["--token=DummySecret"]}}}
NO_RUNTIME = "unknown or invalid runtime name: nvidia"
NO_CDI = 'could not select device driver "cdi" with capabilities: []'
FOLDER = "/var/lib/docker/containers/77aa"


def rewritten_host(version="28.5.2", settings=OPEN):
    """Return a host on which the site has written its daemon.json again after bcd's first pass."""
    host = docker_host(version)
    host.put(DAEMON, json.dumps(SITE))
    assert converge_unit(UNIT, host, settings).warnings == ()
    host.put(DAEMON, json.dumps(SITE))
    return host


def strand(host, error, policy="always"):
    def save(**state):
        host.put(f"{FOLDER}/config.v2.json", json.dumps({"Name": "/llm", "State": state}))

    def docker(_host, argv):
        if argv[1] != "start":
            return info(host, argv)
        save(Running=True, Error="")
        return Answer(0, "")

    save(Running=False, Error=error)
    host.put(f"{FOLDER}/hostconfig.json", json.dumps({"RestartPolicy": {"Name": policy}}))
    info = host.programs["docker"]
    host.programs["docker"] = docker
    return host


def starts(outcome):
    return [line for line in lines(outcome) if line.startswith("Start container llm")]


@pytest.mark.parametrize("version", ["26.1.5", "28.5.2"])
def test_the_printed_keys_end_the_loop(version):
    host = rewritten_host(version)
    [planned] = converge_unit(UNIT, host, OPEN, check=True).warnings
    [warning] = converge_unit(UNIT, host, OPEN).warnings
    assert warning == planned
    assert "DummySecret" not in warning

    keys = json.loads(warning.partition("your version: ")[2])
    host.put(DAEMON, json.dumps({**SITE, **keys, "runtimes": {**SITE["runtimes"], **keys["runtimes"]}}))

    assert second_pass_is_quiet(UNIT, host, OPEN).warnings == ()


@pytest.mark.slow
def test_new_settings_are_no_removal():
    host = docker_host()
    host.put(DAEMON, "{}")
    for is_default in (False, True, False, True):
        outcome = converge_unit(UNIT, host, {**OPEN, "defaultRuntime": is_default}, max_disruption="none")
        assert "were removed" not in str(outcome.warnings)


@pytest.mark.parametrize("error", [NO_RUNTIME, NO_CDI])
def test_a_container_that_lacked_the_keys_is_started_as_planned(error):
    assert starts(converge_unit(UNIT, strand(rewritten_host(), error), OPEN, check=True))
    outcome = check_is_truthful(UNIT, lambda: strand(rewritten_host(), error), OPEN)
    assert starts(outcome)
    assert outcome.state == "converged"


@pytest.mark.parametrize(
    ("error", "policy", "settings"),
    [("", "always", OPEN), (NO_RUNTIME, "no", OPEN), (NO_CDI, "always", {**OPEN, "cdi": False})],
    ids=["stopped by hand", "no restart policy", "CDI stays off"],
)
def test_other_containers_stay_stopped(error, policy, settings):
    host = strand(rewritten_host(settings=settings), error, policy)
    assert starts(converge_unit(UNIT, host, settings)) == []


def test_nothing_is_started_where_no_key_was_removed():
    host = strand(docker_host(), NO_RUNTIME)
    host.put(DAEMON, "{}")
    assert starts(converge_unit(UNIT, host, OPEN)) == []


def test_the_start_follows_a_restart_that_had_to_wait():
    host = strand(rewritten_host("26.1.5"), NO_CDI)
    host.services.jobs.clear()  # Docker runs without CDI again
    tenants_of(host).container()
    outcome = converge_unit(UNIT, host, OPEN)
    assert outcome.pending
    assert starts(outcome) == []

    host.ask(("systemctl", "restart", "docker.service"))

    assert starts(converge_unit(UNIT, host, OPEN))
