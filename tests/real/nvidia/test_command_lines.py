# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Every nvidia-smi command line that the collection can issue runs through the real program."""

from __future__ import annotations

import ast
import re
from pathlib import Path
from types import SimpleNamespace

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.health.assessment import assess
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.fabric import fabric_states
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.nvlink import Links, read_links
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi import client as smi_probe
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi.per_gpu import is_drained
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.mig_layout import plan as mig_layout
from tests.gpu import real_smi
from tests.gpu.model import Process
from tests.real.nvidia.hosts import RealSmiHost
from tests.unit.fakes.promises import converge_unit
from tests.unit.gpu.test_gpu_hosts import A100, H100, MIG, MPS, SETTINGS, SHARING, converge, facts

PLUGINS = Path(__file__).parents[3] / "plugins"
USES_SMI = re.compile(r"\bsmi", re.IGNORECASE)
OPTION = re.compile(r"(?<!\S)--?[A-Za-z][\w-]*")
# What looks like options of nvidia-smi in the same files, but is not.
FOREIGN = [
    *({"-k"}, {"--default-runtime"}),  # modinfo and dockerd
    *({"-d"}, {"-c"}, {"-c", "-t"}),  # the MPS daemon and sh
    *({"--version"}, {"--format", "--device-name-strategy"}, {"--format", "-L"}),  # nvidia-ctk and stat
    *({"-server"}, {"-dkms"}, {"-support"}, {"-me"}),  # suffixes of packages and profiles
    *({"--value", "--property"}, {"-Pk"}),  # systemctl and df
    *({"--output", "--no-pager", "--quiet"}, {"--unit"}, {"--lines"}),  # journalctl
    *({"-namespace"}, {"-id"}, {"-qx", "-c"}),  # containerd's shim, and grep under sh
    *({"-C", "-gi"}, {"-cgi", "-cci"}),  # the patterns that read bcd-mig.service
    {"--persistence-mode", "--no-persistence-mode"},  # nvidia-persistenced
    {"-resource"},  # bcd's device plugin
    {"--add-runtime"},  # dockerd
    {"--restart"},  # docker
    {"--whatprovides"},  # dnf
    {"--vm"},  # systemd-detect-virt
]


def literals(tree):
    """Yield the strings of each expression that can build a command line or a list of query fields."""
    for node in ast.walk(tree):
        if isinstance(node, (ast.Tuple, ast.List, ast.Call)):
            parts = node.args if isinstance(node, ast.Call) else node.elts
            yield [part.value for part in parts if isinstance(part, ast.Constant) and isinstance(part.value, str)]
        elif isinstance(node, ast.JoinedStr):
            yield [" ".join(part.value for part in node.values if isinstance(part, ast.Constant))]


def required_words(source):
    """Yield the sets of options, and of query fields, that the source puts on one command line."""
    tree = ast.parse(source)
    for strings in literals(tree):
        commands = [text for text in strings if text.strip().startswith(("-", "Exec"))]
        options = {option for text in commands for option in OPTION.findall(text)}
        if options and options not in FOREIGN:
            yield options
    for node in ast.walk(tree):
        if isinstance(node, ast.Tuple) and re.search(r"^\((\*\S*_FIELDS|'index'|'gpu_uuid'),", ast.unparse(node)):
            yield {part.value for part in node.elts if isinstance(part, ast.Constant)}


def uncovered(source, command_lines):
    ran = [set(re.split("[ =,]", " ".join(line))) for line in command_lines]
    return [words for words in required_words(source) if not any(words <= line for line in ran)]


