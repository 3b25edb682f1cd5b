# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A worker whose last complete spec came through release 1.3.0."""

from __future__ import annotations

import json

import pytest

from tests.compat.hosts import GPU0, NAMES_RELEASE, cluster_for, read_files
from tests.compat.versions import CHECKOUT, RELEASES, Version, extract_release, simulated


def files_of(tree):
    return {path: "exists" if path in NAMES_RELEASE else digest for path, digest in read_files(tree).items()}


@pytest.mark.matrix
def test_the_switch_protects_its_units_and_holds(current, tmp_path):
    release = Version(
        extract_release(RELEASES[4], tmp_path / "source"), tmp_path, CHECKOUT / "tests/compat/release.cfg"
    )
    trees = release.build_fleet(tmp_path / "fleet", gpu="h100", worker="worker-bare")
    hosts = ("gpu-01", "worker-01")

    def converge(version, specs=None, **variables):
        variables["bcd_node_spec_complete"] = True
        for name, spec in zip(hosts, specs or ()):
            (tmp_path / f"{name}.json").write_text(json.dumps(spec))
            variables["bcd_node_spec_dir"] = str(tmp_path)
        version.play("converge", simulated(trees, dict.fromkeys(hosts, variables)))
        return [files_of(trees / name) for name in hosts]

    with cluster_for(release, tmp_path / "cluster", trees / "worker-01") as joining:
        hold = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": GPU0}]}
        specs = [{"generation": 41, "devices": [hold]}, {"generation": 41, "host": joining.pop("bcd_converge_units")}]
        before = converge(release, specs, **joining)
        assert "/etc/cdi/bcd-job.json" in before[0]
        assert "/etc/kubernetes/kubelet.conf" in before[1]

        assert converge(current, [{"generation": 41, "acknowledge": []}] * 2) == before
        assert converge(current, bcd_converge_units={}, bcd_devices_assignments=[]) == before

        after = converge(current, [{"generation": 42}] * 2)
        assert "/etc/cdi/bcd-job.json" not in after[0]
        assert "/etc/kubernetes/kubelet.conf" not in after[1]
