# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The names of Slurm's GPU types: a site's own are kept, and the option `types` chooses others."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.claims import SLURM_GRES
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.slurm_gres.plan import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.gres_host import CONF, DEFAULTS, SLURMD, Node, gres, offered, unit_pass
from tests.unit.fakes.hold_host import hold_host, part

A100, H100 = "NVIDIA A100-SXM4-80GB", "h100_80gb_hbm3"
AUTO = "AutoDetect=nvml\n"
SPLIT = {"gpus": [{"select": {"index": 1}, "layout": "3g.40gb:2"}]}


def site(folder, configured, lines="", second=""):
    """Return a node with two H100s, unless `second` is another product or MIG profiles."""
    node = Node(hold_host(), folder, gres=configured)
    node.host.put(CONF, lines)
    if second == A100:
        node.host.machine.cards[1].product = A100
    elif second:
        part(node.host, 1, *second.split())
    return node


def types(outcome):
    """Return the devices' types in the order of their GPUs."""
    assert outcome.failure is None, outcome.failure
    return " ".join(it["type"] for it in sorted(outcome.extra_results["devices"], key=lambda it: it["id"])).strip()


@pytest.mark.parametrize(
    ("configured", "lines", "second", "names"),
    [
        ("gpu:h100:2", "Name=gpu Type=h100 File=/dev/nvidia[0-1]\n", "", "h100 h100"),
        ("gpu:h100:2", AUTO, "", "h100 h100"),
        ("gpu:Hopper:2", "name=gpu type=hopper file=/dev/nvidia[0-1]\n", "", "Hopper Hopper"),
        ("gpu:3090:2", "", "", "3090 3090"),
        ("gpu:2", "Name=gpu File=/dev/nvidia[0-1]\n", "", ""),
        ("gpu:3", AUTO, "3g.40gb 2g.20gb", ""),
        ("gpu:h100:1,gpu:a100:1", AUTO, A100, "h100 a100"),
        (f"gpu:nvidia_{H100}:1,gpu:nvidia_a100-sxm4-80gb:1", AUTO, A100, f"nvidia_{H100} nvidia_a100-sxm4-80gb"),
        ("gpu:any:2", "", A100, "any any"),
        (
            "gpu:short:1,gpu:long:1",
            (
                "NodeName=gpu-[01-04] Name=gpu Type=long File=/dev/nvidia0\n"
                "NodeName=gpu-01 Name=gpu Type=short \\\n File=/dev/nvidia1\n"
                "NodeName=gpu-05 Name=gpu Type=short File=/dev/nvidia0\n"
            ),
            "",
            "long short",
        ),
        (
            f"gpu:nvidia_{H100}:1,gpu:hbm3_3g.40gb:2",
            AUTO,
            "3g.40gb 3g.40gb",
            f"nvidia_{H100} hbm3_3g.40gb hbm3_3g.40gb",
        ),
        ("gpu:h100:1,gpu:half:2", "", "3g.40gb 3g.40gb", "h100 half half"),
        ("gpu:h100:1,gpu:h100_3g.40gb:2", AUTO, "3g.40gb 3g.40gb", "h100 h100_3g.40gb h100_3g.40gb"),
        ("gpu:h100:3", AUTO, "3g.40gb 3g.40gb", "h100 h100 h100"),
    ],
)
def test_a_site_keeps_its_names_and_its_slurm_conf(tmp_path, configured, lines, second, names):
    node = site(tmp_path, configured, lines, second)
    done = gres(node.host, take_over=True)
    assert types(done) == names
    assert done.extra_results["gres"] == configured
    assert done.pending == ()
    assert node["drain"] is False
    assert ("Type=" in node.loaded.partition("# BEGIN")[2]) == bool(names)
    promises.second_pass_is_quiet(UNIT, node.host, {**DEFAULTS, "take_over": True})
    assert not unit_pass(node.host, "mig-layout", None).changed


def test_mig_devices_are_named_by_their_capabilities(tmp_path):
    layout = "3g.40gb 2g.20gb"
    devices = gres(site(tmp_path / "a", "", second=layout).host, check=True).extra_results["devices"]
    lines = [f"Name=gpu Type={name} MultipleFiles={','.join(it['files'])}\n" for name, it in zip("smb", devices)]
    node = site(tmp_path / "b", "gpu:m:1,gpu:s:1,gpu:b:1", "".join(lines), layout)
    assert gres(node.host, take_over=True).pending == ()
    assert offered(node.loaded) == [devices[at]["files"] for at in (1, 0, 2)]


@pytest.mark.parametrize(
    ("configured", "second", "wanted"),
    [
        ("gpu:h100:1", "", "gpu:h100:2"),
        ("gpu:h100:1", A100, "gpu:h100:1,gpu:a100_sxm4_80gb:1"),
        ("gpu:h100:2", "3g.40gb 3g.40gb", "gpu:h100:1,gpu:3g.40gb:2"),
        ("gpu:3g.40gb:2", "", f"gpu:{H100}:2"),
    ],
)
def test_a_name_does_not_spread_to_other_hardware(tmp_path, configured, second, wanted):
    assert gres(site(tmp_path, configured, second=second).host).extra_results["gres"] == wanted