def use_every_feature(branch, monkeypatch):
    host = RealSmiHost(branch, [A100, H100])
    machine = host.machine

    machine.cards[0].nvlinks, machine.cards[1].nvlinks = "101", "00"
    assert list(read_links(host).values()) == [Links((0, 2), (1,)), Links()]

    machine.cards[1].processes.append(Process(4242, "python3", memory_mib=20480))
    assert smi_probe.used_memory(host) == {(machine.cards[1].uuid, 4242): 20480}
    machine.cards[1].processes.clear()

    converge(SETTINGS, host, {"powerLimitWatts": 300})
    assert [part.settings for part in SETTINGS.gather(host, None).parts] == [{"powerLimitWatts": 300}, {"ecc": True}]
    converge_unit(SETTINGS, host, {"ecc": False})
    assert [(card.power, card.ecc_pending) for card in machine.cards] == [(300, False)] * 2

    converge(SHARING, host, MPS)
    machine.cards[0].compute_mode = "DEFAULT"
    converge(SHARING, host, MPS)
    assert [card.compute_mode for card in machine.cards] == ["EXCLUSIVE_PROCESS"] * 2
    converge(SHARING, host, None)
    assert [card.compute_mode for card in machine.cards] == ["DEFAULT"] * 2

    assert host.ask(("nvidia-smi", "-i", "1", "-pm", "0")).rc == 0  # the options of the vfio unit's step
    assert [(card.persistence, card.power) for card in machine.cards] == [(True, 300), (False, 700)]
    converge(SETTINGS, host, {"powerLimitWatts": 300, "gpus": [{"select": {"index": 1}, "powerLimitWatts": 350}]})
    host.boot()
    assert [(card.persistence, card.power) for card in machine.cards] == [(True, 300), (True, 350)]
    converge(SETTINGS, host, None)

    machine.drm = True  # it keeps the A100 open, so the new mode needs --gpu-reset
    for layout, instances in [
        ("1c.3g.40gb:3,2g.20gb", ["2g.20gb", "3g.40gb: 1c 1c 1c"]),
        ("1c.3g.40gb:2", ["3g.40gb: 1c 1c"]),
        ("1c.3g.40gb:2,1g.10gb", ["1g.10gb", "3g.40gb: 1c 1c"]),
    ]:
        converge(MIG, host, {"layout": layout})
        host.boot()
        assert machine.instances(0) == machine.instances(1) == instances
    assert [gpu["layout"] for gpu in facts(host)["gpus"]] == ["1c.3g.40gb:2,1g.10gb"] * 2
    converge(MIG, host, {"layout": "off"})

    assert not is_drained(host, machine.cards[0].pci)
    drained = Answer(*real_smi.run(host.folder, machine, ("drain", "-p", "0000:ff:00.0", "-q")))
    assert is_drained(SimpleNamespace(ask=lambda *_query: drained), "00000000:FF:00.0")

    machine.cards[1].dead = "fields"  # the others are then queried one at a time
    assert [finding.code for finding in assess(host).findings] == ["gpu-lost"]
    machine.cards[1].dead = ""

    # Older drivers get no placements, and one query for each unit. They report the fabric only in XML.
    monkeypatch.setattr(mig_layout, "EXPLICIT_STARTS_SINCE", 999)
    monkeypatch.setattr(smi_probe, "_shared_queries", lambda _host: ())
    converge(MIG, host, {"layout": "3g.40gb"})
    assert machine.instances(0) == ["3g.40gb"]
    converge(MIG, host, {"layout": "off"})
    converge(SETTINGS, host, {"powerLimitWatts": 250})
    converge(SHARING, host, MPS)
    machine.cards[1].fabric = "Completed"
    assert facts(host)["fabric"]["gpus"] == {machine.cards[1].uuid: {"state": "Completed", "status": "Success"}}
    monkeypatch.setattr(f"{fabric_states.__module__}.FABRIC", ("index", "unknown.field"))
    assert [state[1:] for state in fabric_states(host)] == [(None, None), ("Completed", "Success")]
    return host.command_lines


def test_every_command_line_in_the_source_has_run(branch, monkeypatch):
    """If this fails after you add a command line, make use_every_feature reach it, and extend the mock for it."""
    command_lines = use_every_feature(branch, monkeypatch)
    sources = {str(path.relative_to(PLUGINS)): path.read_text() for path in PLUGINS.rglob("*.py")}
    missing = {name: uncovered(source, command_lines) for name, source in sources.items() if USES_SMI.search(source)}
    assert {"module_utils/units/mig_layout/steps.py", "module_utils/nvidia/mig/probe.py"} <= set(missing)
    assert {name: words for name, words in missing.items() if words} == {}

    for new_code, words in [
        ('run((SMI, "-i", gpu.selector, "-lgc", "1"))', {"-i", "-lgc"}),
        ('ask(host, "mig", "-lgi", "-ci", "0")', {"-lgi", "-ci"}),
        ('f"ExecStart={smi} -lgc {clock}"', {"-lgc"}),
        ('FIELDS = (*IDENTITY_FIELDS, "clocks.sm")', {"clocks.sm"}),
    ]:
        assert uncovered(new_code, command_lines) == [words]
