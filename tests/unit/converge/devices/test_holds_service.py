# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The holds' boot service: its installation and its work. tests/real/docker runs it under systemd."""

from __future__ import annotations

import json
import subprocess
import sys
from contextlib import nullcontext

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices import holds_boot
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.devices.all_holds import converge_holds, report
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions, SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import boot_program
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.file_steps import HEADER
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.lock import LockHeld
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.section import converge_section
from tests.unit.entry.helper.helped import stand_in
from tests.unit.fakes.fake_host import Killed
from tests.unit.fakes.hold_host import (
    KUBERNETES,
    VENDOR,
    add_groups,
    assign,
    env,
    events,
    generate,
    hold_host,
    part,
    record,
    spec,
    uuids,
)
from tests.unit.fakes.hold_host import converge_holds as converge_holds_unit
from tests.unit.fakes.slice_host import reboot_slices, slice_folder

SERVICE = "bcd-holds.service"
UNIT_FILE = f"/etc/systemd/system/{SERVICE}"
PROGRAM = "/var/lib/bcd-hostconfig/restore-holds.py"
ENV = "/run/bcd/allocations/a.env"
SPEC = "/etc/cdi/bcd-a.json"
GPU, OTHER = uuids(hold_host())
HOLD = assign("a", GPU, limits={"memory_bytes": 1 << 30}, env=["TOKEN=dummy-secret"])
NEW_DRIVER = "580.126.09"


@pytest.fixture
def host():
    host = hold_host()
    generate(host)
    return host


def run(host, *assignments, **options):
    given = HoldsOptions(assignments=list(assignments), writer="inventory", **options)
    return report(converge_holds(given, host, StateFiles(host)))


def power_off(host):
    reboot_slices(host)
    for path in [path for path in host.files if path.startswith(("/run/bcd", "/var/run/cdi/"))]:
        del host.files[path]


def assert_has_limit_and_env(host):
    assert host.text(f"{slice_folder('a')}/memory.max") == f"{1 << 30}\n"
    assert f"NVIDIA_VISIBLE_DEVICES={GPU}\nTOKEN=dummy-secret\n" in env(host, "a")


def test_the_first_hold_installs_the_service_as_predicted_and_the_last_release_removes_it(host):
    predicted = run(PredictedHost(host), HOLD)
    assert [step["action"] for step in run(host, HOLD)["steps"]] == [step["action"] for step in predicted["steps"]]
    assert not run(host, HOLD)["changed"]
    readable = [path for path, file in host.files.items() if "dummy-secret" in file.text and file.mode & 0o004]
    assert readable == []
    run(host, assign("b", OTHER))
    assert host.services.enabled(SERVICE)
    run(host)
    assert [path for path in (*host.files, *host.links) if "-holds" in path] == []


def test_a_hold_of_an_earlier_release_gets_the_service(host):
    converge_holds_unit(host, HOLD)
    assert run(host, HOLD)["kept"] == ["a"]
    power_off(host)
    host.services.boot()
    assert_has_limit_and_env(host)


@pytest.mark.parametrize(("release", "is_replaced"), [("99.0.0", True), ("0.0.1", False)])
def test_only_a_newer_release_replaces_the_program(host, monkeypatch, release, is_replaced):
    run(host, HOLD)
    host.put(PROGRAM, "other code")
    monkeypatch.setattr(boot_program, "VERSION", release)
    assert run(host, HOLD)["changed"] is is_replaced
    assert (host.text(PROGRAM) != "other code") is is_replaced


def test_a_failure_at_boot_is_reported_and_a_damaged_program_is_replaced(host):
    run(host, HOLD)
    program = host.text(PROGRAM)
    host.put(PROGRAM, "")
    host.put("/run/bcd-holds.failed", "")
    assert [condition["type"] for condition in run(host, HOLD)["conditions"]] == ["HoldsNotRestored"]
    assert host.text(PROGRAM) == program
    assert not run(host, HOLD)["changed"]


@pytest.mark.slow
def test_the_program_has_every_module_that_it_imports(host):
    run(host, HOLD)
    loader, call, _end = host.text(PROGRAM).rpartition("sys.exit(main())")
    assert call
    subprocess.run([sys.executable, "-IS", "-"], input=f"{loader}list(map(__import__, SOURCES))", text=True, check=True)


