# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Every option that names GPUs takes the same selectors, and a selector stays with its GPU."""

from __future__ import annotations

import pytest
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import SingleUnitRequest
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import info_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes.single_unit import unit_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings.unit import UNIT as SETTINGS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import normalize_settings
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.settings import refusal
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.vfio.unit import UNIT as VFIO
from tests.unit.entry.helper.helped import DEVICES, ask, stand_in
from tests.unit.fakes.asked import edit_asked, read_asked
from tests.unit.fakes.gres_host import Node, gres
from tests.unit.fakes.hold_host import assign, describe, hold_host, uuids
from tests.unit.fakes.promises import converge_unit
from tests.unit.fakes.sick_host import KMSG, check, reset, xid
from tests.unit.fakes.vfio_host import BUS, DRIVERS, VfioHost

FIRST, SECOND = "0000:17:00.0", "0000:28:00.0"
UUID = "GPU-00000001-0000-4000-8000-000000000001"
OF_SECOND = [1, " 1", UUID, UUID.lower(), SECOND, f"0000{SECOND}", "28:00.0", "pci_0000_28_00_0", "PCI:0000:28:00"]
NO_HOLDS = {**DEVICES, "assignments": [], "exclusive": True}
MAPPINGS = [{"index": "1"}, {"pci": "28:00.0"}]


@pytest.fixture
def host(monkeypatch):
    found = stand_in(monkeypatch, hold_host())
    found.put(KMSG, "")
    return found


def converge(unit, host, given):
    return converge_unit(unit, host, normalize_settings(unit.name, given))


def given_to_slurm(tmp_path, **options):
    return [device["id"] for device in gres(Node(hold_host(), tmp_path).host, **options).extra_results["devices"]]


def on_vfio(host):
    return [address for address in host.cards if host.driver(address) == "vfio-pci"]


@pytest.mark.parametrize("selector", [*OF_SECOND, *MAPPINGS], ids=str)
def test_every_option_takes_every_spelling(host, tmp_path, selector):
    assert reset(selector, check_mode=True)["reset"] == [UUID]
    assert converge(SETTINGS, host, {"gpus": [{"select": selector, "powerLimitWatts": 400}]}).state == "converged"
    assert [card.power == 400 for card in host.machine.cards] == [False, True]
    assert given_to_slurm(tmp_path, exclude=[selector]) == uuids(host)[:1]
    xid(host, 1, 48)
    assert check(selector)["cleared"] == 1


@pytest.mark.parametrize("selector", OF_SECOND, ids=str)
def test_a_hold_and_an_exclusion_take_a_selector_as_a_device(host, tmp_path, selector):
    name = str(selector).strip()
    assert given_to_slurm(tmp_path, exclude_devices=[name]) == uuids(host)[:1]
    assert ask(DEVICES, assignments=[assign("job", name)])["cdi_devices"] == [f"bcd.dev/gpu={UUID}"]


def test_every_option_takes_a_pci_id(three, tmp_path):
    assert reset("10de:2330", check_mode=True)["reset"] == uuids(three)
    three.put(KMSG, "")
    xid(three, 1, 48)
    assert check("10de:2330")["cleared"] == 1
    assert len(ask(DEVICES, assignments=[assign("job", "10de:2330")])["cdi_devices"]) == 3
    assert ask(NO_HOLDS, passthrough=[{"gpu": "10de:2330", "instance": "vm"}])["state"] == "converged"
    assert gres(Node(three, tmp_path).host, exclude=["10de:2330"]).extra_results["devices"] == []


def test_all_is_every_gpu(host):
    assert reset("ALL", check_mode=True)["reset"] == uuids(host)
    assert len(ask(DEVICES, assignments=[assign("job", "all")])["cdi_devices"]) == 2
    for driver in (True, False):
        taken = VfioHost(driver=driver)
        assert converge(VFIO, taken, {"gpus": "all"}).state == "converged"
        assert on_vfio(taken) == list(taken.cards)
        assert converge(VFIO, taken, {"gpus": "all"}).changed is False


@pytest.mark.parametrize(
    ("unit", "given", "wire"),
    [
        ("vfio", [FIRST], [{"select": {"pci": FIRST}}]),
        ("vfio", "0, 1", [{"select": {"index": 0}}, {"select": {"index": 1}}]),
        ("vfio", {"model": "*H100*"}, [{"select": {"model": "*H100*"}}]),
        ("vfio", {"select": {"index": 4.0}}, [{"select": {"index": 4}}]),
        (
            "mig-layout",
            [{"select": [0, 1], "layout": "off"}],
            [{"select": {"index": n}, "layout": "off"} for n in (0, 1)],
        ),
        ("gpu-settings", "all", []),
    ],
)
def test_settings_become_the_released_wire_form_and_only_that_is_strictly_valid(unit, given, wire):
    assert normalize_settings(unit, {"gpus": given}) == {"gpus": wire} == normalize_settings(unit, {"gpus": wire})
    assert refusal(unit, {"gpus": wire}) == ""
    assert refusal(unit, {"gpus": given})


