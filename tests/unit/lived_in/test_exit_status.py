# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""With no option set, a task succeeds only if its settings are in effect, or if only a reboot is missing."""

from __future__ import annotations

import pytest

from tests.unit.guide.hosts import NewServer
from tests.unit.lived_in.administrator import Administrator
from tests.unit.lived_in.playbooks import Site
from tests.unit.lived_in.sections import SEVENTHS, on
from tests.unit.lived_in.test_next_boot import ARGUMENT, lose_initramfs
from tests.unit.lived_in.test_reboot_now import DRIVER, NO_HELP, boot_with_nouveau, load_nouveau

MISTYPED = {"sysctl": {"vm.swapiness": 1}}
POWER_LIMIT = {"gpu-settings": {"powerLimitWatts": 300}}


@pytest.fixture
def server():
    return NewServer()


@pytest.fixture
def owner(server, monkeypatch):
    return Administrator(server, monkeypatch)


@pytest.fixture
def tasks(server, owner, tmp_path):
    return Site(server, owner, tmp_path)


def assert_waits_and_passes(result):
    assert result["state"] == "progressing"
    assert "msg" not in result, result["msg"]


def test_a_mistyped_sysctl_fails_the_section_and_the_module(owner, tasks):
    assert "this kernel has no vm.swapiness" in owner.converge(MISTYPED)["msg"]
    result = tasks.run_module("sysctl", False, {"values": MISTYPED["sysctl"]})
    assert "this kernel has no vm.swapiness" in result["msg"]
    assert result["state"] == "progressing"


def test_the_reboot_of_another_unit_does_not_excuse_it(owner):
    message = owner.converge({**MISTYPED, **ARGUMENT})["msg"]
    assert "vm.swapiness" in message
    assert "nosmt" not in message


@pytest.mark.parametrize(
    "options",
    [
        {"check": True},
        {"fail_on": "failed"},
        {"fail_on": "terminal"},
        {"fail_on": "never"},
        {"node_spec": "given"},
        {"complete": True, "generation": 1},
        {"only": ["kernel-arguments"]},
    ],
    ids=str,
)
def test_a_prediction_a_threshold_a_spec_and_a_selection_pass(owner, options):
    assert_waits_and_passes(owner.converge(MISTYPED, **options))


def test_a_plan_and_a_modules_check_mode_pass(owner, tasks):
    assert_waits_and_passes(tasks.run_module("host_plan", False, {"units": MISTYPED}))
    assert_waits_and_passes(tasks.run_module("sysctl", True, {"values": MISTYPED["sysctl"]}))


@on("docker")
def test_a_layout_on_a_busy_gpu_fails(admin, site):
    assert "mig-layout: " in admin.converge(SEVENTHS)["msg"]
    assert site.run_module("mig_layout", False, SEVENTHS["mig-layout"])["failed"]


def test_a_reboot_and_the_units_behind_it_pass(server, owner):
    load_nouveau(server)
    result = owner.converge({**DRIVER, **POWER_LIMIT})
    assert [unit["pending"][0]["reason"] for unit in result["units"]] == ["RebootRequired", "NotReady"]
    assert_waits_and_passes(result)


def test_a_task_passes_behind_the_reboot_of_an_earlier_task(server, tasks):
    assert tasks.run_module("gpu_settings", False, {"power_limit_watts": 300})["failed"]
    load_nouveau(server)
    assert_waits_and_passes(tasks.run_module("nvidia_driver", False, {"branch": "595"}))
    assert_waits_and_passes(tasks.run_module("gpu_settings", False, {"power_limit_watts": 300}))


def test_a_unit_behind_one_that_the_user_left_out_passes(owner):
    assert_waits_and_passes(owner.converge({**DRIVER, **POWER_LIMIT}, only=["gpu-settings"]))


def test_the_users_limit_passes(owner):
    owner.converge(DRIVER)
    result = owner.converge({"nvidia-driver": {"branch": "580"}}, max_disruption="none")
    assert result["units"][0]["pending"][0]["reason"] == "HeldBack"
    assert_waits_and_passes(result)


def test_a_reboot_that_did_not_help_fails(server, owner):
    load_nouveau(server)
    owner.converge(DRIVER)
    boot_with_nouveau(server)
    assert NO_HELP in owner.converge(DRIVER)["msg"]


def test_a_reboot_into_a_broken_boot_fails(server, owner):
    lose_initramfs(server)
    assert "kernel-arguments: " in owner.converge(ARGUMENT)["msg"]
