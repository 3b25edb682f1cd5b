# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""NVIDIA's CDI spec follows the host, and the old one stays until a new one is valid."""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer, File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.outcome import Outcome
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Effect, run
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi.spec import device_names
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.cdi_spec import parse_ctk_output
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT
from tests import captures
from tests.gpu.model import Fault, Machine
from tests.unit.fakes.cdi_rules import is_taken
from tests.unit.fakes.container_host import REFRESH_ENV, SPEC, STAMP, ContainerHost
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.promises import (
    a_kill_loses_nothing,
    check_is_truthful,
    converge_unit,
    lines,
    second_pass_is_quiet,
)

NO_DRIVER = "NVIDIA-SMI has failed because it couldn't communicate with the NVIDIA driver.\n"
OLD = "/etc/cdi/nvidia.yaml"
RUN = "/run/cdi/nvidia.yaml"
NAMES = ["GPU-00000000-0000-4000-8000-000000000000", "GPU-00000001-0000-4000-8000-000000000001"]


def two_gpus() -> ContainerHost:
    return ContainerHost(Machine.from_products(["H100-80GB", "H100-80GB"]))


def converged_host() -> ContainerHost:
    """Return a converged host."""
    host = two_gpus()
    assert converge_unit(UNIT, host, {}).state == "converged"
    return host


def names(host: ContainerHost) -> list[str]:
    """Return the names that are no index."""
    return [name for name in device_names(host.spec()) if not name[0].isdigit()]


def failure_message(outcome: Outcome) -> str:
    assert outcome.failure is not None
    return outcome.failure.message


def with_mig(host: ContainerHost, *profiles: str) -> None:
    """GPU 1 in MIG mode with these instances."""
    host.machine.smi(("nvidia-smi", "-i", "1", "-mig", "1"))
    if profiles:
        rc, text = host.machine.smi(("nvidia-smi", "mig", "-i", "1", "-cgi", ",".join(profiles), "-C"))
        assert rc == 0, text


def vendor(*devices: str, kind: str = "nvidia.com/gpu") -> dict[str, Any]:
    edits = {"deviceNodes": [{"path": "/dev/nvidia0"}]}
    return {
        "cdiVersion": "0.3.0",
        "kind": kind,
        "devices": [{"name": name, "containerEdits": edits} for name in devices],
        "containerEdits": {},
    }


def yaml(*devices: str) -> str:
    edits = "      containerEdits:\n        deviceNodes:\n            - path: /dev/nvidia0\n"
    named = "".join(f"    - name: {name}\n{edits}" for name in devices)
    return f"---\ncdiVersion: 0.3.0\nkind: nvidia.com/gpu\ndevices:\n{named}"


def answering(answer: Answer) -> Callable[[FakeHost, tuple[str, ...]], Answer]:
    """An nvidia-ctk whose cdi generate answers this."""

    def program(_host: FakeHost, argv: tuple[str, ...]) -> Answer:
        return answer if "generate" in argv else Answer(0, "NVIDIA Container Toolkit CLI version 1.17.8\n")

    return program


def test_the_specification_names_every_device_by_uuid() -> None:
    host = converged_host()
    assert names(host) == [*NAMES, "all"]
    assert is_taken(host.spec())
    assert json.loads(host.text(STAMP) or "")["version"] == 1
    second_pass_is_quiet(UNIT, host, {})


def test_check_mode_predicts_the_steps_and_shows_the_specification() -> None:
    check_is_truthful(UNIT, two_gpus, {})
    planned = converge_unit(UNIT, two_gpus(), {}, check=True)
    assert any(NAMES[0] in str(part["after"]) for part in planned.diff)


@pytest.mark.slow
def test_a_kill_anywhere_loses_nothing() -> None:
    def machine() -> ContainerHost:
        host = two_gpus()
        host.unpack(refresh=True)
        host.put(OLD, yaml("0"))
        host.put(RUN, yaml("0"))
        return host

    def shown(host: Any) -> object:
        return {path: file.text for path, file in host.files.items() if path.startswith(("/etc", "/run/cdi"))}

    assert a_kill_loses_nothing(UNIT, machine, {"cdiOnly": True}, shown) == 20


# -- what makes it anew


def new_driver(host: ContainerHost) -> None:
    host.machine.loaded = host.machine.library = host.machine.disk = "580.95.05"


