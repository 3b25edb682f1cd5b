# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the public interface of a version as a user would, and find what a later version breaks.

The sources are ansible-doc, `bcd --help`, meta/runtime.yml, the roles' defaults and the JSON schemas. A surface is a
tree of dictionaries. Its leaves are either sets, which may grow, or other values, which must stay equal.
"""

from __future__ import annotations

import json
import re

import yaml

from tests.compat.versions import controller

COLLECTION = "bettercompute.bcd"
PLUGIN_TYPES = ("module", "filter", "lookup", "inventory", "callback")
ANY = "any value"  # the choices of an option that has no list of choices
PROPERTIES = {"type", "types", "elements", "required", "default", "choices", "takes_value", "*"}  # of a named thing


def read_surface(version):
    dump = version.python("-m", "ansible", "doc", "--metadata-dump", "--no-fail-on-errors", COLLECTION)
    documented = json.loads(dump)["all"]
    source = version.source
    runtime = yaml.safe_load((source / "meta/runtime.yml").read_text())
    return {
        **{kind: {name: _plugin(entry) for name, entry in _own(documented[kind])} for kind in PLUGIN_TYPES},
        "role": {name: _role(entry, source / "roles" / name) for name, entry in _own(documented["role"])},
        "playbook": {path.stem for path in source.glob("playbooks/*.yml")},
        "requires_ansible": runtime["requires_ansible"],
        "action_group": {
            name: {member for member in members if isinstance(member, str)}
            for name, members in runtime["action_groups"].items()
        },
        "schema": {path.name: _schema_file(path) for path in source.glob("docs/*.schema.json")},
        "program": _program(version),
    }


def find_breaks(old, new, path=()):
    """Yield one line for each difference that can break a program written against `old`."""
    where, key = "/".join(path), path[-1] if path else None
    if isinstance(old, dict) and isinstance(new, dict):
        for name in old:
            if name in new:
                yield from find_breaks(old[name], new[name], (*path, name))
            else:
                yield f"{where}/{name}: removed"
        if key == "options":
            yield from (
                f"{where}/{name}: new and required" for name in new if name not in old and new[name]["required"]
            )
    elif isinstance(old, set) and isinstance(new, set):
        yield from (f"{where}: {member} removed" for member in sorted(old - new))
    elif old != new and (key, new) not in (("required", False), ("choices", ANY)):
        yield f"{where}: changed from {old} to {new}"


def subject_of(line):
    """Return the name of the plugin, option, key or value that a line of `find_breaks` is about."""
    where, _, change = line.partition(": ")
    parts = where.split("/")
    if len(parts) == 2 and parts[0] in ("filter", "lookup"):  # a template calls it only by its full name
        return f"{COLLECTION}.{parts[1]}"
    if change.endswith(" removed") and parts[-1] != "types":
        return change.removesuffix(" removed").strip('"')
    while parts[-1] in PROPERTIES:
        parts.pop()
    return parts[-1].lstrip(".")


def _own(entries):
    """Return the collection's public entries."""
    prefix = f"{COLLECTION}."
    own = [(name.removeprefix(prefix), entry) for name, entry in entries.items() if name.startswith(prefix)]
    return [(name, entry) for name, entry in own if not name.startswith("_")]


def _plugin(entry):
    assert not entry.get("error"), entry["error"]
    doc = entry["doc"]
    positional = doc.get("positional") or []
    if isinstance(positional, str):
        positional = positional.split(",")
    return {
        "options": read_options(doc.get("options")),
        "returns": _returns(entry.get("return")),
        "positional": {str(position): name.strip() for position, name in enumerate(positional)},
        "attributes": {name: attribute["support"] for name, attribute in doc.get("attributes", {}).items()},
    }


def read_options(options):
    return {
        name: {
            "type": option.get("type", "str"),
            "elements": option.get("elements"),
            "required": bool(option.get("required")),
            "default": json.dumps(option.get("default"), sort_keys=True),
            "choices": set(map(str, option.get("choices") or ())) or ANY,
            "aliases": set(option.get("aliases", ())),
            "env": {entry["name"] for entry in option.get("env", ())},
            "vars": {entry["name"] for entry in option.get("vars", ())},
            "ini": {f"{entry['section']}.{entry['key']}" for entry in option.get("ini", ())},
            "options": read_options(option.get("suboptions") or option.get("options")),
        }
        for name, option in (options or {}).items()
    }


def _returns(keys):
    return {
        name: {
            **{field: key[field] for field in ("type", "elements") if field in key},
            "contains": _returns(key.get("contains")),
        }
        for name, key in (keys or {}).items()
    }


def _role(entry, folder):
    file = folder / "defaults/main.yml"
    defaults = (yaml.safe_load(file.read_text()) if file.exists() else None) or {}
    return {
        "entry_points": {
            name: {"options": read_options(spec.get("options"))} for name, spec in entry["entry_points"].items()
        },
        "defaults": {name: json.dumps(value, sort_keys=True) for name, value in defaults.items()},
    }


def _schema_file(path):
    """Return the types, values and properties of a JSON schema. References are followed, so layout does not count."""
    document = json.loads(path.read_text())

    def merge(node, into, followed):
        if not isinstance(node, dict):
            return
        reference = node.get("$ref", "")
        if reference.startswith("#/") and reference not in followed:
            target = document
            for part in reference.split("/")[1:]:
                target = target[part]
            merge(target, into, {*followed, reference})
        if "type" in node:
            into.setdefault("types", set()).update([node["type"]] if isinstance(node["type"], str) else node["type"])
        for value in [node["const"]] if "const" in node else node.get("enum", ()):
            into.setdefault("values", set()).add(json.dumps(value))
        children = [(f".{name}", child) for name, child in node.get("properties", {}).items()]
        children += [("*", node[key]) for key in ("items", "additionalProperties") if isinstance(node.get(key), dict)]
        for name, child in children:
            merge(child, into.setdefault(name, {}), followed)
        for alternative in (*node.get("oneOf", ()), *node.get("anyOf", ()), *node.get("allOf", ())):
            merge(alternative, into, followed)

    merged = {}
    merge(document, merged, set())
    return merged


def _program(version):
    """Return the flags, subcommands and exit statuses of bcd. Pass it only --help: it would converge this machine."""
    program = version.scratch / "bcd.pyz"
    [lookup] = version.source.glob("plugins/lookup/*program.py")
    built = f"{{{{ lookup('{COLLECTION}.{lookup.stem}').path }}}}"
    version.play([{"ansible.builtin.command": {"argv": ["cp", built, str(program)]}}], controller())
    usage = version.python(program, "--help")
    statuses = " ".join(usage.partition("exit status:")[2].split())
    return {
        "flags": _flags(usage),
        "exit_status": {number: meaning.strip() for number, meaning in re.findall(r"(\d+) ([a-z ]+)", statuses)},
        "subcommands": {
            name: _flags(version.python(program, name, "--help"))
            for name in re.findall(r"^    ([a-z][\w-]*)(?:  |$)", usage, re.MULTILINE)
        },
    }


def _flags(usage):
    flags = {}
    for line in re.findall(r"^  (-\S.*?)(?:  .*)?$", usage, re.MULTILINE):
        value = re.search(r" (?:\{(.*?)\}|[A-Z_]+)$", line)
        choices = set(value[1].split(",")) if value and value[1] else ANY
        for flag in re.findall(r"(?:^|, )(--?[\w-]+)", line):
            flags[flag] = {"takes_value": bool(value), "choices": choices}
    return flags
