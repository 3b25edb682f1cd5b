# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A damaged or newer state file gives a message that names it: never a traceback, and never an overwrite."""

from __future__ import annotations

import json
import random
import re
from functools import reduce
from operator import getitem

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.option_records import from_params
from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.options import HoldsOptions, SectionOptions
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.agent import service as agent_service
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import BcdError
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor import (
    probe as doctor_host,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor import run as doctor
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.state_files import (
    state_errors,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.passes import holds, section, status
from tests.cluster.control_plane import TOKEN, Cluster
from tests.tools.paths import TOP
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.hold_host import assign, uuids
from tests.unit.fakes.kube_passes import REFERENCE
from tests.unit.fakes.params import HOLDS_OPTIONS, SECTION_OPTIONS
from tests.unit.fakes.slice_host import add_slices
from tests.unit.fakes.sweeps import sample, sweep
from tests.unit.fakes.whole_host import UNITS
from tests.unit.fakes.whole_worker import WholeWorker

pytestmark = pytest.mark.slow

STATE = "/var/lib/bcd-hostconfig"
GPU = "GPU-0c1d2e3f-0000-4000-8000-000000000001"
# A converged host has none of these files, or empty ones. They are written here as release 0.1.0 writes them.
TRANSIENT = {
    "owed.json": {"units": {"iommu": ["update-grub"]}},
    "tried.json": {"boot_id": "earlier", "units": {"hugepages": {"pool": "3"}}},
    "k8s-packages.json": {"held": ["kubelet"]},
    "reboot.json": {"boot_id": "earlier", "units": {"iommu": "reboot the node"}},
    "modules/tun": {"boot_id": "earlier", "options": "debug=0"},
    "hugepages-1g-boot": {"count": 4},
    "releasing.json": {
        "releases": {"old": {"devices": [{"id": GPU, "device_class": "gpu"}], "generation": 1, "since": 1, "asked": 2}}
    },
    "passthrough.json": {"gpus": {GPU: {"instance": "vm-1", "started": 5}}},
    "shared.json": {"units": {"sysctl": {"section": {}, "shared": {"vm.swappiness": "10"}}}},
    "events-dropped.json": {"count": 3, "last": "bound-old-1-1"},
    "conditions.json": {
        "sources": {"gpu-sharing": {"MPSDown": {"reason": "NotRunning", "message": "It is down."}}},
        "sequence": 1,
        "unjournaled": [{"type": "MPSDown", "body": "{}"}],
    },
    "metrics.json": {
        "file": "/metrics/bcd.prom",
        "sections": {"host": {"result": "failed", "at": 2, "converged_at": 1, "passes": {"failed": 1}}},
        "units": {"cpu": "failed"},
        "conditions": {"gpu-sharing": ["MPSDown"]},
        "repairs": 0,
    },
    "kube-node.json": {"node": "gpu-1", "uid": "1", "returned": ["earlier"]},
    "k8s-left.json": {"name": "gpu-1", "uid": "1", "cordoned": False},
    "containerd-before.json": {
        **dict.fromkeys(("phase", "unit", "candidate", "by", "was", "why", "boot_id"), ""),
        "files": {"/etc/containerd/config.toml": {"text": "", "mode": 420}},
    },
    "helper-intent.json": {
        **dict.fromkeys(("node_id", "body_sha256", "bundle_sha256", "bundle_key"), ""),
        "generation": -1,
        "bundle_version": -1,
        "signed": False,
        "envelope": None,
    },
}
CONVERGED = [
    "agent.json",
    "applied.json",
    "asked.json",
    "bootargs/iommu",
    "cdi-nvidia.stamp",
    "devices.json",
    "events-counted.json",
    "events/bound-job-1-1800000000.json",
    "health.json",
    "holds/job.json",
    "k8s-join.json",
    "k8s-swap.json",
    "package-locks.json",
]
NAMES = [*CONVERGED, *TRANSIENT]
# These have no sample here, so they are only tested as a whole.
WITHOUT_SAMPLE = [
    "docker-default-runtime.json",
    "early-kernel.json",
    "gpu-reset.json",
    "kept-drain.json",
    "kube-node-health.json",
    "patch.json",
    "paused.json",
    "rollout-plan.json",
    "rollout.json",
    "slurm-gres.json",
    "unverified.json",
    "vfio.json",
]
# The next unattended run or update replaces these (see tests/unit/year/test_setbacks.py).
REWRITTEN = ["patch-watch.json", "pool-notes.json", "last-update.json"]
MARK = "@@"
WRONG_SHAPE = "[[null]]"
BEYOND_LIMITS = ["9" * 5000, "[" * 100 + "]" * 100, "[" * 200_000, '"\\ud800"', "NaN"]
POSSIBLY_VALID = ["null", "true", "-1", str(10**30), "1.5", '""', '"\\u0000"', "{}", "[]"]
# The unit or the holds validate these contents when they are applied again.
SETTINGS = re.compile(r"(applied|asked)\.json:(units/[^/]+|devices/(assignments|instances)/\d+)/")


class Server:
    """A GPU worker with all twelve units and a hold, converged and visited by the agent."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.host = None

    def build(self):
        self.cluster.token()
        self.host = WholeWorker(self.cluster)
        add_slices(self.host)
        self.host.swap_on()
        self.units = {**UNITS, "k8s-join": self.host.settings(labels={"tier": "gpu"})}
        assert self.converge()["unconverged"] == []
        assert self.hold()["section"]["message"] == ""
        self.host.put("/proc/sys/vm/swappiness", "60\n")
        self.agent()
        self.files = dict(self.host.files)

    def converge(self):
        params = {**SECTION_OPTIONS, "units": self.units, "generation": 1, "secrets": {REFERENCE: TOKEN}}
        return section.report(
            section.converge_section(from_params(SectionOptions, params), self.host, StateFiles(self.host)), "failed"
        )

    def hold(self):
        job = assign("job", uuids(self.host)[1], env=["A=b"])
        params = {**HOLDS_OPTIONS, "assignments": [job], "generation": 1, "node_id": "node-1"}
        try:
            return holds.report(
                holds.converge_holds(from_params(HoldsOptions, params), self.host, StateFiles(self.host))
            )
        except BcdError as fault:
            return fault.message

    def agent(self):
        lines = []
        agent_service.reapply(self.host, StateFiles(self.host), lines.append)
        return lines

    def original(self, name):
        if name in TRANSIENT:
            return json.dumps({"version": 1, **TRANSIENT[name]})
        return self.files[f"{STATE}/{name}"].text

    def run_with(self, name, text, writes=True):
        """Run everything that reads state. Return the doctor's findings, and the state files afterwards."""
        self.host.files = dict(self.files)
        self.host.files[f"{STATE}/{name}"] = File(text, 0o600)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(host, "open_machine", lambda: self.host)
            findings = doctor.doctor_result()["findings"]
            output = [findings, status.status_result()]
            if writes:
                output += [self.agent(), self.converge(), self.hold()]
        assert "bug in bettercompute.bcd" not in json.dumps(output)
        return [finding["message"] for finding in findings], {path: file.text for path, file in self.host.files.items()}

    def assert_reported_and_kept(self, name, text, fix="move it away"):
        path = f"{STATE}/{name}"
        messages, files = self.run_with(name, text)
        assert any(path in message and fix in message for message in messages), messages
        is_set_aside = name.startswith(("holds/", "releasing")) and fix == "move it away"
        copies = [kept for other, kept in files.items() if is_set_aside and other.startswith(f"{path}.unreadable")]
        assert text in (files.get(path), *copies)


@pytest.fixture(scope="module")
def server():
    with Cluster() as cluster:
        built = Server(cluster)
        built.build()
        yield built


def places(value, above=()):
    """Return the path of every value below this one."""
    keys = value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ()
    return [path for key in keys for path in ((*above, key), *places(value[key], (*above, key)))]


def checked_places(name, text):
    return [path for path in places(json.loads(text)) if not SETTINGS.match(f"{name}:" + "/".join(map(str, path)))]


def replaced(text, place, replacement):
    record = json.loads(text)
    reduce(getitem, place[:-1], record)[place[-1]] = MARK
    return json.dumps(record).replace(f'"{MARK}"', replacement)


def test_every_state_file_is_covered(server):
    on_host = {path.removeprefix(f"{STATE}/") for path in server.files if path.startswith(f"{STATE}/")}
    never_parsed = {"package-index", "restore-holds.py", "match-fabric-manager.py"}
    assert on_host - {*never_parsed, *TRANSIENT} == set(CONVERGED)
    source = "".join(path.read_text(encoding="utf-8") for path in (TOP / "plugins/module_utils").rglob("*.py"))
    in_code = set(re.findall(r'STATE}/([\w-]+\.json)"', source))
    # A damaged record of Docker's keys only costs a warning, and one of downloads another download. The join record is
    # signed (see tests/unit/trust/test_acceptance.py), and the content of the last is never read.
    others = {"docker-keys.json", "join-record.json", "package-downloads.json", "quarantine.json"}
    assert in_code - {*NAMES, *WITHOUT_SAMPLE, *REWRITTEN} == others


@pytest.mark.sampled
@pytest.mark.parametrize("name", WITHOUT_SAMPLE)
def test_a_truncated_or_newer_file_without_a_sample_is_reported(server, name):
    server.assert_reported_and_kept(name, '{"version": 1, "')
    server.assert_reported_and_kept(name, '{"version": 2}', fix="Upgrade")


@pytest.mark.parametrize("name", NAMES)
def test_the_undamaged_file_is_accepted(server, name):
    messages, _files = server.run_with(name, server.original(name), writes=False)
    assert [message for message in messages if "is not a valid state file" in message] == []


@pytest.mark.sampled
@pytest.mark.parametrize("name", NAMES)
def test_a_file_of_a_newer_release_is_reported(server, name):
    server.assert_reported_and_kept(name, replaced(server.original(name), ("version",), "3"), fix="Upgrade")


@pytest.mark.sampled
@sweep(6)
@pytest.mark.parametrize("name", NAMES)
def test_a_damaged_file_is_reported(server, name, stride):
    text, choose = server.original(name), random.Random(name).choice
    at = choose(range(len(text.rstrip())))
    damaged = [
        replaced(text, choose(checked_places(name, text)), WRONG_SHAPE),
        text[:at],
        f"{text[:at]}\udcff{text[at:]}",
        *(replaced(text, choose(places(json.loads(text))), value) for value in BEYOND_LIMITS),
    ]
    for content in sample(damaged, stride, NAMES.index(name)):
        server.assert_reported_and_kept(name, content)


@pytest.mark.sampled
@sweep(5)
@pytest.mark.parametrize("name", NAMES)
def test_an_odd_value_anywhere_gives_no_traceback(server, name, stride):
    """The file may still be valid, and a pass would then change the host. Status plans the same pass instead."""
    text, choose = server.original(name), random.Random(name).choice
    odd = [replaced(text, choose(places(json.loads(text))), value) for value in (WRONG_SHAPE, *POSSIBLY_VALID)]
    for content in sample(odd, stride, NAMES.index(name)):
        server.run_with(name, content, writes=False)


@pytest.mark.parametrize("name", NAMES)
def test_a_wrong_shape_is_found_at_every_depth(server, name):
    path, text = f"{STATE}/{name}", server.original(name)
    for place in checked_places(name, text):
        host = FakeHost({path: replaced(text, place, WRONG_SHAPE)})
        assert path in " ".join((*doctor_host.probe_records(host).errors, *state_errors(host))), place
