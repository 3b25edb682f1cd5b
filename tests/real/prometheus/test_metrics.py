# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The tests that use `bcd` depend on each other, in their order."""

from __future__ import annotations

import json
import re

import pytest
import yaml

from tests.real import install
from tests.real.container import CHECKOUT, Container, run_playbook, wait_until
from tests.real.systemd.playbooks import Login
from tests.unit.report import patches

DIRECTORY = "/var/lib/prometheus/node-exporter"  # the default of Debian's build
FILE = f"{DIRECTORY}/bcd.prom"
RULES = CHECKOUT / "docs/prometheus/bcd.rules.yml"
KEY = "net.ipv4.tcp_fin_timeout"
# For each alert: series that fire it, series that must not, one sample a minute; when; and its labels and summary.
ALERTS = {
    "BcdPassFailing": (
        {'bcd_last_pass_result{section="host",result="failed"}': "1x20"},
        {'bcd_last_pass_result{section="host",result="failed"}': "1x9 0x10"},
        "20m",
        {"section": "host", "result": "failed"},
        "The host section of sick is failed.",
    ),
    "BcdPassRefused": (
        {'bcd_passes_total{result="refused"}': "0x9 1x10"},
        {'bcd_passes_total{result="refused"}': "3x20"},
        "20m",
        {"result": "refused"},
        "sick refused its input.",
    ),
    "BcdUnitNotConverged": (
        {'bcd_unit_state{unit="cpu",state="converged"}': "0x400"},
        {'bcd_unit_state{unit="cpu",state="converged"}': "1x99 0x300"},
        "400m",
        {"unit": "cpu", "state": "converged"},
        "cpu on sick has not converged for six hours.",
    ),
    "BcdNoRecentPass": (
        {'bcd_last_pass_timestamp_seconds{section="host"}': "0x80"},
        {
            'bcd_last_pass_timestamp_seconds{section="host"}': "0+60x80",
            'bcd_last_pass_timestamp_seconds{section="unit"}': "0x80",
        },
        "80m",
        {},
        "No pass has ended on sick for an hour.",
    ),
    "BcdRebootRequired": (
        {"bcd_reboot_required{}": "1x1500"},
        {"bcd_reboot_required{}": "1x1500", "bcd_next_boot_broken{}": "1x999 0x500"},
        "25h",
        {},
        "sick has waited a day for a reboot.",
    ),
    "BcdNextBootBroken": (
        {"bcd_next_boot_broken{}": "1x40"},
        {"bcd_next_boot_broken{}": "0x19 1x20"},
        "40m",
        {},
        "sick would not work after a reboot.",
    ),
    "BcdCondition": (
        {'bcd_condition{type="MPSDown"}': "1x20"},
        {'bcd_condition{type="MPSDown"}': "1x10 stale"},
        "20m",
        {"type": "MPSDown"},
        "sick reports MPSDown.",
    ),
    "BcdGpuMissing": (
        {"bcd_gpus_seen{}": "8x9 7x40", "bcd_gpus_expected{}": "8x9 7x40"},
        {"bcd_gpus_seen{}": "0x9 8x40", "bcd_gpus_expected{}": "8x50"},
        "50m",
        {},
        "Only 7 GPUs respond on sick.",
    ),
    "BcdGpuUnhealthy": (
        {'bcd_gpu_finding{pci="0000:17:00.0",code="xid-79",verdict="reboot"}': "1x5"},
        {'bcd_gpu_finding{pci="0000:17:00.0",code="xid-13",verdict="ignore"}': "1x5"},
        "5m",
        {"pci": "0000:17:00.0", "code": "xid-79", "verdict": "reboot"},
        "0000:17:00.0 on sick has xid-79: reboot.",
    ),
    "BcdSickHostInService": (
        {"bcd_health_cordon_capped{}": "1x5"},
        {"bcd_health_cordon_capped{}": "0x5"},
        "5m",
        {},
        "sick is sick and takes new work, because its pool has reached max_cordons.",
    ),
    "BcdRolloutFailed": (
        {'bcd_rollout_phase{phase="rolled_back"}': "0x3 1x2"},
        {'bcd_rollout_phase{phase="failed"}': "1x3 0x2", 'bcd_rollout_phase{phase="planned"}': "1x5"},
        "5m",
        {"phase": "rolled_back"},
        "A rollout failed on sick and stops its pool.",
    ),
    "BcdRolloutInterrupted": (
        {"bcd_rollout_interrupted{}": "1x40"},
        {"bcd_rollout_interrupted{}": "0x29 1x10"},
        "40m",
        {},
        "A rollout was interrupted on sick.",
    ),
    "BcdRolloutStalled": (
        {'bcd_rollout_phase{phase="applying"}': "1x130"},
        {
            'bcd_rollout_phase{phase="draining"}': "0x59 1x70",
            'bcd_rollout_phase{phase="waiting"}': "1x130",
            'bcd_rollout_phase{phase="planned"}': "1x130",
        },
        "130m",
        {"phase": "applying"},
        "A rollout has been applying on sick for two hours.",
    ),
    "BcdRolloutUnfinished": (
        {'bcd_rollout_phase{phase="planned"}': "1x1500"},
        {
            'bcd_rollout_phase{phase="planned"}': "0x999 1x500",
            'bcd_rollout_phase{phase="planned",job="busy"}': "1x1500",
            'bcd_rollout_phase{phase="waiting",job="busy"}': "1x1500",
        },
        "25h",
        {"phase": "planned"},
        "sick has held a change back for a rollout for a day.",
    ),
    "BcdPatchOverdue": (
        {"bcd_patch_due_timestamp_seconds{}": "600x20"},
        {"bcd_patch_due_timestamp_seconds{}": "600x14 3888900x5"},
        "20m",
        {},
        "The patch of sick is overdue.",
    ),
    "BcdLongDrain": (  # the clock starts at 0, and -604800 is seven days earlier
        {'bcd_kept_drain_timestamp_seconds{playbook="reboot"}': "-604800x130"},
        {
            'bcd_kept_drain_timestamp_seconds{playbook="reboot"}': "-601200x130",
            'bcd_kept_drain_timestamp_seconds{playbook="rollout"}': "-604800x60 stale",
        },
        "130m",
        {"playbook": "reboot"},
        "sick has been drained for 7 days.",
    ),
    "BcdRepeatedDrift": (
        {"bcd_agent_repairs_total{}": "0+1x10"},
        {"bcd_agent_repairs_total{}": "0 30x9"},
        "10m",
        {},
        "Something keeps undoing the configuration of sick.",
    ),
    "BcdMetricsIncomplete": (
        {'bcd_unreadable{source="holds"}': "1x70"},
        {'bcd_unreadable{source="holds"}': "0x70"},
        "70m",
        {"source": "holds"},
        "The holds metrics of sick cannot be read.",
    ),
}


