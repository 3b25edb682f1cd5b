# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The contract between ansible_internals/variable_scopes.py and ansible-core: who passes a variable, and its name."""

from __future__ import annotations

import json

import pytest

from tests.sim import controller

pytestmark = pytest.mark.oldest_core

NAMED = {"units": "the call's", "bcd_writer": "database"}
UNNAMED = {"units": "the call's"}


def probe(name, **arguments):
    return {"name": name, "internals": {"case": "writer", **arguments}}


def call(how, name, variables, role="probe"):
    return {f"{how}_role": {"name": role}, "vars": {"label": name, **variables}}


def play(*tasks, **keywords):
    return {"hosts": "one", "gather_facts": False, "tasks": list(tasks), **keywords}


ROLES = {
    "probe/tasks": [probe("{{ label }}")],
    "wrapper/tasks": [{"include_role": {"name": "probe"}}],
    "importer/tasks": [{"import_role": {"name": "probe"}}],
    "passer/tasks": [{"include_role": {"name": "probe"}, "vars": {"units": "the inner call's"}}],
    "exporter/tasks": [{"include_role": {"name": "probe"}, "vars": UNNAMED}],
    "exporter/vars": {"bcd_writer": "exported"},
}
PLAYS = [
    play(
        probe("inventory"),
        {**probe("task"), "vars": NAMED},
        {**probe("extra variable", input="extra"), "vars": {"extra": "from -e", "bcd_writer": "database"}},
        call("include", "include", NAMED),
        call("include", "template", {**NAMED, "bcd_writer": "{{ inventory_hostname }}-db"}),
        call("include", "same value", {**NAMED, "units": "the inventory's"}),
        call("include", "unnamed", UNNAMED),
        call("include", "only a name", {"bcd_writer": "database"}),
        call("include", "wrapper", NAMED, role="wrapper"),
        call("include", "outer role", NAMED, role="passer"),
        call("include", "role's vars", {}, role="exporter"),
    ),
    play(call("import", "import", NAMED), call("import", "second import", UNNAMED)),
    play(roles=[{"role": "probe", "vars": {"label": "entry", **NAMED}}]),
    play(roles=[{"role": "probe", "label": "parameters", **NAMED}]),
    play(roles=[{"role": "importer", "vars": {"label": "wrapper's entry", **NAMED}}]),
    play(probe("play's vars"), vars=NAMED),
    {"import_playbook": "shipped.yml", "vars": {"label": "import's vars", **NAMED}},
    play(
        {"set_fact": {"bcd_writer": "shadow", "fact": "a fact"}},
        {"set_fact": {"cached": "a cached fact", "cacheable": True}},
        {"include_vars": "included.yml"},
        {"debug": {"msg": "a result"}, "register": "registered"},
        probe("shadowed name"),
        *(probe(name, input=name) for name in ("fact", "cached", "included", "registered")),
        *(probe(f"shipped {name}", input=name, is_shipped=True) for name in ("fact", "cached", "included", "units")),
        {**probe("fact over a call", input="fact"), "vars": {"fact": "the call's", "bcd_writer": "database"}},
    ),
    {"import_playbook": "shipped.yml", "vars": {"label": "import's shadowed name", **NAMED}},
]
WRITERS = {
    "inventory": "inventory site",
    "task": "play database",
    "extra variable": "inventory site",
    "include": "play database",
    "template": "play one-db",
    "same value": "play database",
    "unnamed": "play",
    "only a name": "inventory site",
    "wrapper": "play database",
    "outer role": "play",
    "role's vars": "play",
    "import": "play database",
    "second import": "play",
    "entry": "play database",
    "parameters": "play database",
    "wrapper's entry": "play database",
    "play's vars": "play",
    "import's vars": "inventory database",
    "shadowed name": "inventory site",
    "fact": "play",
    "cached": "play",
    "included": "play",
    "registered": "play",
    "shipped fact": "play",
    "shipped cached": "play",
    "shipped included": "play",
    "shipped units": "inventory site",
    "fact over a call": "play",
    "import's shadowed name": "inventory database",
}


@pytest.fixture(scope="module")
def played(tmp_path_factory):
    folder = tmp_path_factory.mktemp("scopes")
    own = dict.fromkeys(("units", "fact", "cached", "included", "registered"), "the inventory's")
    files = {
        "hosts.json": {"all": {"hosts": {"one": {**own, "bcd_writer": "site", "ansible_connection": "local"}}}},
        "play.yml": PLAYS,
        "shipped.yml": [play(probe("{{ label }}", is_shipped=True))],
        "included.yml": {"included": "a file's"},
        **{f"roles/{name}/main.yml": content for name, content in ROLES.items()},
    }
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(json.dumps(content))
    settings = {"ANSIBLE_ACTION_PLUGINS": f"{controller.HERE}/action_plugins"}
    extra = ("-e", json.dumps({"extra": "from -e"}))
    return controller.playbook(str(folder), "hosts.json", "play.yml", *extra, as_json=True, variables=settings)


def test_each_input_has_its_writer(played):
    assert played.rc == 0, played.out + played.err
    observed = [task["result"]["observed"] for task in played.events()["tasks"] if task["action"] == "internals"]
    assert dict(zip(WRITERS, observed, strict=True)) == WRITERS


def test_only_a_name_that_counts_for_nothing_gets_a_warning(played):
    warnings = " ".join((played.out + played.err).split())  # a newer ansible-core adds them to the task's result
    for case in ("only a name", "outer role", "role's vars", "play's vars", "shadowed name"):
        assert f"vars that pass {case} to the role" in warnings
    for case in ("inventory", "include", "unnamed", "wrapper", "second import", "entry", "import's vars"):
        assert f"vars that pass {case} to the role" not in warnings