def new_toolkit(host: ContainerHost) -> None:
    host.machine.toolkit = "1.18.1"


def new_node(host: ContainerHost) -> None:
    host.put("/dev/nvidia-caps-imex-channels/channel0", "")


def new_socket(host: ContainerHost) -> None:
    host.put("/run/nvidia-persistenced/socket", "")


def new_layout(host: ContainerHost) -> None:
    with_mig(host, "3g.40gb", "1g.10gb")


def missing_path(host: ContainerHost) -> None:
    spec = host.spec()
    spec["containerEdits"]["mounts"].append({"hostPath": "/usr/lib/old.so.1", "containerPath": "/usr/lib/old.so.1"})
    host.put(SPEC, json.dumps(spec))


def broken(host: ContainerHost) -> None:
    host.put(SPEC, "{")


def invalid_spec(host: ContainerHost) -> None:
    host.put(SPEC, (host.text(SPEC) or "").replace('"path"', '"pfad"'))


def twice(host: ContainerHost) -> None:
    host.put(SPEC, (host.text(SPEC) or "") * 2)


def closed(host: ContainerHost) -> None:
    host.files[SPEC] = File(host.text(SPEC) or "", 0o600)


def removed(host: ContainerHost) -> None:
    del host.files[SPEC]


def stamp_lost(host: ContainerHost) -> None:
    del host.files[STAMP]


@pytest.mark.parametrize(
    "change",
    [
        new_driver,
        new_layout,
        missing_path,
        broken,
        invalid_spec,
        twice,
        closed,
        removed,
        stamp_lost,
    ],
)
def test_the_spec_follows_host_changes(change: Callable[[ContainerHost], None]) -> None:
    host = converged_host()
    change(host)
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert done.changed is True
    assert host.files[SPEC].mode == 0o644
    assert is_taken(host.spec())
    assert "old.so" not in (host.text(SPEC) or "")
    if change is new_driver:
        assert "libcuda.so.580.95.05" in (host.text(SPEC) or "")
        assert "550.163.01" not in (host.text(SPEC) or "")
    second_pass_is_quiet(UNIT, host, {})


@pytest.mark.parametrize("change", [new_toolkit, new_node, new_socket])
def test_a_new_input_that_gives_the_same_spec_is_no_drift(change) -> None:
    host = converged_host()
    change(host)
    assert not converge_unit(UNIT, host, {}, check=True).changed
    assert regenerates(host)
    assert not regenerates(host)


def test_a_new_layout_is_described_by_its_mig_devices() -> None:
    host = converged_host()
    new_layout(host)
    converge_unit(UNIT, host, {})
    listed = host.machine.smi(("nvidia-smi", "-L"))[1]
    found = names(host)
    assert found[0] == NAMES[0]
    assert NAMES[1] not in found
    assert len([name for name in found if name.startswith("MIG-") and name in listed]) == 2


@pytest.mark.parametrize("profiles", [(), ("3g.40gb", "1g.10gb")])
def test_replaced_devices_with_the_same_nodes_regenerate_the_spec(profiles: tuple[str, ...]) -> None:
    """A GPU is replaced in the same slot, with the same MIG layout."""
    host = two_gpus()
    if profiles:
        with_mig(host, *profiles)
    converge_unit(UNIT, host, {})
    before, nodes = names(host), (host.names("/dev"), host.names("/dev/nvidia-caps"))
    host.machine.cards[1].uuid = "GPU-0000000f-0000-4000-8000-00000000000f"
    assert converge_unit(UNIT, host, {}).state == "converged"
    listed = host.machine.smi(("nvidia-smi", "-L"))[1]
    found = names(host)
    assert (host.names("/dev"), host.names("/dev/nvidia-caps")) == nodes
    assert found[0] == NAMES[0]
    assert len(found) == len(before) == 2 + max(1, len(profiles))
    assert not set(found[1:-1]) & set(before)
    assert [name for name in found[:-1] if name not in listed] == []
    second_pass_is_quiet(UNIT, host, {})


def test_another_mig_profile_with_the_same_nodes_regenerates_the_spec() -> None:
    host = converged_host()
    with_mig(host, "3g.40gb")
    converge_unit(UNIT, host, {})
    nodes = host.names("/dev/nvidia-caps")
    [gi] = host.machine.cards[1].instances
    gi.profile = next(row.id for row in host.machine.cards[1].kind.profiles if row.name == "4g.40gb")
    host.asked.clear()
    converge_unit(UNIT, host, {})
    assert host.names("/dev/nvidia-caps") == nodes
    assert [argv for argv in host.asked if argv[:3] == ("nvidia-ctk", "cdi", "generate")]