@pytest.fixture(scope="module")
def host():
    programs = install.debian_files("prometheus", "trixie", "prometheus-node-exporter", "promtool") / "usr/bin"
    binds = {f"/usr/bin/{name}": programs / name for name in ("prometheus-node-exporter", "promtool")}
    with Container(binds={**binds, "/opt/bcd.rules.yml": RULES}) as container:
        yield container


@pytest.fixture(scope="module")
def bcd(host):
    """The account without sudo, on a host whose textfile directory belongs to node_exporter's account."""
    host.run(f"useradd --system prometheus; install -d -o prometheus /var/lib/prometheus {DIRECTORY}")
    exporter = "prometheus-node-exporter --collector.disable-defaults --collector.textfile"
    host.run(f"systemd-run --uid=prometheus {exporter} --web.listen-address=127.0.0.1:9100")
    host.run("mkdir /etc/systemd/system/bcd-agent.timer.d")
    never = "[Timer]\nOnBootSec=\nOnBootSec=1y\n"  # the test starts each of the agent's passes
    host.write("/etc/systemd/system/bcd-agent.timer.d/never.conf", never)
    run = Login(host).play(
        "enroll", bcd_config_metrics_directory=DIRECTORY, bcd_config_authorized_keys=["ssh-ed25519 AAAA unused"]
    )
    assert run.rc == 0, run.messages
    return Login(host, "bcd")


def scrape(host):
    """Return the series that node_exporter serves, after promtool has accepted the file."""
    host.run(f"promtool check metrics <{FILE}")
    page = wait_until(
        lambda: host.run("busybox wget -qO- http://127.0.0.1:9100/metrics", check=False).stdout, "node_exporter"
    )
    series = {name: float(value) for name, value in re.findall(r"^([^#\s]+) (\S+)$", page, re.MULTILINE)}
    assert series["node_textfile_scrape_error"] == 0
    return series


