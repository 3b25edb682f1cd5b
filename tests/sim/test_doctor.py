# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The doctor playbook fails hosts by bcd_doctor_fail_on. tests/unit/operations/diagnostics has the checks."""

from __future__ import annotations

from pathlib import Path

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.run import replay
from tests.sim.few_hosts import build, of_task

UNSIGNED = "bcd helper applies host units unsigned unless the node itself presents a trust bundle"
SOCKET = ("/etc/systemd/system/bcd-helper.socket", "[Socket]\nListenStream=/run/bcd/helper.sock\n")
OWED = ("/var/lib/bcd-hostconfig/owed.json", '{"version": 1, "units": {"iommu": ["update-grub"]}}', 0o600)
# For each host: its threshold, and the file that causes its finding.
HOSTS = {
    "failure": (None, SOCKET),
    "never": ("never", SOCKET),
    "warning": (None, OWED),
    "strict": ("warning", OWED),
    "invalid": ("fatal", SOCKET),
}


def test_hosts_fail_by_their_threshold_after_all_were_checked(tmp_path: Path) -> None:
    variables = {name: {"bcd_doctor_fail_on": level} for name, (level, _file) in HOSTS.items()}
    variables["warning"]["bcd_doctor_capture_dir"] = str(tmp_path / "captures")
    hosts = build(tmp_path, dict.fromkeys(HOSTS), variables=variables)
    for name, (_level, file) in HOSTS.items():
        hosts.host(name).write(*file)

    played = hosts.play("doctor", as_json=True)

    failed = {task["host"]: task["result"]["msg"] for task in played.events()["tasks"] if task["status"] == "failed"}
    assert sorted(failed) == ["failure-01", "invalid-01", "strict-01"], failed
    assert f"signed-intent: {UNSIGNED}" in failed["failure-01"]
    assert failed["invalid-01"] == "Invalid bcd_doctor_fail_on 'fatal': use failure, warning or never."
    assert of_task(played, "Summarize all hosts", "failure-01")[0]["msg"] == [
        "failure-01: failure",
        "never-01: failure",
        "warning-01: warning",
        "strict-01: warning",
        "invalid-01: not checked",
    ]
    [capture] = (tmp_path / "captures").iterdir()
    assert capture.name == "warning-01.capture.json"
    assert capture.stat().st_mode & 0o777 == 0o600
    findings = of_task(played, "Run the checks", "warning-01")[0]["findings"]
    assert replay(capture.read_text()).results["doctor"]["findings"] == findings
    assert [change for name in HOSTS for change in hosts.host(name).changes()] == []