def test_a_mig_mode_change_regenerates_the_spec() -> None:
    """In MIG mode without instances it is listed as before, and nvidia-ctk has no device for it."""
    host = converged_host()
    assert names(host) == [*NAMES[:2], "all"]
    with_mig(host)
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert names(host) == [NAMES[0], "all"]
    second_pass_is_quiet(UNIT, host, {})
    host.machine.smi(("nvidia-smi", "-i", "1", "-mig", "0"))
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert names(host) == [*NAMES[:2], "all"]


def test_after_a_boot_without_change_nothing_is_done() -> None:
    host = converged_host()
    host.boot()
    second_pass_is_quiet(UNIT, host, {})


def test_a_spec_from_the_redirected_service_is_accepted() -> None:
    host = two_gpus()
    host.unpack(refresh=True)
    converge_unit(UNIT, host, {})
    host.put(SPEC, json.dumps(host.spec()))  # by nvidia-ctk itself, on one line
    second_pass_is_quiet(UNIT, host, {})


def test_without_a_driver_the_spec_waits_and_the_rest_is_applied() -> None:
    host = ContainerHost(Machine([]), {"docker": "28.5.2"})
    waits = converge_unit(UNIT, host, {})
    assert [wait.reason for wait in waits.pending] == ["NotReady"]
    assert "No NVIDIA driver is loaded" in waits.pending[0].message
    assert host.restarts == ["docker"]
    assert host.text(SPEC) is None


def test_check_mode_reports_unknown_after_a_layout_or_driver_change() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
    from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
    from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles

    for program in ("nvidia-smi -L", "nvidia-ctk cdi generate"):
        host = converged_host()
        new_node(host)
        seen = PredictedHost(host)
        seen.apply(run(("x",), "x", effects=(Effect("program", program, "the layout of GPU 1 is made"),)))
        planned = converge(Goal(UNIT, {}), seen, StateFiles(seen))
        assert [step.action for step in planned.steps] == [f"{SPEC}: known after the layout of GPU 1 is made"]


# -- the old one stays until a new one is whole


FAILURES = {
    "ctk_cdi_no_gpus": ("NotReady", "finds no device"),
    "ctk_cdi_driver_not_loaded": ("NotReady", "finds no loaded driver"),
    "ctk_cdi_lib_mismatch": ("RebootRequired", "reboot the node"),
}


@pytest.mark.parametrize("name", sorted(FAILURES))
def test_each_recorded_failure_has_a_message(name: str) -> None:
    host = converged_host()
    before = host.text(SPEC)
    new_node(host)
    host.programs["nvidia-ctk"] = answering(captures.session(name)[0].answer)
    waits = converge_unit(UNIT, host, {})
    reason, words = FAILURES[name]
    assert [(wait.reason, words in wait.message) for wait in waits.pending] == [(reason, True)]
    assert waits.failure is None
    assert host.text(SPEC) == before


def test_only_empty_mig_gpus_are_a_state_of_their_own() -> None:
    host = ContainerHost(Machine.from_products(["H100-80GB", "H100-80GB"]))
    for index in ("0", "1"):
        host.machine.smi(("nvidia-smi", "-i", index, "-mig", "1"))
    waits = converge_unit(UNIT, host, {})
    assert "no GPUs, or all are in MIG mode without instances" in waits.pending[0].message
    assert waits.state == "progressing"


def changed_spec(change: Callable[[dict[str, Any]], object]) -> Answer:
    spec = json.loads(captures.session("ctk_cdi_full_gpu_json_uuid")[0].text)
    change(spec)
    return Answer(0, json.dumps(spec))


