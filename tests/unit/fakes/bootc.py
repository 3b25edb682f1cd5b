# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A root with bootc's layout, as a host or as an image."""

from __future__ import annotations

import json

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.image import ImageHost, for_image
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.reconcile import Goal, converge
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles


def as_bootc(host, is_modified=False):
    image = {"image": {"image": "registry.example/gpu", "transport": "registry"}}
    booted = {"image": None if is_modified else image, "incompatible": is_modified}
    host.put("/sysroot/ostree", "")
    host.programs["bootc"] = lambda *_: Answer(0, json.dumps({"status": {"staged": None, "booted": booted}}))
    return host


def build_image(host, unit, settings):
    image = ImageHost(host, lambda _image: host.text("/proc/sys/kernel/osrelease").strip())
    outcome = converge(Goal(for_image(unit, image), settings), image, StateFiles(image))
    assert outcome.failure is None, outcome.failure
    return outcome
