# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Refuse or connect, and give each test a row in the results. The row's title is the test's docstring."""

from __future__ import annotations

import os
import time
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest
from testinfra.host import Host

from extensions.molecule.hardware.project import Project
from extensions.molecule.hardware.refusals import Refused, check_host, confirmed_host
from extensions.molecule.hardware.results import Results
from tests.tools.paths import TOP

RESULTS = pytest.StashKey[Results]()


def path_setting(name: str) -> Path | None:
    """A relative path starts at the clone, not at the scenario's folder, where molecule runs the tests."""
    value = os.environ.get(name)
    return TOP / Path(value).expanduser() if value else None


def title(test: pytest.Item) -> str:
    assert isinstance(test, pytest.Function)
    return str(test.function.__doc__).removesuffix(".")


@pytest.fixture(scope="session")
def project(tmp_path_factory: pytest.TempPathFactory) -> Project:
    """Every way to the host begins here."""
    try:
        name = confirmed_host(os.environ)
        variables = path_setting("BCD_HARDWARE_VARS")
        if variables and not variables.is_file():
            raise Refused(f"BCD_HARDWARE_VARS names {variables}, which is not a file. Correct the path.")
        project = Project(tmp_path_factory.mktemp("project"), name, variables)
        check_host(project.connect())
    except Refused as refusal:
        pytest.exit(f"Nothing was changed. {refusal}".strip(), returncode=2)
    return project


@pytest.fixture(scope="session")
def host(project: Project) -> Host:
    return project.connect()


@pytest.fixture(scope="session")
def image() -> str:
    return os.environ.get("BCD_HARDWARE_IMAGE") or "docker.io/library/ubuntu:24.04"


@pytest.fixture(scope="session", autouse=True)
def results(request: pytest.FixtureRequest, project: Project, host: Host) -> Iterator[Results]:
    parent = path_setting("BCD_HARDWARE_RESULTS") or TOP / ".build/hardware"
    steps = [title(test) for test in request.session.items]
    results = Results(parent / time.strftime("%Y%m%d-%H%M%S"), steps, project, host)
    request.config.stash[RESULTS] = results
    results.capture("before")
    yield results
    results.capture("after")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    report = yield
    results = item.config.stash.get(RESULTS, None)
    if results is None:
        return report
    if report.failed and report.when == "teardown":
        results.record(title(item), "failed, and may have left its hold or layout")
    elif report.failed:
        results.record(title(item), "failed")
        results.capture("failure")  # before the cleanup changes the host
    elif report.when == "setup":
        results.record(title(item), "not finished")
    elif report.when == "call":
        results.record(title(item), str(dict(report.user_properties).get("result", "passed")))
    return report


def pytest_sessionfinish(session: pytest.Session) -> None:
    results = session.config.stash.get(RESULTS, None)
    if results and results.has_failed():  # a capture fails outside any test
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_unconfigure(config: pytest.Config) -> None:
    if results := config.stash.get(RESULTS, None):
        print(f"\n{results.table()}\nThis table and the captures are in {results.folder}")