WRONG = {
    "exit status": (Answer(1, "", 'time="x" level=error msg="failed in sandbox utils"\n'), "failed in sandbox utils"),
    "killed": (Answer(137, ""), "exited with 137: no output"),
    "lie": (Answer(0, ""), "printed no CDI spec"),
    "half": (Answer(0, '{"cdiVersion": "0.5.0", "kind": "nvidia.com/gpu", "dev'), "printed no CDI spec"),
    "another kind": (Answer(0, json.dumps(vendor("a", kind="x.com/gpu"))), "printed no CDI spec"),
    "no device": (Answer(0, json.dumps(vendor())), "(the spec has no devices)"),
    "no edit": (
        changed_spec(lambda spec: spec["devices"][0].update(containerEdits={})),
        "has empty containerEdits",
    ),
    "version": (changed_spec(lambda spec: spec["devices"][0].update(name="0")), "the content requires 0.5.0"),
    "missing path": (changed_spec(lambda spec: spec), "paths that do not exist"),
}


@pytest.mark.parametrize("kind", sorted(WRONG))
def test_an_invalid_spec_is_never_installed(kind: str) -> None:
    host = converged_host()
    spec_before = host.text(SPEC)
    stamp_before = host.text(STAMP)
    new_node(host)
    answer, words = WRONG[kind]
    good = host.programs["nvidia-ctk"]
    host.programs["nvidia-ctk"] = answering(answer)
    failed = converge_unit(UNIT, host, {})
    assert words in failure_message(failed)
    assert failed.state == "progressing"
    assert host.text(SPEC) == spec_before
    assert host.text(STAMP) == stamp_before
    host.programs["nvidia-ctk"] = good
    assert converge_unit(UNIT, host, {}).state == "converged"


def test_a_spec_that_lacks_a_listed_gpu_is_rejected() -> None:
    host = converged_host()
    before = json.loads(host.text(SPEC) or "")
    new_node(host)
    before["devices"] = [device for device in before["devices"] if device["name"] != NAMES[0]]
    host.programs["nvidia-ctk"] = answering(Answer(0, json.dumps(before)))
    assert f"nvidia-ctk omitted {NAMES[0]}" in failure_message(converge_unit(UNIT, host, {}))


def test_a_gpu_in_mig_mode_without_instances_is_left_out() -> None:
    host = converged_host()
    with_mig(host)
    new_node(host)
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert names(host) == [NAMES[0], "all"]


def test_a_spec_that_lacks_a_listed_mig_device_is_rejected() -> None:
    host = converged_host()
    before = host.text(SPEC)
    new_layout(host)
    host.programs["nvidia-ctk"] = answering(Answer(0, before or ""))
    assert "nvidia-ctk omitted MIG-" in failure_message(converge_unit(UNIT, host, {}))
    assert host.text(SPEC) == before


@pytest.mark.parametrize(
    ("fault", "state"),
    [
        (Fault("cdi generate", "hang"), "progressing"),
        (Fault("cdi generate", "say", 1, "something new"), "progressing"),
        (Fault("-L", "hang"), "progressing"),
        (Fault("-L", "say", 9, NO_DRIVER), "progressing"),
        (Fault("-L", "say", 255, "Failed to initialize NVML: Unknown Error\n"), "progressing"),
        (Fault("-L", "say", 0, "GPU what"), "progressing"),
    ],
)  # fmt: skip
def test_an_error_never_counts_as_converged(fault: Fault, state: str) -> None:
    host = converged_host()
    new_node(host)
    host.machine.faults = [fault]
    assert converge_unit(UNIT, host, {}).state == state
    host.machine.faults = []
    assert converge_unit(UNIT, host, {}).state == "converged"
    second_pass_is_quiet(UNIT, host, {})


def test_a_lost_gpu_is_named_and_the_old_specification_stays() -> None:
    host = ContainerHost(Machine.from_products(["H100-80GB"] * 8), {"docker": "28.5.2"})
    converge_unit(UNIT, host, {"runtimes": []})
    before = host.text(SPEC)
    host.machine.cards[7].dead = "handle"  # behind seven lines of listing
    lost = converge_unit(UNIT, host, {})
    pci = host.machine.cards[7].pci[4:]
    assert failure_message(lost).startswith(f"GPU {pci} does not respond, so {SPEC} cannot be regenerated for any GPU.")
    assert lost.state == "progressing"
    assert host.text(SPEC) == before
    assert host.restarts == ["docker"]
    host.machine.cards[7].dead = ""
    assert converge_unit(UNIT, host, {}).state == "converged"


# -- other specifications


def test_the_sites_spec_is_updated_in_place() -> None:
    host = two_gpus()
    host.put(OLD, yaml("0", *NAMES))
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert host.names("/etc/cdi") == ("nvidia.yaml",)
    assert f"Write {OLD} with 2 devices" in lines(done)


