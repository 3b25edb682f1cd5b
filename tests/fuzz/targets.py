# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The fuzz targets. Each checks one parser on arbitrary bytes, against a reference or a round trip where there is one.

A target may raise the errors that it is registered with: those are the parser's documented refusals. Any other
exception is a finding.
"""

from __future__ import annotations

import datetime
import json
import math
import socket
from collections.abc import Callable
from contextlib import suppress
from typing import NamedTuple

import tomllib
import yaml

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import grpc
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.unit_names import ORDER
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused, StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import canonical_json as canonical
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import (
    cmdline,
    cpulist,
    openpgp,
    package_sources,
    strict_json,
    toml,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import yaml_subset as block_yaml
from ansible_collections.bettercompute.bcd.plugins.module_utils.holds import assignment
from ansible_collections.bettercompute.bcd.plugins.module_utils.limits import limit_error
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia import pod_resources
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mig import probe as mig
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.mig.layout_syntax import parse_layout
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.smi import client as smi_lists
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot import grub
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kernel import modprobe, parameters
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import kubeconfig
from ansible_collections.bettercompute.bcd.plugins.module_utils.trust import der
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import normalize
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.hugepages import boot_arguments
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.k8s_join.swap import sources
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.settings import settings_module
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet import label_expression
from tests.fuzz import seeds
from tests.kubelet import pods
from tests.unit.fakes.package_sources import KEY, OTHER_KEY

ARGUMENTS = (("iommu=pt",), ("hugepagesz=1G", "hugepages=4"))


class Target(NamedTuple):
    check: Callable
    seeds: list[bytes]
    refusals: tuple[type[Exception], ...]
    binary: bool

    def accepts(self, data):
        """Run the check, and return False if the parser refuses the input. Text is decoded as `Host.read` does it."""
        try:
            self.check(data if self.binary else data.decode("utf-8", "surrogateescape"))
        except self.refusals:
            return False
        return True


TARGETS: dict[str, Target] = {}


def target(examples, *refusals):
    def register(check):
        binary = isinstance(examples[0], bytes)
        encoded = examples if binary else [example.encode() for example in examples]
        TARGETS[check.__name__] = Target(check, encoded, refusals, binary)
        return check

    return register


def leaves(value):
    if isinstance(value, (dict, list)):
        return [leaf for item in (value.values() if isinstance(value, dict) else value) for leaf in leaves(item)]
    return [value]


def same(one, other):
    """Compare values so that 1, 1.0 and true differ, and NaN equals itself."""
    return json.dumps(one, sort_keys=True, default=repr) == json.dumps(other, sort_keys=True, default=repr)


@target(seeds.PACKAGE_SOURCES)
def package_source_files(text):
    files = dict.fromkeys(("a.list", "b.sources", "c.repo"), text)
    for program in ("apt-get", "dnf", "zypper"):
        assert set(package_sources.failing_files(program, text, files)) <= files.keys()


@target(seeds.TOML, Refused)
def toml_file(text):
    try:
        expected = tomllib.loads(text)
    except (ValueError, RecursionError):
        expected = None
    comparable = expected is not None and not limit_error(expected)
    if comparable and any(isinstance(leaf, (datetime.date, datetime.time)) for leaf in leaves(expected)):
        comparable = False
    try:
        table = toml.parse(text, "file")
    except Refused as error:
        assert not comparable or "digits" in error.message, "tomllib accepts this"  # noqa: PT017
        raise
    assert expected is not None, "tomllib refuses this"
    assert same(table, expected)
    assert same(tomllib.loads(toml.render(table)), table)


@target(seeds.YAML, Refused)
def yaml_subset(text):
    assert same(block_yaml.parse(text, "file"), yaml.safe_load(text))


@target([text.encode() for text in seeds.JSON], ValueError)
def strict_json_text(data):
    value = strict_json.parse(data)
    assert same(value, json.loads(data))
    assert all(math.isfinite(leaf) for leaf in leaves(value) if isinstance(leaf, float))


@target([seeds.JSON[0].encode()], ValueError)
def canonical_json(data):
    value = canonical.parse(data)
    assert json.dumps(value, ensure_ascii=False, separators=(",", ":"), sort_keys=True).encode() == data


@target([seeds.certificate()], ValueError)
def certificate_fields(data):
    assert len(kubeconfig.parse_certificate(data).pin) == 64


@target([seeds.certificate()], ValueError, LookupError)
def certificate_details(data):
    pss = der.read_details(data).pss
    assert pss is None or pss.salt_length >= 0


@target([seeds.grpc_response()], grpc.BadResponse)
def grpc_response(data):
    ours, server = socket.socketpair()
    with ours:
        with server:
            server.sendall(data[:65536])
        assert len(grpc._call(grpc._Stream(ours, math.ldexp(1, 31)), "/a/B", b"")) < len(data)


@target([pods.listed([seeds.POD])], ValueError)
def pod_resources_protobuf(data):
    assert all("/" in use.pod for use in pod_resources.parse_list_response(data))


@target([pods.checkpoint([seeds.POD])], ValueError, RecursionError)
def kubelet_checkpoint(text):
    assert all(use.uid for use in pod_resources.parse_device_checkpoint(text))


@target(["0-3,8,16-N:2/4"], Refused)
def cpu_list(text):
    try:
        cpus = cpulist.parse(text, last=63)
    except ValueError as error:
        assert "set_int_max_str_digits" not in str(error)  # noqa: PT017
        raise Refused(str(error)) from None
    assert cpulist.parse(cpulist.render(cpus)) == cpus


@target(['root=UUID=1 ro a="b c" default_hugepagesz=1G hugepagesz=2M hugepages=0:16,1:8 -- x'])
def kernel_command_line(line):
    boot_arguments.reserved_pages(line)
    missing = cmdline.missing_groups(line, ARGUMENTS)
    longer = cmdline.edit_cmdline(line, (), missing)
    assert not cmdline.missing_groups(longer, ARGUMENTS)
    assert cmdline.edit_cmdline(longer, missing, ()) == line


@target(['GRUB_TIMEOUT=5\nGRUB_CMDLINE_LINUX="quiet" # note\n', "GRUB_CMDLINE_LINUX='a'\nif x; then . /b; fi\n"])
def grub_defaults(text):
    grub.overwrites_variable(text)
    added = grub.with_arguments(text, (), ARGUMENTS)
    assert not cmdline.missing_groups(grub.value(added), ARGUMENTS)
    assert grub.with_arguments(added, (), ARGUMENTS) == added


@target(["UUID=1 / ext4 defaults 0 1\n/my\\040swap none swap sw 0 0\nLABEL=s none swap noauto\n"])
def fstab_file(text):
    lines = sources.swap_lines(text)
    assert len(sources.swap_devices(text)) == len(lines)
    off = sources.comment_out_swap(text)
    assert not sources.swap_lines(off)
    assert sources.MARK in text or sources.uncomment_swap(off, lines) == text


@target(['options kvm-intel nested=1 a="b c" \\\n  mask=0x10 mode=0660\nblacklist nouveau\n'])
def modprobe_file(text):
    for line in modprobe.parse_modprobe("file", text):
        options = modprobe.parse_options(line.rest)
        assert modprobe.parse_options(" ".join(modprobe.split_options(line.rest))) == options
        for _name, value in options:
            assert modprobe.same_value(value, "16") == modprobe.same_value("16", value)


@target(["# note\nvm.swappiness = 0x10\n-net/ipv4/ip_local_reserved_ports=80,8000-8100\n"])
def sysctl_file(text):
    for value in parameters.parse_file(text).values():
        parameters.same_value(value, "16")
        assert parameters.same_value(value, value)


@target(["all-1g.10gb", "3g.40gb+1g.10gb:4", "1c.2g.20gb:2, 1g.10gb+me"], Refused)
def mig_layout(text):
    layout = parse_layout(text, "layout")
    assert all(profile.compute <= profile.slices for profile, _count in layout.devices)
    assert parse_layout(f" {text} ", "layout") == layout


def listing(name, parse, *argv):
    def check(text):
        assert len(parse(text)) <= len(text.splitlines())

    check.__name__ = name
    target(seeds.smi_output(*argv), StepFailed)(check)


listing("smi_list", smi_lists.parse_list, "-L")
listing("smi_gpu_instances", mig.parse_lgi, "-lgi")
listing("smi_compute_instances", mig.parse_lci, "-lci")
listing("smi_profiles", mig.parse_lgip, "-lgip")
listing("smi_placements", mig.parse_lgipp, "-lgipp")


@target([f"0, {seeds.GPU}, NVIDIA A100, PCIe\n"], StepFailed)
def smi_query(text):
    for row in smi_lists.parse_csv(text, ("index", "uuid", "name")):
        assert int(row["index"]) >= 0 if row["index"].isdecimal() else row["index"]


@target(["gpu.count >= 8 and not (site in ['a', b] or tier != \"x\")"], ValueError)
def label_expressions(text):
    labels = {"gpu.count": 8, "site": "a", "tier": True}
    result = label_expression.matches(label_expression.parse(text), labels)
    with suppress(ValueError):  # the negation may be too long or too deep
        assert label_expression.matches(label_expression.parse(f"not ({text})"), labels) != result


def json_object(text):
    with suppress(ValueError):
        value = strict_json.parse(text.encode())
        if isinstance(value, dict):
            return value
    raise Refused("not a JSON object")


@target(seeds.SETTINGS, Refused)
def unit_settings(text):
    for unit, settings in normalize.normalize_units(json_object(text)).items():
        if unit in ORDER and isinstance(settings, dict):
            settings_module(unit).check(settings)
            assert same(normalize.normalize_settings(unit, settings), settings)


@target(seeds.ASSIGNMENTS, Refused)
def assignments(text):
    given = json_object(text)
    assert len(assignment.check(given).assignments) <= len(given.get("assignments", ()))


@target(list(openpgp.read_keys(KEY + OTHER_KEY).values()), ValueError)
def openpgp_keys(data):
    for fingerprint, packets in openpgp.read_keys(openpgp.armour(data)).items():
        assert openpgp.read_keys(openpgp.armour(packets)) == {fingerprint: packets}
        assert all(expiry > 0 for expiry in openpgp.signing_expiries(packets))
