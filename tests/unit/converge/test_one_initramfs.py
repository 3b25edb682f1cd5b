# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""kernel-modules and nvidia-driver share one rebuild of the initramfs, and neither is finished before it."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import FOLLOW_UPS, StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import section
from tests.gpu.fake import RELEASE
from tests.unit.converge.test_whole_host import lines, states
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.whole_host import WholeHost, load, rebuild

MODULES = {"kernel-modules": {"load": ["tun"], "blacklist": ["floppy"]}}
DRIVER = {"nvidia-driver": {"branch": "550"}}
BOTH = {**MODULES, **DRIVER}
REBUILD = "Rebuild the initramfs with update-initramfs"


def server(fresh: bool = True) -> WholeHost:
    return WholeHost(fresh, switched=False, gpus=1)


def run_pass(host: Host, units: dict[str, Any], **options: Any) -> dict[str, Any]:
    finished = section.converge_section(SectionOptions(units=units, writer="fleet", **options), host, StateFiles(host))
    return section.report(finished, "never")


def builds(host: WholeHost) -> int:
    return sum("update-initramfs" in call or "dracut --" in call for call in host.calls)


def blacklisted_in_image(host: WholeHost) -> set[str]:
    image = host.text(f"/boot/initrd.img-{RELEASE}") or ""
    return {name for name in ("floppy", "nouveau") if f"blacklist {name}" in image}


def pending_rebuilds(host: WholeHost) -> set[str]:
    return {unit for unit in BOTH if "initramfs" in StateFiles(host).history(unit).follow_ups}


@pytest.mark.parametrize("tool", ["update-initramfs", "dracut"])
def test_both_files_get_into_the_image_with_one_rebuild(tool):
    host = server()
    del host.programs["update-initramfs"]
    host.programs.update({tool: rebuild, "lsinitrd": lambda *_: Answer(1, "")})

    result = run_pass(host, BOTH)

    assert builds(host) == 1
    assert blacklisted_in_image(host) == {"floppy", "nouveau"}
    assert states(result) == dict.fromkeys(BOTH, "converged")
    assert not pending_rebuilds(host)
    assert run_pass(host, BOTH)["changed"] is False


@pytest.mark.parametrize("fresh", [True, False], ids=["index there", "index to refresh"])
def test_check_mode_predicts_the_rebuild_in_the_unit_that_runs_it(fresh):
    host = server(fresh)

    planned = run_pass(PredictedHost(host), BOTH)
    assert host.calls == []
    real = run_pass(host, BOTH)

    assert lines(planned)["kernel-modules"] == lines(real)["kernel-modules"]
    assert lines(planned)["kernel-modules"].count(REBUILD) == 1
    assert REBUILD not in lines(planned)["nvidia-driver"] + lines(real)["nvidia-driver"]


def test_a_removal_shares_the_rebuild():
    host = server()
    run_pass(host, MODULES)
    host.calls.clear()

    result = run_pass(host, DRIVER)

    assert builds(host) == 1
    assert blacklisted_in_image(host) == {"nouveau"}
    assert result["removed"] == ["kernel-modules"]


@pytest.mark.parametrize(
    "driver", [{"branch": "999"}, {"colour": "green"}], ids=["it has no packages", "it is refused"]
)
def test_a_driver_that_does_not_converge_keeps_no_rebuild_back(driver):
    host = server()

    result = run_pass(host, {**MODULES, "nvidia-driver": driver})

    assert result["unconverged"] == ["nvidia-driver"]
    assert builds(host) == 1
    assert "floppy" in blacklisted_in_image(host)
    assert "kernel-modules" not in pending_rebuilds(host)