def test_nvidias_service_gets_the_sites_path_before_a_driver_is_loaded() -> None:
    host = ContainerHost(Machine([]))
    host.unpack(refresh=True)
    host.put(OLD, yaml("all"))
    converge_unit(UNIT, host, {})
    assert f"\nNVIDIA_CTK_CDI_OUTPUT_FILE_PATH={OLD}\n" in host.text(REFRESH_ENV)
    assert host.services.enabled("bcd-cdi-watch.path")


def test_two_specs_in_the_runtime_directory_are_not_converged() -> None:
    host = converged_host()
    host.put(RUN, host.text(SPEC))
    host.put("/run/cdi/site.json", host.text(SPEC))
    [wait] = converge_unit(UNIT, host, {}).pending
    assert f"cannot resolve it: {RUN}, /run/cdi/site.json." in wait.message


def test_the_earlier_output_of_the_refresh_service_is_removed() -> None:
    host = two_gpus()
    host.unpack(refresh=True)
    host.put(RUN, yaml(*NAMES))
    assert converge_unit(UNIT, host, {}).state == "converged"
    assert host.text(RUN) is None
    assert "NVIDIA_CTK_CDI_OUTPUT_FILE_PATH=/etc/cdi/nvidia.json" in (host.text(REFRESH_ENV) or "")
    second_pass_is_quiet(UNIT, host, {})


@pytest.mark.parametrize("check", [False, True])
@pytest.mark.parametrize("path", [OLD, RUN, SPEC])
def test_device_names_that_go_away_are_reported(path, check):
    host = two_gpus()
    host.unpack(refresh=True)
    host.put(path, json.dumps(vendor("0", "2", "all")) if path == SPEC else yaml('"0"', '"2"', "all", *NAMES))
    host.put(path, host.text(path).replace("0.3.0", "0.5.0"))
    note = converge_unit(UNIT, host, {}, check=check).warnings[0]
    assert f"{path} will no longer exist: nvidia.com/gpu=2. " in note


def test_the_name_of_a_whole_gpu_in_mig_mode_is_no_loss():
    host = two_gpus()
    host.unpack(refresh=True)
    host.put(RUN, yaml('"0"', '"1"', "all", *NAMES).replace("0.3.0", "0.5.0"))
    with_mig(host, "3g.40gb")
    outcome = converge_unit(UNIT, host, {})
    assert outcome.state == "converged"
    assert host.text(RUN) is None
    assert "no longer exist" not in str(outcome.warnings)


def test_a_gpu_that_goes_into_mig_mode_loses_its_name():
    host = two_gpus()
    converge_unit(UNIT, host, {})
    with_mig(host, "3g.40gb")
    [note] = converge_unit(UNIT, host, {}).warnings
    assert note.endswith("nvidia.com/gpu=1. For the current names, run nvidia-ctk cdi list.")


FLAG = "NVIDIA_CTK_CDI_GENERATE_FEATURE_FLAGS=no-additional-gids-for-device-nodes\n"


def regenerates(host):
    host.asked.clear()
    assert converge_unit(UNIT, host, {}).state == "converged"
    return any("generate" in argv for argv in host.asked)


@pytest.mark.parametrize(
    ("path", "added", "is_input"),
    [
        (REFRESH_ENV, FLAG, True),
        (REFRESH_ENV, "# a comment\n", False),
        ("/etc/nvidia-container-runtime/config.toml", "[features]\ndisable-cuda-compat-lib-hook = true\n", True),
        ("/etc/ld.so.cache", "\0libnvidia-encode.so.1\0", True),
        ("/etc/ld.so.cache", "\0libz.so.1\0", False),
    ],
)
def test_adding_or_removing_an_input_regenerates_the_spec(path, added, is_input):
    host = converged_host()
    before = host.text(path) or ""
    for text in (before + added, before):
        host.put(path, text)
        assert regenerates(host) == is_input
        assert not regenerates(host)


@pytest.mark.parametrize(
    ("old", "new"),
    [('"major": 510', '"major": 509'), ('"/dev/nvidia0"', '"/dev/nvidia1"'), ('"/dev/nvidia-uvm"', '"/dev/nvidiactl"')],
)
def test_a_spec_with_outdated_device_nodes_is_replaced(old, new):
    host = converged_host()
    right = host.text(SPEC)
    assert old in right
    host.put(SPEC, right.replace(old, new))
    converge_unit(UNIT, host, {})
    assert host.text(SPEC) == right