@pytest.mark.parametrize("vendor", [VENDOR, "/var/run/cdi/nvidia.json"])
def test_a_boot_gives_the_spec_the_new_driver_and_device_numbers(host, vendor):
    host.files[vendor] = host.files.pop(VENDOR)
    run(host, HOLD, max_cdi_version="0.5.0")
    journal, old_driver = events(host), host.machine.library
    power_off(host)
    site_spec = host.text(vendor)
    host.machine.loaded = host.machine.library = NEW_DRIVER
    host.machine.cards[0].minor = 5
    assert holds_boot.restore_at_boot(host) == 0
    assert_has_limit_and_env(host)
    assert f"libcuda.so.{NEW_DRIVER}" in host.text(SPEC)
    assert old_driver not in host.text(SPEC)
    assert "/dev/nvidia5" in host.text(SPEC)
    assert "annotations" not in spec(host, "a")
    assert host.text(vendor) == site_spec
    assert events(host) == journal


def test_a_mig_device_gets_its_new_uuid(host):
    [device] = part(host, 0, "3g.40gb")
    generate(host)
    run(host, assign("a", device))
    before, uuid = host.text(SPEC), env(host, "a").strip().rpartition("=")[2]
    for path in (SPEC, VENDOR):
        host.put(path, host.text(path).replace(uuid, "MIG-11111111-1111-5111-8111-111111111111"))
    power_off(host)
    assert holds_boot.restore_at_boot(host) == 0
    assert host.text(SPEC) == before
    assert uuid in env(host, "a")


def test_a_slot_needs_mps_which_starts_first(host, capsys):
    host.put("/etc/systemd/system/bcd-mps.service", HEADER)
    host.put("/run/nvidia-mps/control", "")
    run(host, assign("a", f"{GPU}/s0"))
    assert [line[:6] for line in host.text(UNIT_FILE).splitlines() if "bcd-mps.service" in line] == ["After="]
    power_off(host)
    assert holds_boot.restore_at_boot(host) == 0
    assert "CUDA_MPS_PIPE_DIRECTORY=/run/nvidia-mps" in env(host, "a")
    del host.files["/run/nvidia-mps/control"]
    assert holds_boot.restore_at_boot(host) == 1
    assert "Start bcd-mps.service" in capsys.readouterr().err


@pytest.mark.parametrize(("binding", "status"), [("BINDING_HOLD", 1), (KUBERNETES, 0)])
def test_a_lost_gpu_does_not_affect_the_other_holds(host, binding, status):
    run(host, assign("lost", OTHER, binding=binding), HOLD)
    power_off(host)
    del host.machine.cards[1]
    assert holds_boot.restore_at_boot(host) == status
    assert_has_limit_and_env(host)
    assert record(host, "lost")["state"] == "bound"


def test_limits_and_env_are_restored_before_the_driver_can_hang(host):
    def hang(*_call):
        raise Killed

    run(host, HOLD)
    power_off(host)
    host.programs["nvidia-smi"] = hang
    with pytest.raises(Killed):
        holds_boot.restore_at_boot(host)
    assert_has_limit_and_env(host)


@pytest.mark.parametrize("is_locked", [False, True])
def test_limits_and_env_are_restored_even_if_another_pass_keeps_the_lock(host, monkeypatch, is_locked):
    def lock(*_arguments):
        if is_locked:
            raise LockHeld("Another pass has the lock.")
        return nullcontext()

    run(host, HOLD)
    power_off(host)
    monkeypatch.setattr(holds_boot.machine, "open_machine", lambda: host)
    monkeypatch.setattr(holds_boot, "host_lock", lock)
    assert holds_boot.main() == int(is_locked)
    assert_has_limit_and_env(host)


def test_a_boot_neither_undoes_a_release_nor_finishes_a_bind(host):
    run(host, HOLD, assign("b", OTHER))
    del host.files[SPEC]
    host.put("/var/lib/bcd-hostconfig/holds/b.json", json.dumps({**record(host, "b"), "state": "binding"}))
    power_off(host)
    holds_boot.restore_at_boot(host)
    assert host.text(SPEC) is None
    assert record(host, "b")["state"] == "binding"