def test_a_failed_step_of_the_driver_is_not_repeated_for_the_rebuild():
    host = server()
    host.programs["modprobe"] = lambda host, argv: Answer(1, "", "No device") if "nvidia" in argv else load(host, argv)

    assert run_pass(host, BOTH)["unconverged"] == ["nvidia-driver"]
    assert sum("modprobe" in call and call.endswith(" nvidia") for call in host.calls) == 1
    assert builds(host) == 1
    assert blacklisted_in_image(host) == {"floppy", "nouveau"}
    assert not pending_rebuilds(host)


def test_a_converged_driver_keeps_no_rebuild_back():
    host = server()
    run_pass(host, DRIVER)
    host.calls.clear()

    assert run_pass(host, BOTH)["unconverged"] == []
    assert builds(host) == 1
    assert blacklisted_in_image(host) == {"floppy", "nouveau"}


@pytest.mark.parametrize(("unit", "module"), [("kernel-modules", "floppy"), ("nvidia-driver", "nouveau")])
def test_a_unit_that_is_selected_alone_rebuilds(unit, module):
    host = server()

    assert states(run_pass(host, BOTH, only=[unit]))[unit] == "converged"
    assert builds(host) == 1
    assert blacklisted_in_image(host) == {module}


def test_a_failed_rebuild_fails_both_units_and_stays_pending():
    host = server()
    host.programs["update-initramfs"] = lambda *_: Answer(1, "", "No space left on device")

    for unit in run_pass(host, BOTH)["units"]:
        assert "No space left on device" in unit["msg"]
    assert pending_rebuilds(host) == set(BOTH)

    host.programs["update-initramfs"] = rebuild
    host.calls.clear()
    assert run_pass(host, BOTH)["unconverged"] == []
    assert builds(host) == 1


@pytest.mark.parametrize("units", [BOTH, {}], ids=["kept", "removed"])
def test_the_pending_rebuilds_of_an_earlier_release_become_one(units):
    host = server()
    run_pass(host, BOTH)
    host.put(FOLLOW_UPS.path, json.dumps({"version": 1, "units": {unit: ["initramfs"] for unit in BOTH}}))
    host.calls.clear()

    assert run_pass(host, units)["unconverged"] == []
    assert builds(host) == 1
    assert not pending_rebuilds(host)


def test_a_file_that_could_not_be_written_is_not_covered_by_the_other_units_rebuild():
    host = server()
    write = host.write

    def refusing(path: str, text: str, mode: int) -> None:
        if path.endswith("bcd-nouveau.conf"):
            raise OSError(28, "No space left on device", path)
        write(path, text, mode)

    host.write = refusing

    assert run_pass(host, BOTH)["unconverged"] == ["nvidia-driver"]
    assert pending_rebuilds(host) == {"nvidia-driver"}


def with_floppy_in_use() -> WholeHost:
    host = server()
    host.put("/sys/module/floppy/refcnt", "1\n")
    return host


def with_modules_applied() -> WholeHost:
    host = server()
    run_pass(host, MODULES)
    host.calls.clear()
    return host


@pytest.mark.slow
@pytest.mark.parametrize(
    ("machine", "units", "expected"),
    [(with_floppy_in_use, BOTH, {"floppy", "nouveau"}), (with_modules_applied, DRIVER, {"nouveau"})],
    ids=["a reboot is required", "a removal"],
)
def test_a_kill_loses_no_rebuild_and_asks_for_no_reboot_before_it(machine, units, expected):
    whole = machine()
    end = run_pass(whole, units)
    assert end["reboot_required"] is ("floppy" in expected)

    for at in range(1, len(whole.calls) + 1):
        host = machine()
        host.kill_at = at
        with pytest.raises(Killed):
            run_pass(host, units)
        if StateFiles(host).reboot_reasons():
            assert blacklisted_in_image(host) == expected, host.calls[-1]
        host.kill_at = 0
        host.calls.clear()

        assert states(run_pass(host, units)).items() <= states(end).items()
        assert builds(host) <= 1
        assert blacklisted_in_image(host) == expected
        assert not pending_rebuilds(host)