def test_a_stamp_without_inputs_stays_until_a_setting_changes_the_spec():
    host = converged_host()
    right = host.text(SPEC)
    host.put(STAMP, json.dumps({"digest": json.loads(host.text(STAMP))["digest"], "version": 1}) + "\n")
    assert not regenerates(host)
    host.put(REFRESH_ENV, FLAG)
    assert not converge_unit(UNIT, host, {}).changed
    host.put(SPEC, right.replace("NVIDIA_CTK_DEBUG=false", "NVIDIA_CTK_DEBUG=true"))  # as if made without the flag
    converge_unit(UNIT, host, {})
    assert host.text(SPEC) == right
    assert regenerates(host) is False


def test_another_spec_with_higher_precedence_is_reported() -> None:
    host = converged_host()
    host.put("/run/cdi/operator.yaml", yaml(*NAMES))
    done = converge_unit(UNIT, host, {})
    assert done.notes[0].startswith(
        "/run/cdi/operator.yaml also defines nvidia.com/gpu and overrides /etc/cdi/nvidia.json"
    )
    assert done.state == "converged"
    assert done.changed is False


def test_a_device_is_never_left_in_two_files_of_one_directory() -> None:
    host = two_gpus()
    host.put("/etc/cdi/mine.json", json.dumps(vendor(NAMES[1])))
    failed = converge_unit(UNIT, host, {})
    assert failure_message(failed).startswith(f"/etc/cdi/mine.json and {SPEC} both define nvidia.com/gpu={NAMES[1]}")
    assert failed.state == "failed"
    assert host.text(SPEC) is None
    del host.files["/etc/cdi/mine.json"]
    assert converge_unit(UNIT, host, {}).state == "converged"
    host.put("/etc/cdi/mine.json", json.dumps(vendor(NAMES[1])))
    assert converge_unit(UNIT, host, {}).state == "failed"


def test_other_kinds_and_hold_specs_are_ignored() -> None:
    host = converged_host()
    host.put("/etc/cdi/bcd-a1.json", json.dumps(vendor(*NAMES)))
    host.put("/etc/cdi/net.json", json.dumps(vendor(*NAMES, kind="vendor.com/net")))
    host.put("/etc/cdi/gdrcopy.yaml", "cdiVersion: [flow]\nkind: nvidia.com/gdrcopy\n")
    assert len(second_pass_is_quiet(UNIT, host, {}).notes) == 1


def test_an_unreadable_spec_with_higher_precedence_is_reported() -> None:
    host = converged_host()
    host.put("/run/cdi/odd.json", '{"kind": "nvidia.com/gpu"')
    (note,) = [note for note in second_pass_is_quiet(UNIT, host, {}).notes if "/run/cdi/odd.json" in note]
    assert f"overrides {SPEC} (bcd cannot parse it: " in note


@pytest.mark.parametrize("folder", ["/etc/cdi", "/run/cdi"])
@pytest.mark.parametrize(
    ("name", "text", "fault"),
    [
        ("net.json", "{", "it is not valid JSON: "),
        ("net.json", "", "it is empty)"),
        ("net.json", "[]", "it is not a mapping)"),
        ("net.json", '{"devices": []}', "it has no cdiVersion and no kind)"),
        ("net.json", '{"cdiVersion": "0.6.0", "devices": []}', "it has no kind)"),
        ("net.yaml", "\x00\x01\n", "it has no cdiVersion and no kind)"),
        ("net.yml", "kind: vendor.com/net\n", "it has no cdiVersion)"),
    ],
)
def test_another_invalid_file_is_noted_with_its_error(folder: str, name: str, text: str, fault: str) -> None:
    host = converged_host()
    before = second_pass_is_quiet(UNIT, host, {}).notes
    host.put(f"{folder}/{name}", text)
    done = second_pass_is_quiet(UNIT, host, {})
    (note,) = set(done.notes) - set(before)
    assert done.state == "converged"
    assert note.startswith(f"{folder}/{name} is not a CDI spec ({fault}")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("net.json", '{"cdiVersion": "9.9.9", "kind": "vendor.com/net", "later": 1}'),
        ("net.yaml", "{cdiVersion: &a 0.6.0, kind: vendor.com/net}\n"),
        ("bcd-a1.json", "{"),  # a hold's: who has a GPU says it
        ("README", "nothing\n"),
    ],
)
def test_possible_specs_and_unread_files_are_not_noted(name: str, text: str) -> None:
    host = converged_host()
    before = second_pass_is_quiet(UNIT, host, {}).notes
    host.put(f"/etc/cdi/{name}", text)
    assert second_pass_is_quiet(UNIT, host, {}).notes == before