def test_a_pass_without_assignments_gives_the_holds_the_new_driver(host):
    run(host, HOLD)
    host.machine.loaded = host.machine.library = NEW_DRIVER
    converge_section(SectionOptions(units={"container-toolkit": {}}), host, StateFiles(host))
    assert f"libcuda.so.{NEW_DRIVER}" in host.text(SPEC)


@pytest.mark.parametrize(
    ("path", "file", "expected"),
    [
        ("/opt/site", File("", 0o755), "/opt/site/python3"),
        ("/opt/site", File("", 0o775), "/usr/bin/python3"),
        ("/opt", File("", 0o755, uid=1000), "/usr/bin/python3"),
        ("/opt/site/python3", File("", 0o755, uid=1000), "/usr/bin/python3"),
        ("/opt/site/python3", File("", 0o757), "/usr/bin/python3"),
    ],
)
def test_root_boots_no_interpreter_that_a_user_can_replace(host, monkeypatch, path, file, expected):
    monkeypatch.setattr(sys, "executable", "/opt/site/python3")
    host.files.update(dict.fromkeys(("/opt", "/opt/site", "/opt/site/python3"), File("", 0o755)))
    host.files[path] = file
    run(host, HOLD)
    assert f"ExecStart={expected} " in host.text(UNIT_FILE)


def test_a_truncated_program_is_rewritten(host):
    run(host, HOLD)
    whole = host.files[PROGRAM]
    host.files[PROGRAM] = whole._replace(text=whole.text[:1000])
    assert run(host, HOLD)["changed"]
    assert host.files[PROGRAM] == whole


# -- who may read the env file


@pytest.mark.parametrize("options", [{}, {"node_spec": "given"}])
def test_only_root_and_dockers_group_can_read_an_env_also_after_a_boot(host, options):
    group_of = add_groups(host, docker=990)
    holds = (HOLD, assign("b", OTHER))
    predicted = run(PredictedHost(host), *holds, **options)
    done = run(host, *holds, **options)
    assert {step["action"] for step in done["steps"]} == {step["action"] for step in predicted["steps"]}
    for _boot in range(2):
        assert (host.files[ENV].mode, group_of(ENV)) == (0o640, 990)
        assert host.files["/run/bcd/allocations/b.env"].mode == 0o644
        assert not run(host, *holds, **options)["changed"]
        power_off(host)
        host.services.boot()


def test_one_program_reads_the_groups_of_all_env_files_and_finds_a_wrong_one(host):
    group_of = add_groups(host, docker=990)
    holds = (HOLD, assign("b", OTHER, env=["TOKEN=b"]))
    run(host, *holds)
    host.asked.clear()
    assert not run(host, *holds)["changed"]
    assert len({argv for argv in host.asked if argv[0] == "stat"}) == 1

    host.files[ENV] = host.files[ENV]._replace()  # a new file, which belongs to root's group
    assert run(PredictedHost(host), *holds)["changed"]
    assert run(host, *holds)["changed"]
    assert group_of(ENV) == 990


def test_root_names_another_group_which_must_exist(host):
    group_of = add_groups(host, docker=990)
    run(host, HOLD)
    host.put("/etc/bcd/config.toml", '[containers]\nenv_file_group = "jobs"\n')
    assert "Group jobs does not exist" in run(host, HOLD)["msg"]

    group_of = add_groups(host, docker=990, jobs=1200)
    assert "msg" not in run(host, HOLD)
    assert group_of(ENV) == 1200


@pytest.mark.needs_ansible
@pytest.mark.parametrize(
    ("module", "options"),
    [("host_section", {"units": {}}), ("sysctl", {}), ("cdi_holds", {"assignments": [assign("b", OTHER)]})],
)
def test_any_pass_protects_the_env_of_an_earlier_release(host, monkeypatch, module, options):
    from tests.unit.fakes.tasks import run_task

    group_of = add_groups(stand_in(monkeypatch, host), docker=990)
    run(host, HOLD)
    program = host.files[PROGRAM]
    host.files[PROGRAM] = program._replace(text="# writes every env file with mode 0644\n")
    host.files[ENV] = host.files[ENV]._replace(mode=0o644)

    run_task(module, check=True, **options)
    assert host.files[ENV].mode == 0o644
    assert "dummy-secret" not in str(run_task(module, **options))
    assert (host.files[ENV].mode, group_of(ENV)) == (0o640, 990)
    assert host.files[PROGRAM] == program
