# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The adopt playbook and `state: gathered`, on simulated hosts."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
import yaml

from tests.sim import controller
from tests.sim.few_hosts import build, of_task, put_down, state_of, waiting
from tests.sim.host import SimulatedHost
from tests.sim.marks import in_namespace
from tests.sim.tree import PROFILES


def live_values(host: SimulatedHost) -> dict[str, str]:
    return {path: text for path, text in state_of(host).items() if path.startswith(("/proc/", "/sys/"))}


def tune_by_hand(host: SimulatedHost, swappiness: int) -> None:
    host.write("/etc/sysctl.d/50-site.conf", f"vm.swappiness = {swappiness}\nnet.ipv4.ip_forward = 1\nvm.gone = 1\n")
    host.write("/etc/modules-load.d/site.conf", "tun\n")
    host.reboot()
    host.set("/sys/kernel/mm/hugepages/hugepages-2048kB/nr_hugepages", "64")


def test_adopted_hosts_converge_without_a_live_change(tmp_path: Path) -> None:
    hosts = build(tmp_path, dict.fromkeys(("down", "one", "two")), {"two": PROFILES["rocky"]})
    one, two = hosts.host("one"), hosts.host("two")
    tune_by_hand(one, 10)
    tune_by_hand(two, 20)
    put_down(hosts.host("down"))
    before, live = [state_of(one), state_of(two)], [live_values(one), live_values(two)]

    played = hosts.play("adopt", as_json=True)
    assert {host: stats["failures"] for host, stats in played.events()["stats"].items()} == {
        "down-01": 1,
        "one-01": 0,
        "two-01": 0,
    }, played.out
    assert "The host is unreachable" in of_task(played, "not adopted", "down-01")[0]["msg"]
    assert "Left out vm.gone" in str(of_task(played, "left out", "one-01")[0]["msg"])
    assert [state_of(one), state_of(two)] == before
    file = tmp_path / "bcd-adopted.yml"
    written = file.read_text(encoding="utf-8")
    shared = {"kernel-modules": {"load": ["tun"]}, "sysctl": {"net.ipv4.ip_forward": 1}, "hugepages": {"pages2m": 64}}
    assert yaml.safe_load(written) == {
        "bcd_adopted_1": {
            "vars": {"bcd_converge_units": shared},
            "hosts": {
                "one-01": {"bcd_converge_overrides": {"sysctl": {"vm.swappiness": 10}}},
                "two-01": {"bcd_converge_overrides": {"sysctl": {"vm.swappiness": 20}}},
            },
        }
    }

    converged = hosts.play("converge", "-i", str(file), "--limit", "bcd_adopted_1")
    assert converged.rc == 0, converged.out
    assert [live_values(one), live_values(two)] == live
    assert waiting(one) == {}
    assert waiting(two) == {}
    assert "vm.swappiness = 20" in two.read("/etc/sysctl.d/90-bcd.conf")

    # Now bcd has configured the host. The host outside the limit keeps its entry.
    again = hosts.play("adopt", "--limit", "one-01", as_json=True)
    assert again.rc == 0, again.out
    assert again.events()["stats"]["one-01"]["changed"] == 0, again.out
    file.write_text(written + "# mine\n", encoding="utf-8")
    refused = hosts.play("adopt", "--limit", "one-01")
    assert refused.rc == 2, refused.out
    assert "It was edited" in refused.out, refused.out
    assert file.read_text(encoding="utf-8") == written + "# mine\n"


@pytest.mark.matrix
@pytest.mark.newest_core
@in_namespace
def test_the_ordinary_modules_gather_too(tmp_path: Path) -> None:
    """Ansible has to ship the files that are imported late."""
    hosts = build(tmp_path, {"gpu": None}, {"gpu": PROFILES["h100"]}, {"gpu": {"bcd_program_pass": False}})
    tune_by_hand(hosts.host("gpu"), 10)
    tasks = [
        {"name": "all", "bettercompute.bcd._adopt": {}, "register": "bcd_gathered"},
        {"name": "one", "bettercompute.bcd.sysctl": {"state": "gathered"}},
        {"name": "save", "bettercompute.bcd._adopt": {"path": "a.yml"}, "check_mode": True},
    ]
    (tmp_path / "play.yml").write_text(json.dumps([{"hosts": "all", "gather_facts": False, "tasks": tasks}]))
    played = controller.playbook(str(tmp_path), hosts.inventory, str(tmp_path / "play.yml"), as_json=True)
    assert played.rc == 0, played.out
    whole, one, save = (of_task(played, task["name"], "gpu-01")[0] for task in tasks)
    assert one["gathered"] == {"values": whole["units"]["sysctl"]}
    assert whole["units"]["gpu-settings"] == {"ecc": True}
    assert "nvidia-driver" in whole["units"], whole["notes"]
    assert save["changed"] is True
    assert not (tmp_path / "a.yml").exists()