@pytest.mark.parametrize("text", ["0000:17:00.0", "0000:00:01.0", "[0000:00:01.0]", "[{select: 0000:00:01.0}]"])
def test_an_unquoted_address_is_never_an_index(text):
    assert "Put it in quotes" in refusal("vfio", normalize_settings("vfio", yaml.safe_load(f"gpus: {text}")))


@pytest.mark.parametrize("given", ["", [None], [True], [-1], "0,first", [{"select": []}], [{"index": 0, "pci": FIRST}]])
def test_invalid_selectors_are_refused_and_never_dropped(given):
    assert refusal("vfio", normalize_settings("vfio", {"gpus": given}))


def test_a_selector_that_matches_nothing_is_refused(host):
    assert "Put it in quotes" in reset("1.0")["msg"]
    for message in (reset(0, 7)["msg"], check(7)["msg"], converge(VFIO, VfioHost(2), {"gpus": 7}).failure.message):
        assert "(index 7) matches no GPU. This host's GPUs have the indexes 0, 1." in message
    assert host.calls == []


@pytest.mark.needs_ansible
def test_an_index_keeps_its_gpu_beside_the_vfio_unit(monkeypatch):
    from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.mig_gate import blocks_change

    host = stand_in(monkeypatch, VfioHost())
    for _pass in range(2):
        assert converge(VFIO, host, {"gpus": [0]}).state == "converged"
        assert converge(SETTINGS, host, {"gpus": {"select": 1, "powerLimitWatts": 400}}).state == "converged"
    assert on_vfio(host) == [FIRST]
    assert [card.power == 400 for card in host.cards.values()] == [False, True, False]
    wanted = normalize_settings("mig-layout", {"gpus": {"select": 1, "layout": "all-1g.10gb"}})
    facts = info_result()["ansible_facts"]["bcd"]["gpus"]
    assert [gpu["uuid"] for gpu in facts if blocks_change({**gpu, "busy": ["a job"]}, wanted)] == [UUID]
    assert ask(NO_HOLDS, passthrough=[{"gpu": "0", "instance": "vm"}])["state"] == "converged"
    assert read_asked(host)["devices"]["passthrough"][0]["gpu"] == host.cards[FIRST].uuid


def take_first_gpu(host, first_minor):
    """As libvirt does for a guest. The other GPUs keep their minor numbers; after a boot they start at 0."""
    host.play(("modprobe", "vfio-pci"))
    host.put(f"{BUS}/{FIRST}/driver_override", "vfio-pci\n")
    host.bound[FIRST] = "vfio-pci"
    host.machine.cards = host.machine.cards[1:]
    for minor, card in enumerate(host.machine.cards, first_minor):
        card.minor = minor
    host._shown = ()
    host.sync()
    assert host.names(f"{DRIVERS}/vfio-pci")


def test_an_index_waits_while_libvirt_has_an_earlier_gpu():
    host, limit = VfioHost(4), {"gpus": {"select": 2, "powerLimitWatts": 400}}
    assert converge(VFIO, host, {"gpus": [1]}).state == "converged"
    assert converge(SETTINGS, host, limit).state == "converged"
    take_first_gpu(host, 2)
    host.calls.clear()
    for outcome in (converge(VFIO, host, {"gpus": [1]}), converge(SETTINGS, host, limit)):
        assert [(wait.reason, "is ambiguous" in wait.message) for wait in outcome.pending] == [("NotReady", True)]
    assert host.calls == []
    assert converge(VFIO, host, {"gpus": [SECOND]}).state == "converged"


def test_a_gpu_that_the_site_binds_at_boot_has_no_index_as_before():
    host = VfioHost()
    take_first_gpu(host, 0)
    assert converge(SETTINGS, host, {"gpus": {"select": 0, "powerLimitWatts": 400}}).state == "converged"
    assert host.cards[SECOND].power == 400


def test_a_passed_through_gpu_keeps_its_uuid_once_its_guest_has_it(monkeypatch):
    host = stand_in(monkeypatch, VfioHost())
    request = {**NO_HOLDS, "passthrough": [{"gpu": FIRST, "instance": "vm"}]}
    assert ask(request)["state"] == "converged"
    take_first_gpu(host, 1)
    assert ask(request)["state"] == "converged"
    assert read_asked(host)["devices"]["passthrough"] == [{"gpu": host.cards[FIRST].uuid, "instance": "vm"}]
    assert ask(request, passthrough=[{"gpu": FIRST, "instance": "other"}])["reason"] == "Refused"


# -- a GPU leaves the bus, and the later indexes shift


def lose(host, address):
    card = host.cards.pop(address)
    host.machine.cards = [other for other in host.machine.cards if other is not card]
    host.bound.pop(address, None)
    host._shown = ()
    host.sync()
    for entries in (host.files, host.links):
        for path in [path for path in entries if address[:-1] in path]:
            del entries[path]


@pytest.fixture
def three(monkeypatch):
    host = stand_in(monkeypatch, VfioHost(3))
    describe(host)
    return host


