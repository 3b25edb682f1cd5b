# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Control planes on the protobuf library, each written from one release's docs/control-planes.md."""

from __future__ import annotations

import json

from tests.compat.hosts import GPU0
from tests.node_spec_proto import STYLES, protojson

MAX_SENDS = 4


class WrittenFor13:
    """Each spec acknowledges the last status's events. `send` takes a complete spec's bytes and returns its status."""

    def __init__(self, send, style=STYLES[0]):
        self.send, self.style = send, style
        self.generation = 0
        self.stored = []  # the type of every event received
        self.unacknowledged = []

    def apply(self, **sections):
        """Send a new generation for as long as the node is PROGRESSING, and return the last status."""
        self.generation += 1
        for _ in range(MAX_SENDS):
            status = self._exchange(sections)
            if status["state"] != "PROGRESSING":
                break
        return status

    def _exchange(self, sections):
        spec = protojson(self.style, generation=self.generation, acknowledge=self.unacknowledged, **sections)
        status = self.send(spec)
        self.stored += [event["type"] for event in status["events"]]
        self.unacknowledged = [event["id"] for event in status["events"]]
        return status


class WrittenFor14(WrittenFor13):
    """It acknowledges in messages of their own, which must change no hold."""

    def _exchange(self, sections):
        status = super()._exchange(sections)
        if self.unacknowledged:
            reply = self.send(protojson(generation=self.generation, acknowledge=self.unacknowledged))
            assert reply["state"] in ("CONVERGED", status["state"])
            assert reply["events"] == []
            assert len(reply["holds"]) == len(status["holds"])
            self.unacknowledged = []
        return status


def through_files(converge, folder):
    """Return a control plane's `send` for gpu-01. `converge` runs that playbook with its arguments as variables."""

    def send(spec):
        path = folder / "spec.json"
        path.write_bytes(spec)
        converge(bcd_node_spec_complete=True, bcd_node_spec_file=str(path), bcd_node_status_dir=str(folder))
        return json.loads((folder / "gpu-01.json").read_bytes())

    return send


def assert_fills_and_empties(plane, tree):
    """Give a simulated host a unit and a hold, and take both away."""
    files = [tree / "etc/sysctl.d/90-bcd.conf", tree / "etc/cdi/bcd-job.json"]
    hold = {"allocation_id": "job", "binding": "BINDING_HOLD", "devices": [{"id": GPU0}]}
    plane.apply(host=[{"unit": "sysctl", "settings": '{"vm.swappiness":10}'}], devices=[hold])
    assert [file for file in files if file.exists()] == files

    status = plane.apply()

    assert [file for file in files if file.exists()] == []
    assert status["state"] == "CONVERGED"
    assert status["observed_generation"] == 2
    assert plane.stored == ["AllocationBound", "AllocationReleased"]
