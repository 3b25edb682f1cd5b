# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Short walks that once failed, by their fault."""

from __future__ import annotations

import pytest

from tests.unit.life.walk import Walk, run

pytestmark = pytest.mark.slow
WALKS = {
    "a retry brings back an exact pin": (
        "slurm locked: set 580-exact; rollout; bad-driver; set 595-locked; rollout rollback; give-up"
    ),
    "an exact pin outlasts its version under hold": "slurm: set 580-exact; rollout; set 580-locked",
    "a new layout counts as a reboot's loss": (
        "operator: set mig-2g; rollout; patch kill@patch.yml; set mig-3g; converge"
    ),
    "a request ends containers for a unit": "docker: set no-ecc; converge; reboot if-needed",
    "a reset's preview omits pending ECC": "operator: set no-ecc; converge; xid 119; reset",
    "a rollout's preview omits pending ECC": "slurm: set no-ecc; converge; omit gpu-settings; set 595; rollout",
    "a mismatch hides a hold from MPS": "docker: hold; converge; patch; update; set mps",
    "a tenant leaves a failed host": "docker: hold; converge; bad-driver; set 595; rollout; next; release; converge",
    "MIG takes the GPUs of a kept MPS": "operator: set mps; rollout; omit gpu-sharing; set mig-2g",
    "a mismatch hides MPS from MIG": "operator: set mps; rollout; omit gpu-sharing; update; set mig-2g",
    "a rollback to MPS keeps MIG and loses the owner": (
        "operator removes: set mps; rollout; omit gpu-sharing; set mig-2g; rollout xid95@gpu_verify; rollout rollback"
    ),
    "an abandoned driver leaves no stream": "rocky rolls-back: set 595; rollout cut@27; give-up",
    "an abandoned driver leaves its stream": "rocky rolls-back: set 595; rollout cut@29; give-up",
    "the agent leaves a mismatch": "kubernetes: set 580; converge; drain; agent",
    "the agent installs an abandoned driver": (
        "slurm signed unmonitored: set 595; converge; give-up; rollout; drain; agent"
    ),
    "MPS that waits cordons the Node": "kubernetes cordons: set mps; converge",
    "a rollout starts MPS that waits": "slurm: set mps; converge; omit gpu-sharing; set 595; rollout",
    "a patch starts MPS that waits": "slurm: set mps; converge; patch",
    "a failed reset advises itself": "slurm: xid 119; reset xid79@gpu_reset",
    "a held container gets no new driver": "docker: hold; converge; set 580; rollout",
    "a rollback leaves a pin": "slurm rolls-back: bad-driver; set 595; rollout; give-up",
    "a partial converge loses MIG silently": (
        "gres unmonitored: set mig-3g; recover; set 595; drain; converge only-driver"
    ),
    "the preview omits a busy unit": "slurm: set mps; set swap-1; rollout",
    "the preview omits a unit behind a mismatch": "docker pauses: update; set mps; rollout",
    "the driver takes Fabric Manager's lock": "rocky: set 595; rollout; set 580; rollout",
    "an update moves Fabric Manager's lock": "slurm: update",
    "retry and rollback take turns": "kubernetes rolls-back: set no-ecc; bad-driver; set 595; rollout",
    "a rollback leaves MIG's boot service": (
        "gres: set mig-3g; rollout; bad-driver; set 595; rollout rollback; power-cut"
    ),
    "a rollback leaves MPS": "slurm: set mps; bad-driver; set 595; rollout rollback; omit gpu-sharing",
    "a patch applies a layout that waits": "gres: set mig-2g; converge; patch",
    "converge omits the inventory": "operator: bad-driver; set 595; rollout; converge",
    "converge hides an interrupted patch": "slurm: patch kill@patch.yml; converge",
    "a reset takes a host with a mismatch": "operator: update; xid 95; reset",
    "a driver that waits blocks the cure": "kubernetes updates-driver: set 580; converge; xid 79; patch if-needed",
    "a locked driver stays in the patch's record": "slurm updates-driver: set 580-exact; xid 79",
    "a reset leaves a reboot's record": "slurm: update; reboot if-needed xid95@reboot; reset",
    "a second reboot never comes": "operator: update; set no-ecc; converge",
    "the advised rollout removes nothing": "slurm: set mps; rollout; omit gpu-sharing",
    "the agent repartitions under a plugin": (
        "kubernetes signed unmonitored: set mig-3g; converge only-settings; agent"
    ),
    "a rollout skips the drain of converge": "gres: load idle; set mig-3g; converge",
    "an exact pin outlasts its version": "slurm: set 580-exact; rollout; set 580",
    "an exact pin outlasts a lock": "slurm: set 580-exact; rollout; set 580-locked; rollout; set 580",
    "two hosts wait for each other's budget": "operator pair cordons: bad-driver; set 595; rollout; xid 95 2; agent",
    "nodes that await their Gres block a reset": "gres pair unmonitored: set mig-3g; converge; patch; xid 95 2; agent",
    "converge repartitions under new pods": "operator unmonitored: set mig-3g; converge crash@6",
    "two sick Nodes keep their pods": "operator pair cordons: xid 95; xid 79 2; agent; reset",
    "a newer inventory fails a reboot": "kubernetes cordons: xid 79; agent; load idle; set 580; converge; set 595",
    "a resumed rollout names no unit": "gres rolls-back: bad-driver; set 595; rollout first kill@20; next",
    "downloads outlast a rollout that was given up": "gres pair: set 595-locked; rollout rollback crash@15; set 580",
    "a monitor is restored while no driver is loaded": "gres locked: set 595-locked; rollout crash@47; reset",
    "converge after a crashed reset": "slurm: set mps; rollout; xid 95; reset crash@23; reboot; converge",
    "a cure begins a patch": "slurm updates-driver: set 595; rollout xid79@gpu_verify; next",
    "a reboot's preview omits a unit that was only accepted": (
        "slurm: update; set mps; converge crash@3; reboot if-needed"
    ),
    "a verification's preview omits a newer layout": (
        "kubernetes signed updates-driver: set mig-2g; converge crash@13; patch cut@34; load long; set 580-locked; "
        "converge; reboot if-needed; set mig-2g; converge; set mig-off; converge first; agent; drain; agent; next"
    ),
    "a driver that is held back fails a reboot": (
        "operator signed: drain; set 580; converge; load idle; set 595; rollout; converge"
    ),
    "an interrupted repair hides MPS from MIG": (
        "operator: set mps; rollout; omit gpu-sharing; update; reboot if-needed kill@6; set mig-2g; rollout"
    ),
    "a rollout changes a half patched host before its reset": (
        "rocky pair wide: set 595-locked; rollout retry cut@40; patch; drain 2; patch crash@19; resume; load long; "
        "xid 95 2; reset"
    ),
    "the preview omits a rollback's reboot": "kubernetes rolls-back: bad-driver; set 595; rollout",
    "health's cordon outlasts the cure": "operator cordons: xid 79; agent; reboot if-needed",
    "a reboot after an interrupted drain has no baseline": (
        "docker unmonitored rolls-back wide pauses: power-cut; bad-driver; set 595; rollout retry crash@16; patch"
    ),
    "Slurm's drain for new GPUs keeps an unfinished rollout out": (
        "gres locked rolls-back removes strict updates-driver: set 580-locked; converge crash@5; agent; power-cut; "
        "agent; update; load busy; agent; set mig-off; converge first; agent; set 580; rollout first kill@10; "
        "set mig-2g; converge crash@2; load idle; agent; power-cut 2; load idle; power-cut"
    ),
    "the preview omits the power limit that a MIG mode's reset costs": (
        "gres a100 unmonitored: drain; set mig-2g; converge only-mig"
    ),
    "a rollback forgets a unit whose removal was interrupted": (
        "operator: remove gpu-settings; converge cut@2; bad-driver; set 595; rollout rollback"
    ),
    "no command frees the budget from a health cordon behind a mismatch": (
        "kubernetes pair cordons: xid 119 2; agent; update; converge; power-cut 2; update 2; agent"
    ),
    "a change in service is rolled back outside the window": (
        "slurm rolls-back: window closed; set swap-1; rollout xid95@pass"
    ),
    "a restore begins a layout that came after the failed run's baseline": (
        "gres: set mig-3g; converge; set mig-off; rollout; xid 95; xid 79; reset; set mig-3g; converge only-mig"
    ),
    "a GPU that outlasts its reboot is only verified again": "docker: xid 79; reboot if-needed xid79@reboot",
    "a reset leaves slurmd stopped after the edit that it asked for": (
        "gres cordons unmonitored: set mig-2g; converge; patch; xid 95; agent"
    ),
    "nvidia-smi's error breaks the preview's line": (
        "kubernetes a100 rolls-back: bad-driver; set 595; rollout cut@41; set mig-3g; converge only-mig; rollout"
    ),
    "a run that was killed before its reboot leaves a record that none clears": ("docker pair: patch kill@33; rollout"),
    "no run finishes a patch under a half made MIG layout": (
        "gres a100 locked: set mig-2g; patch crash@18; converge crash@8; power-cut; reboot if-needed"
    ),
    "an update after an unverified boot fails each verification": "docker: set no-ecc; converge; power-cut; update",
    "a reboot names converge for a change that is held back for a rollout": (
        "slurm pair signed locked wide updates-driver: xid 79; xid 95; reset crash@9; set 595-locked; "
        "converge crash@8; patch; rollout; set 580-locked; converge cut@7"
    ),
    "a Node is uncordoned while its plugin offers the old MIG layout": (
        "operator unmonitored keeps-draining: load long; patch kill@drained; set mig-2g; converge only-mig; reboot"
    ),
    "a tenant leaves with its hold while a reset is unfinished": (
        "docker: hold; converge; xid 95; reset kill@12; release; converge; set 350w; rollout"
    ),
    "a canary's Xid stops a request of reboot": (
        "slurm pair signed unmonitored keeps-draining updates-driver: set swap-1; converge crash@1; drain 2; "
        "agent; resume; agent; omit sysctl; rollout retry; patch kill@20; set 300w; converge cut@15; set no-ecc; "
        "converge only-settings; load idle; drain 2; agent; resume; agent; xid 79; agent"
    ),
    "a retry of some units leaves the driver": (
        "operator unmonitored: bad-driver; set 595; rollout; set 580-locked; converge only-settings"
    ),
    "a later rollback takes more than the rollout's units": (
        "slurm: set mps; bad-driver; set 595; rollout; task present; play present; rollout rollback"
    ),
    "converge drops a task's key after an uninstall": "slurm: task present; uninstall",
    "uninstall leaves an exact pin without a word": ("slurm: set 580-exact; rollout; uninstall; set 580; converge"),
    "the advice is to remove a unit that the inventory already lacks": (
        "kubernetes: set mps; converge; omit gpu-sharing; set 595; set mig-2g; converge"
    ),
    "a task's power limit outlasts its entry": "docker a100: remove gpu-settings; entry present; rollout; entry absent",
    "a GPU that needs a third repair is cleared": "gres: xid 119; reset; xid 119; reset; xid 119; reset",
    "the advice drops a patch's tasks, and then repeats itself": (
        "rocky pair updates-driver: patch xid79@reboot; rollout"
    ),
}


@pytest.mark.sampled
@pytest.mark.parametrize("fault", WALKS)
def test_the_fault_stays_fixed(fault):
    run(Walk.parse(WALKS[fault]))


def test_the_advice_of_converge_returns_the_nodes_that_it_has_drained_for_a_layout():
    run(Walk.parse("gres pair: set mig-3g; converge"))


def test_the_advice_to_install_newer_updates_reads_every_host():
    run(Walk.parse("trio wide: publish; timer; uninstall; timer; next"))


def test_a_rollback_warns_when_it_needs_dkms(capsys):
    run(Walk.parse("operator rolls-back prebuilt: update; rollout xid79@reboot"))
    assert "so DKMS builds it" in " ".join(capsys.readouterr().err.split())