@pytest.mark.parametrize("shift", [lambda host: lose(host, FIRST), lambda host: take_first_gpu(host, 0)])
def test_a_guest_and_a_hold_keep_the_gpus_of_their_indexes(three, shift):
    request = {**DEVICES, "assignments": [assign("job", "2")], "passthrough": [{"gpu": "1", "instance": "vm"}]}
    assert ask(request)["bound"] == ["job"]
    before = read_asked(three)["devices"]
    shift(three)
    result = ask(request)
    assert result["kept"] == ["job"]
    assert result["notes"] == []
    assert read_asked(three)["devices"] == before
    late = ask(request, assignments=[assign("job", "2"), assign("late", SECOND)])
    assert [failure["reason"] for failure in late["failures"]] == ["overlap"]


@pytest.mark.parametrize("added", ["2", "0000:99:00.0"])
def test_a_running_guest_does_not_hide_an_entry_that_cannot_be_resolved(three, added):
    entries = [{"gpu": "0", "instance": "vm"}]
    assert ask(NO_HOLDS, passthrough=entries)["state"] == "converged"
    take_first_gpu(three, 1)
    assert ask(NO_HOLDS, passthrough=[*entries, {"gpu": added, "instance": "vm"}])["reason"] == "Refused"


def test_a_replaced_card_is_reserved_for_the_guest_of_its_slot(three):
    entries = [{"gpu": "1", "instance": "vm"}]
    ask(NO_HOLDS, passthrough=entries)
    three.cards[SECOND].uuid = UUID.replace("8000", "9000")
    three._shown = ()
    three.sync()
    late = ask(DEVICES, assignments=[assign("late", SECOND)], passthrough=entries)
    assert [failure["reason"] for failure in late["failures"]] == ["overlap"]


@pytest.mark.parametrize("group", ["all", "10de:2330"])
def test_a_group_never_means_fewer_gpus_because_one_does_not_answer(three, group):
    three.machine.cards[0].dead = "handle"
    three._shown = ()
    three.sync()
    assert ask(DEVICES, assignments=[assign("job", group)])["bound"] == []
    assert ask(NO_HOLDS, passthrough=[{"gpu": group, "instance": "vm"}])["reason"] == "Refused"


@pytest.mark.parametrize("index", [0, 1])
def test_vfio_takes_no_other_gpu_after_one_was_lost(index):
    host = VfioHost(3)
    assert converge(VFIO, host, {"gpus": [index]}).state == "converged"
    lose(host, FIRST)
    before = dict(host.bound)
    assert [wait.reason for wait in converge(VFIO, host, {"gpus": [index]}).pending] == ["NotReady"]
    assert host.bound == before
    assert converge(VFIO, host, {"gpus": [SECOND]}).state == "converged"


@pytest.mark.slow
@pytest.mark.parametrize("excluded", [[1], [0, 2]])
def test_slurm_gets_no_excluded_gpu_after_one_was_lost(tmp_path, excluded):
    host, exclude = VfioHost(4), [{"index": index} for index in excluded]
    Node(host, tmp_path).give(exclude=exclude)
    lose(host, FIRST)
    assert "has left the PCI bus" in gres(host, exclude=exclude).failure.message
    assert gres(host, exclude=[{"pci": SECOND}]).failure is None


@pytest.mark.parametrize("name", ["1020.0", "1,2"])
def test_a_gpu_on_vfio_excuses_no_invalid_exclusion(tmp_path, name):
    host = VfioHost(3)
    converge(VFIO, host, {"gpus": [0]})
    assert "Invalid exclude_devices entry" in gres(Node(host, tmp_path).host, exclude_devices=[name]).failure.message


@pytest.mark.parametrize(
    ("unit", "entry"), [("gpu-settings", {"powerLimitWatts": 400}), ("mig-layout", {"layout": "off"})]
)
def test_a_setting_does_not_move_to_the_next_gpu_after_one_was_lost(three, unit, entry):
    def apply(select):
        request = SingleUnitRequest({"gpus": [{"select": select, **entry}]}, exclusive=True)
        return unit_result(unit, registry.unit, request, False)

    assert apply({"index": 1})["state"] == "converged"
    lose(three, SECOND)
    three.calls.clear()
    for _pass in range(2):
        assert [f"{SECOND}, but" in wait["message"] for wait in apply({"index": 1})["pending"]] == [True]
    assert three.calls == []
    assert apply({"index": 0})["state"] == "converged"
    assert apply({"index": 1})["state"] == "progressing"
    assert [apply(select)["state"] for select in ({"pci": FIRST}, {"index": 1})] == ["converged"] * 2


def test_a_lost_card_is_noticed_beside_new_addresses_and_by_a_unit_that_comes_later(three):
    def apply(unit, **entry):
        return unit_result(unit, registry.unit, SingleUnitRequest({"gpus": [{"select": {"index": 1}, **entry}]}), False)

    assert apply("gpu-settings", powerLimitWatts=400)["state"] == "converged"
    first, second, _third = read_asked(three)["numbering"]["gpu-settings"]
    edit_asked(three, numbering={"gpu-settings": [first, second, "00000000:E0:00.0"]})
    lose(three, SECOND)
    results = apply("gpu-settings", powerLimitWatts=400), apply("mig-layout", layout="off")
    assert [result["state"] for result in results] == ["progressing"] * 2
