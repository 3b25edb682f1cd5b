# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The units on GPU hosts that differ from a healthy H100 server on a new driver.

tests/real/nvidia runs the same cases through the real nvidia-smi.
"""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.predicted_host import PredictedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds.probe import read_cards
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor import probe as doctor
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.info import inventory
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.fabric_manager.unit import UNIT as FABRIC
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_settings.unit import UNIT as SETTINGS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.gpu_sharing.unit import UNIT as SHARING
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout import placement
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout.unit import UNIT as MIG
from tests.gpu.fake import gpu_host
from tests.gpu.model import Machine
from tests.gpu.products import products
from tests.unit.fakes.promises import check_is_truthful, converge_unit, lines, second_pass_is_quiet

H100, A100, B200 = "H100-80GB", "A100-80GB", "B200-180GB"
MIG_SERVICE, MPS_SERVICE = "/etc/systemd/system/bcd-mig.service", "/etc/systemd/system/bcd-mps.service"
SEVEN, HALVES = {"layout": "all-1g.10gb"}, {"layout": "3g.40gb:2"}
MPS = {"mode": "mps", "replicas": 4}


def converge(unit, host, settings):
    """Run a pass that must converge, and a second one that must change nothing."""
    outcome = converge_unit(unit, host, settings)
    assert outcome.state == "converged"
    assert outcome.failure is None
    second_pass_is_quiet(unit, host, settings)
    return outcome


def facts(host):
    return inventory(host, StateFiles(host))


def doctor_problems(host):
    """The real nvidia-smi is older than some of these cards, and needs its own driver. doctor rightly says so."""
    gpus = doctor.probe_gpus(PredictedHost(host))
    errors = [error for error in gpus.errors if "which needs branch 570 or later" not in error]
    return (*errors, *filter(None, [gpus.fault]))


def set_fabric(host, state):
    for card in host.machine.cards:
        card.fabric = state


def lose_gpu(host, index):
    host.machine.cards[index].dead = "handle"
    host.sync()


@pytest.mark.parametrize("product", [kind for kind in products().values() if kind.mig], ids=lambda kind: kind.key)
def test_known_profiles_match_the_product_or_are_empty(product):
    known = [(kind.name, kind.starts, kind.size, kind.limit) for kind in placement.known_profiles(product.name)]
    ambiguous = product.name in ("NVIDIA PG506-96", "NVIDIA GH200 480GB")
    listed = [(profile.name, profile.starts, profile.size, profile.most) for profile in product.profiles]
    assert known == ([] if ambiguous or product.architecture == "Blackwell" else listed)


def test_the_address_of_a_lost_gpu_is_read_without_a_space_before_it():
    host = gpu_host(Machine.from_products([H100, H100]))
    lose_gpu(host, 0)
    assert "for GPU0000:17:00.0" in host.machine.smi(["mig", "-lgi"])[1]
    assert sorted(gpu["pci"] for gpu in facts(host)["gpus"]) == [card.pci for card in host.machine.cards]


class TestGpuHosts:
    @pytest.fixture(params=["535.261.03", "550.163.01"])
    def make_host(self, request):
        return lambda *products: gpu_host(Machine.from_products(products, request.param))

    @pytest.mark.parametrize(
        ("state", "expected"),
        [
            ("Completed", [{"state": "Completed", "status": "Success"}]),
            ("In Progress", [{"state": "In Progress", "status": None}]),
            ("", []),
        ],
    )
    def test_fabric_facts_have_no_labels(self, make_host, state, expected):
        host = make_host(H100)
        set_fabric(host, state)
        assert list(facts(host)["fabric"].get("gpus", {}).values()) == expected

    @pytest.mark.parametrize(
        ("product", "advice"), [(B200, "nvlsm"), (H100, "hypervisor"), ("GB200-186GB", "switch trays")]
    )
    @pytest.mark.parametrize("check", [False, True])
    def test_gpus_that_wait_for_an_invisible_fabric_are_reported(self, make_host, product, advice, check):
        host = make_host(product, product)
        set_fabric(host, "In Progress")
        outcome = converge_unit(FABRIC, host, {}, check=check)
        assert outcome.state == "progressing"
        assert outcome.changed is False
        assert outcome.steps == ()
        assert [condition.type for condition in outcome.conditions] == ["FabricManagerDown"]
        assert advice in outcome.pending[0].message
        (warning,) = doctor_problems(host)
        assert "802" in warning
        assert host.machine.cards[1].uuid in warning

    @pytest.mark.parametrize("state", ["", "Completed"])
    def test_gpus_that_wait_for_no_fabric_are_converged(self, make_host, state):
        host = make_host(B200, B200)
        set_fabric(host, state)
        assert converge(FABRIC, host, {}).conditions == ()
        assert doctor_problems(host) == ()
        lose_gpu(host, 0)
        converge(FABRIC, host, {})

    @pytest.mark.parametrize("product", [H100, A100])
    def test_a_layout_is_made_while_mig_is_off(self, make_host, product):
        host = make_host(product, product)
        assert any("Create 1g.10gb" in line for line in lines(converge_unit(MIG, host, SEVEN, check=True)))
        assert check_is_truthful(MIG, lambda: host, SEVEN).state == "converged"
        assert [host.machine.instances(index) for index in (0, 1)] == [["1g.10gb"] * 7] * 2
        second_pass_is_quiet(MIG, host, SEVEN)

    @pytest.mark.parametrize("layout", ["3g.40gb:2,1g.10gb", "all-1g.5gb"])
    def test_an_impossible_layout_is_refused_before_mig_is_enabled(self, make_host, layout):
        host = make_host(H100)
        assert converge_unit(MIG, host, {"layout": layout}).failure.reason == "Refused"
        assert host.calls == []

    def test_an_unknown_product_is_asked_for_its_profiles_once_mig_is_on(self, make_host, monkeypatch):
        monkeypatch.setattr(placement, "PRODUCTS", ())
        host = make_host(H100)
        host.machine.occupy(0)
        assert [wait.reason for wait in converge_unit(MIG, host, HALVES).pending] == ["Busy"]
        host.machine.free(0)
        host.sync()
        assert check_is_truthful(MIG, lambda: host, HALVES).state == "converged"
        host.boot()
        assert host.machine.instances(0) == ["3g.40gb"] * 2

    def test_a_virtual_machine_gets_its_layout_at_the_reboot(self, make_host):
        host = make_host(A100)
        host.machine.passthrough = True
        assert [wait.reason for wait in converge_unit(MIG, host, HALVES).pending] == ["RebootRequired"]
        host.boot()
        assert host.machine.instances(0) == ["3g.40gb"] * 2

    def test_compute_instances_are_made_in_a_profile_with_a_suffix(self, make_host):
        host = make_host("A30-24GB")
        converge(MIG, host, {"layout": "1c.2g.12gb+me:2,1g.6gb"})
        host.boot()
        assert sorted(host.machine.instances(0)) == ["1g.6gb", "2g.12gb+me: 1c 1c"]
        converge(MIG, host, {"layout": "2g.12gb+me,1g.6gb"})
        assert sorted(host.machine.instances(0)) == ["1g.6gb", "2g.12gb+me"]

    def test_settings_reach_the_gpu_beside_a_lost_one(self, make_host):
        host = make_host(H100, H100)
        lose_gpu(host, 0)
        outcome = converge_unit(SETTINGS, host, {"powerLimitWatts": 500, "ecc": False})
        assert "GPU is lost" in outcome.failure.message
        assert host.machine.cards[1].power == 500
        assert host.machine.cards[1].ecc_pending is False

    def test_a_layout_reaches_the_gpu_beside_a_lost_one(self, make_host):
        host = make_host(A100, A100)
        converge(MIG, host, SEVEN)
        lose_gpu(host, 0)
        outcome = check_is_truthful(MIG, lambda: host, {"layout": "1c.3g.40gb:3"})
        assert "GPU is lost" in outcome.failure.message
        assert host.machine.instances(1) == ["3g.40gb: 1c 1c 1c"]

    def test_the_boot_service_works_while_a_gpu_stays_lost(self, make_host):
        host = make_host(H100, H100, H100)
        converge(MIG, host, HALVES)
        healthy = host.text(MIG_SERVICE)
        assert f"nvidia-smi -i {host.machine.cards[1].uuid} -mig 1\n" in healthy
        for index in (0, 2):
            lose_gpu(host, index)
            converge_unit(MIG, host, HALVES)
        assert not converge_unit(MIG, host, HALVES).changed

        host.machine.reload()
        host.services.boot()
        assert host.machine.instances(1) == ["3g.40gb"] * 2

        host.boot()  # the GPUs recover
        assert [host.machine.instances(index) for index in range(3)] == [["3g.40gb"] * 2] * 3
        converge(MIG, host, HALVES)
        assert host.text(MIG_SERVICE) == healthy

    @pytest.mark.parametrize("how", ["handle", "fields"])
    def test_mps_starts_and_stops_beside_a_lost_gpu(self, make_host, how):
        host = make_host(H100, H100)
        host.machine.cards[0].dead = how
        converge_unit(SHARING, host, MPS)
        assert host.machine.cards[1].compute_mode == "EXCLUSIVE_PROCESS"
        converge_unit(SHARING, host, None)
        assert host.machine.cards[1].compute_mode == "DEFAULT"
        assert host.text(MPS_SERVICE) is None

    def test_facts_and_holds_see_the_gpu_beside_a_lost_one(self, make_host):
        host = make_host(H100, H100)
        converge(MIG, host, HALVES)
        lose_gpu(host, 0)
        host.machine.occupy(1, gi=1)
        card = host.machine.cards[1]
        uuids = {(gi.id, ci.id): card.device_uuid(gi, ci, host.machine.branch) for gi, ci in card.devices()}
        (gpu,) = (gpu for gpu in facts(host)["gpus"] if gpu["uuid"] == card.uuid)
        assert gpu["processes"] == [{"pid": 4242, "name": "python3"}]
        assert [device["uuid"] for device in gpu["mig_devices"]] == list(uuids.values())
        assert [found[2] for found in read_cards(host) if found.uuid == card.uuid] == [uuids]
        (warning,) = doctor_problems(host)
        assert "GPU is lost" in warning

    def test_mps_sets_no_memory_limit_on_unified_memory(self, make_host):
        host = make_host("GB10", H100)
        outcome = check_is_truthful(SHARING, lambda: host, MPS)
        assert outcome.state == "converged"
        assert any("unified memory" in note for note in outcome.notes)
        (daemon,) = host.machine.mps.values()
        assert daemon["percentage"] == "25.0"
        assert daemon["limits"] == {"1": "20389M"}
        daemon["limits"].clear()
        converge(SHARING, host, MPS)
        assert daemon["limits"] == {"1": "20389M"}

    def test_a_gpu_that_supports_no_optional_field_is_healthy(self, make_host):
        host = make_host("GB10")
        host.machine.nvml["nvmlDeviceGetComputeMode"] = 3
        converge(FABRIC, host, {})
        converge(SETTINGS, host, {"powerLimitWatts": 100, "ecc": True})
        converge(MIG, host, SEVEN)
        converge(SHARING, host, MPS)
        assert len(host.machine.mps) == 1
        assert doctor_problems(host) == ()
        assert [note for note in facts(host)["unreadable"] if note.startswith(("gpus", "fabric"))] == []
