# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What holds for every test: property tests draw the same examples on each run, without a clock."""

from __future__ import annotations

import gc
import os
from pathlib import Path

import pytest
from hypothesis import HealthCheck, configuration, settings

from tests.suites import assign_suites

os.umask(0o022)  # with Ubuntu's 002, bcd would refuse the hosts' group-writable directories
configuration.set_hypothesis_home_dir(Path(__file__).resolve().parents[1] / ".build" / "hypothesis")
settings.register_profile(
    "bcd", deadline=None, derandomize=True, database=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("quick", settings.get_profile("bcd"), max_examples=10)
settings.load_profile("bcd")
# Thousands of collected cases are no garbage: it is looked for seldom, and not among them.
gc.set_threshold(50_000)

pytest.register_assert_rewrite("tests.unit.lived_in.maintenance")


def pytest_collection_finish() -> None:
    gc.collect()
    gc.freeze()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    assign_suites(items)


def pytest_sessionfinish(session):
    """In CI a skipped test fails the run, so that a missing tool cannot go unnoticed."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")
    if os.environ.get("BCD_FAIL_ON_SKIP") and reporter and reporter.stats.get("skipped"):
        reporter.write_line("\nFailing because tests were skipped and BCD_FAIL_ON_SKIP is set.")
        session.exitstatus = pytest.ExitCode.TESTS_FAILED