def test_the_helper_exports_passes_but_not_check_mode(host, bcd):
    assert bcd.converge({"sysctl": {KEY: 7}}, "--check").rc == 0
    assert not host.exists(FILE)
    assert bcd.converge({"sysctl": {KEY: 7}}).state == "CONVERGED"
    series = scrape(host)
    assert series['bcd_passes_total{result="converged",section="host"}'] == 1
    assert series['bcd_unit_state{state="converged",unit="sysctl"}'] == 1
    assert series["bcd_reboot_required"] == 0
    assert series["bcd_holds"] == 0
    assert series["bcd_gpus_seen"] == 0


def test_the_agent_and_the_command_export_their_passes(host, bcd):
    host.run(f"sysctl -w {KEY}=60; systemctl start bcd-agent.service")
    wait_until(lambda: scrape(host)["bcd_agent_repairs_total"] == 1, "the agent's repair")
    host.run("bcd converge; bcd status")
    assert scrape(host)['bcd_passes_total{result="converged",section="host"}'] == 3


def test_a_failed_rollout_shows_without_a_pass_and_through_the_helper(host, bcd):
    def record(*states):
        arguments = [{"state": state, "options": {"reason": "Xid 79"}} for state in states]
        tasks = [{"bettercompute.bcd._maintenance": {"request": "record_rollout", "arguments": it}} for it in arguments]
        assert Login(host).play([{"hosts": "all", "gather_facts": False, "tasks": tasks}]).rc == 0

    record("applying", "failed")
    assert scrape(host)['bcd_rollout_phase{phase="failed"}'] == 1
    for command in ("status", "doctor"):
        done = host.run(f"runuser -u bcd -- bcd {command}", check=False)
        assert done.returncode == 1
        assert "Xid 79" in " ".join(done.stdout.split())
    record("absent")
    assert scrape(host)['bcd_rollout_phase{phase="failed"}'] == 0


def test_the_helper_reports_and_exports_the_patch_state(host, bcd):
    files = dict([patches.finished("2020-01"), patches.watch(), patches.drain()])
    for path, text in files.items():
        host.write(path, text)
    host.write("/opt/spec.json", json.dumps({"host": {"sysctl": {KEY: 7}}}))
    printed = host.run("runuser -u bcd -- sh -c 'bcd converge --spec /opt/spec.json; bcd status'", check=False).stdout
    series = scrape(host)
    host.run(f"rm {' '.join(files)}")
    assert "overdue since: 2020-03-09" in printed
    assert series["bcd_patch_due_timestamp_seconds"] == patches.at("2020-03-09")
    assert series['bcd_kept_drain_timestamp_seconds{playbook="reboot"}'] == patches.at("2026-11-28")


def test_a_failure_to_write_is_a_warning_and_turning_metrics_off_removes_them(host, bcd):
    host.run(f"mv {DIRECTORY} {DIRECTORY}.away")
    variables = {"bcd_converge_units": {"sysctl": {KEY: 7}}}
    done = run_playbook("bettercompute.bcd.converge", host, user="bcd", variables=variables)
    assert "changed=0" in done.stdout
    assert ": Metrics were not written" in done.stderr
    host.run(f"mv {DIRECTORY}.away {DIRECTORY}")
    task = {"bettercompute.bcd.host_config": {"metrics_directory": ""}}
    assert Login(host).play([{"hosts": "all", "gather_facts": False, "tasks": [task, task]}]).changed == 1
    host.run("bcd converge")
    assert not host.exists(FILE)


def test_each_alert_fires_for_a_sick_host_only(host):
    rules = {rule["alert"]: rule for rule in yaml.safe_load(RULES.read_text())["groups"][0]["rules"]}
    assert set(rules) == set(ALERTS)
    tests = []
    for name, (sick, well, when, labels, summary) in ALERTS.items():
        inputs = [
            {"series": series.replace("{", f'{{instance="{instance}",'), "values": values}
            for instance, given in (("sick", sick), ("well", well))
            for series, values in given.items()
        ]
        alert = {
            "exp_labels": {"instance": "sick", **labels, **rules[name]["labels"]},
            "exp_annotations": {**rules[name]["annotations"], "summary": summary},
        }
        expected = {"alertname": name, "eval_time": when, "exp_alerts": [alert]}
        tests.append({"interval": "1m", "input_series": inputs, "alert_rule_test": [expected]})
    host.write("/opt/test.yml", json.dumps({"rule_files": ["bcd.rules.yml"], "tests": tests}))
    host.run("promtool check rules --lint-fatal /opt/bcd.rules.yml; promtool test rules /opt/test.yml")
