# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The output in docs/reports.md, from its own input on an in-memory host."""

from __future__ import annotations

import pytest
import yaml
from ansible import context

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.cli import converge, main
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.metrics import export
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.pass_table import PassReport
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.terminal.waits import describe_for_task
from tests.manual import commands, texts
from tests.shown_output import assert_shown, excerpt
from tests.unit.fakes.whole_host import WholeHost
from tests.unit.lived_in.administrator import Administrator

LOADED = (converge, export)  # Administrator connects only the loaded modules to its host


@pytest.fixture
def host(tmp_path):
    fake = WholeHost()
    fake.put(CONFIG, f'[metrics]\ntextfile_directory = "{tmp_path}"\n')
    return fake


@pytest.fixture
def result(host, monkeypatch):
    monkeypatch.setattr(context, "CLIARGS", {"inventory": ["inventory.yml"]})
    [variables] = texts("reports: Warnings", "yaml")
    return Administrator(host, monkeypatch).converge(yaml.safe_load(variables)["bcd_converge_units"])


def test_the_warning(result):
    [warning] = describe_for_task(result, "gpu-01")
    assert_shown("reports-warning", f"[WARNING]: {warning}")


def test_the_pass_report(result):
    report = PassReport()
    for name in ("gpu-01", "gpu-02"):
        report.add(name, result)
    assert "gpu-01, gpu-02: kernel-arguments: The next boot adds nosmt: reboot the node" in report.lines()
    assert "bettercompute.bcd.reboot --limit gpu-01,gpu-02" in "\n".join(report.remedies())


def test_the_metrics(result, tmp_path):
    metrics = (tmp_path / "bcd.prom").read_text(encoding="utf-8")
    assert_shown("reports-metrics", excerpt(metrics, "^# HELP bcd_reboot_required", "^# HELP"))


def test_bcd_plan(result, host, capsys):
    host.put("/proc/sys/vm/swappiness", "60\n")
    [words] = commands("reports", "bcd")
    assert main.main(words[1:]) == 2
    assert_shown("reports-bcd-plan", capsys.readouterr().out)