def test_a_specification_that_cannot_be_read_is_named() -> None:
    host = converged_host()
    host.put("/etc/cdi/odd.yaml", "kind: nvidia.com/gpu\ndevices: [{name: x}]\n")
    assert any(
        note.startswith("/etc/cdi/odd.yaml mentions nvidia.com/gpu, but bcd cannot parse it")
        for note in converge_unit(UNIT, host, {}).notes
    )


def test_other_specs_in_the_nvidia_ctk_output_are_ignored() -> None:
    spec, coherent = vendor("a"), vendor("a", kind="nvidia.com/gpu.coherent")
    assert parse_ctk_output(json.dumps(spec) + "\n" + json.dumps(coherent) + "\n") == spec
    assert parse_ctk_output(json.dumps(spec) * 2) is None
    assert parse_ctk_output("") is None


def test_without_cdi_an_old_specification_stays() -> None:
    host = converged_host()
    before = host.text(SPEC)
    new_driver(host)
    assert converge_unit(UNIT, host, {"cdi": False}).state == "converged"
    assert host.text(SPEC) == before


def test_a_runtime_that_is_too_old_for_the_specification_is_named() -> None:
    host = ContainerHost(Machine.from_products(["H100-80GB"]), {"podman": "4.9.3", "docker": "28.5.2"})
    host.programs["podman"] = lambda _host, _argv: Answer(0, "podman version 4.9.3\n")
    assert converge_unit(UNIT, host, {}).notes[1:] == ()  # 0.5.0 is read by all
    spec = host.spec()
    spec["cdiVersion"] = "0.7.0"
    host.put(SPEC, json.dumps(spec))
    (note,) = second_pass_is_quiet(UNIT, host, {}).notes
    assert note.startswith(f"{SPEC} uses CDI 0.7.0, but podman 4.9.3 supports only up to 0.6.0, ")
    [wait] = converge_unit(UNIT, host, {"runtimes": ["docker", "podman"]}).pending
    assert "Upgrade podman, or remove it from runtimes" in wait.message
    assert converge_unit(UNIT, host, {"runtimes": ["docker"]}).state == "converged"


# -- beside the unit before it


def test_a_new_layout_is_described_in_the_same_pass_and_in_check_mode() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
    from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
    from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.unit import UNIT as MIG_LAYOUT

    host = converged_host()
    seen = PredictedHost(host)
    layout = {"layout": "all-1g.10gb"}
    assert converge(Goal(MIG_LAYOUT, layout), seen, StateFiles(seen)).changed is True
    planned = converge(Goal(UNIT, {}), seen, StateFiles(seen))
    assert [step.action.partition(":")[0] for step in planned.steps if step.later] == [SPEC]
    assert converge_unit(MIG_LAYOUT, host, layout).state == "converged"
    done = converge_unit(UNIT, host, {})
    assert done.state == "converged"
    assert done.changed is True
    assert [name[:4] for name in names(host)] == ["MIG-"] * 14 + ["all"]


# -- at boot


def test_a_boot_with_another_driver_refreshes_the_spec_and_keeps_its_names() -> None:
    host = converged_host()
    before = set(device_names(host.spec()))
    host.machine.loaded = host.machine.library = "580.126.09"
    host.services.boot()
    assert "libcuda.so.580.126.09" in host.text(SPEC)
    assert set(device_names(host.spec())) == before


def test_the_boot_service_is_removed_with_cdi_and_the_watch_with_the_spec() -> None:
    host = converged_host()
    converge_unit(UNIT, host, {"cdi": False})
    assert not host.services.enabled("bcd-cdi.service")
    assert host.services.enabled("bcd-cdi-watch.path")
    del host.files[SPEC]
    converge_unit(UNIT, host, {"cdi": False})
    assert [path for path in (*host.files, *host.links) if "bcd-cdi" in path] == []