@pytest.mark.slow
def test_names_survive_exclusions_layouts_and_a_replaced_gpu(tmp_path):
    node = site(tmp_path, "gpu:hopper:2")
    host = node.host
    assert node.give(exclude=[{"index": 0}]).extra_results["gres"] == "gpu:hopper:1"
    assert node.give(exclude=[], types={"3g.40gb": "half"}).extra_results["gres"] == "gpu:hopper:2"
    assert "Set Gres=gpu:hopper:1,gpu:half:2 " in unit_pass(host, "mig-layout", SPLIT).pending[0].message
    node.change(gres="gpu:hopper:2")
    assert unit_pass(host, "mig-layout", {"layout": "off"}).pending == ()
    host.machine.cards[1].uuid = "GPU-99999999-0000-4000-8000-000000000009"
    assert types(gres(host)) == "hopper hopper"
    assert node["drain"] is False


def test_names_are_read_while_slurmctld_is_down(tmp_path):
    node = site(tmp_path, "")
    node.change(up=False)
    node.host.services.stop(SLURMD)
    node.host.put("/proc/sys/kernel/hostname", "gpu-01.example.com\n")
    node.host.put("/etc/slurm/slurm.conf", "NodeName=gpu-[01-02] Gres=gpu:h100:2\n")
    assert types(gres(node.host)) == "h100 h100"


def test_ambiguous_names_of_mig_devices_are_refused(tmp_path):
    node = site(tmp_path, "gpu:h100:1,gpu:big:1,gpu:small:1", second="3g.40gb 2g.20gb")
    assert "big, small of the node's Gres. Name 2g.20gb, 3g.40gb" in gres(node.host).failure.message


def test_ambiguous_names_are_refused_until_the_option_assigns_them(tmp_path):
    node = site(tmp_path, "gpu:slow:1,gpu:fast:1", second=A100)
    failure = gres(node.host).failure
    assert failure.reason == "Refused"
    assert "slow, fast" in failure.message
    assert node.host.calls == []
    done = gres(node.host, types={A100: "slow", H100: "fast"})
    assert types(done) == "fast slow"
    assert done.pending == ()


@pytest.mark.slow
def test_the_option_renames_only_an_idle_node_and_lasts(tmp_path):
    node = site(tmp_path, "", second="3g.40gb")
    node.give()
    node.change(jobs={"7": None})
    before, chosen = node.loaded, {"all": 3090, f"{H100}/3g.40gb": "half", "h10": "typo"}
    waiting = gres(node.host, types=chosen)
    assert waiting.pending[0].reason == "Busy"
    assert node.host.text(CONF) == before
    assert "h10." in waiting.notes[-1]
    node.change(jobs={})
    assert types(node.give()) == "3090 half"
    assert node.give(types={"all": ""}).extra_results["gres"] == "gpu:2"
    assert types(node.give(types={})) == f"{H100} 3g.40gb"


def test_one_name_for_two_products_still_needs_the_prolog(tmp_path):
    host = site(tmp_path, "gpu:any:2", second=A100).host
    host.put("/etc/slurm/slurm.conf", "")
    assert "TaskProlog" in gres(host).pending[0].message


@pytest.mark.parametrize("name", ["a b", "a:b", "a,b", "a#", "a\nName=nic", "no_consume", None, True, ["a"]])
def test_an_invalid_name_changes_nothing(tmp_path, name):
    host = site(tmp_path, "").host
    assert gres(host, types={H100: name}).failure.reason == "Refused"
    assert host.calls == []


@pytest.mark.parametrize("configured", ["gpu:2", f"gpu:{H100}:2", "gpu:h100:2"])
def test_a_node_of_release_1_0_0_keeps_its_names(tmp_path, configured):
    node = site(tmp_path, "")
    node.give()
    assert "types" not in json.loads(node.host.text(SLURM_GRES))  # as that release wrote it
    node.change(gres=configured)
    done = gres(node.host)
    assert types(done) == f"{H100} {H100}"
    assert done.changed is False
    assert node["drain"] is False


@pytest.mark.parametrize(("first", "later"), [("gpu:hopper:2", "gpu:hopper:2"), ("", "gpu:2"), ("gpu:2", "gpu:2")])
def test_the_block_has_the_names_if_the_state_file_is_lost(tmp_path, first, later):
    node = site(tmp_path, first)
    node.give()
    node.change(gres=later, jobs={"7": None})
    del node.host.files[SLURM_GRES]
    assert gres(node.host).pending == ()
    assert node["drain"] is False


def test_check_mode_predicts_an_adoption(tmp_path):
    promises.check_is_truthful(UNIT, lambda: site(tmp_path, "gpu:h100:2", AUTO).host, {**DEFAULTS, "take_over": True})
