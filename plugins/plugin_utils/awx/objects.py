# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Compute the AWX API calls that bring objects to their declared state, and explain failed calls.

A declared object is a mapping with these keys:

* `id`: the name by which other objects refer to it.
* `kind`: the last segment of its list's path, such as `job_templates`.
* `find`: the fields that identify it. `names` instead declares one object for each name, with the id `kind:name`.
* `fields`: its other fields.
* `exists: true`: it is looked up and never created. `declared: false`: it is skipped.
* `survey`, `credentials` (the whole list, or "unmanaged") and `edges` (by relationship), if its kind has them.
* `of`: for an approval, which has no `find`, the node that it belongs to.

In a field of REFERENCES, `@id` stands for that object's number in AWX. The number is 0 if check mode would create
the object, and None if it is not declared, which leaves the field unchanged. `@id.approval` is a node's approval, or
0. An object in another organization than the one in `fields` is refused.

Objects come in levels, and refer to objects of earlier levels. Edges and credentials may also refer to their own
level.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlencode

from ...module_utils.formats.redaction import strip_logins

REFERENCES = frozenset(
    "organization project inventory source_project credential execution_environment unified_job_template "
    "workflow_job_template".split()
)
# Numeric fields, which older Ansible renders as text.
NUMBER_FIELDS = frozenset(
    "forks job_slice_count timeout verbosity scm_update_cache_timeout update_cache_timeout".split()
)
# Fields that the API stores as text, even if they hold a mapping.
TEXT_FIELDS = frozenset(("extra_vars", "source_vars", "variables"))
EDGES = ("success_nodes", "failure_nodes", "always_nodes")
Call = dict[str, Any]  # method, path below the API's root, body, and a description as `says`

STATUS_HINTS = {
    401: "Check bcd_awx_token, or bcd_awx_username and bcd_awx_password.",
    403: "Use an account that is an administrator of the organization.",
    404: "Check bcd_awx_api (/api/controller/v2 behind a platform gateway), and that AWX is 21.2 or newer.",
}


def describe_object(wanted: Mapping[str, Any]) -> str:
    """Return an object's kind and name for a message: `job template "bcd converge"`."""
    kind = str(wanted["kind"]).replace("inventories", "inventorys").replace("_", " ")[:-1]
    own = {**(wanted.get("find") or {}), **(wanted.get("fields") or {})}
    return f'{kind} "{own.get("name", own.get("identifier", wanted["id"]))}"'


def resolve_reference(reference: Any, ids: Mapping[str, Any]) -> int | None:
    """Return the AWX number for `@id`, or None if that object is not declared. Raises ValueError for an unknown id."""
    name = str(reference)[1:]
    if not str(reference).startswith("@") or name not in ids:
        raise ValueError(
            f"Unknown reference {reference}. The objects declared before it are: {', '.join(ids) or 'none'}."
        )
    return None if ids[name] is None else int(ids[name])


def request_body(fields: Mapping[str, Any], ids: Mapping[str, Any]) -> dict[str, Any]:
    """Convert fields to the API's types, leaving out references to objects that are not declared."""
    converted: dict[str, Any] = {}
    for name, value in fields.items():
        if name in REFERENCES and str(value).startswith("@"):
            converted[name] = resolve_reference(value, ids)
            if converted[name] is None:
                del converted[name]
        elif name in NUMBER_FIELDS:
            converted[name] = int(value)
        elif name in TEXT_FIELDS and not isinstance(value, str):
            converted[name] = json.dumps(value, sort_keys=True, ensure_ascii=False) if value else ""
        else:
            # AWX strips text, so the final newline of a YAML block would be a change in every run.
            converted[name] = value.strip() if isinstance(value, str) else value
    return converted


def lookup_path(wanted: Mapping[str, Any], ids: Mapping[str, Any]) -> str:
    """Return the path at which to look the object up, or "" if its parent does not exist yet."""
    if "of" in wanted:
        approval = resolve_reference(f"{wanted['of']}.approval", ids)
        return f"/{wanted['kind']}/{approval}/" if approval else ""
    find = request_body(wanted["find"], ids)
    if any(find.get(name) == 0 for name in REFERENCES):
        return ""
    return f"/{wanted['kind']}/?{urlencode(find)}"


def select_object(wanted: Mapping[str, Any], answer: Any, organization: int | None = None) -> dict[str, Any]:
    """Return the object from a lookup or creation response, or {} if it does not exist.

    If an object with `exists` has several matches, the one in `organization` is taken. Raises ValueError if it is
    missing, if several matches remain, or if the response is not from AWX.
    """
    if answer is None:
        return {}
    if "results" not in answer and "id" not in answer:
        raise ValueError(
            f"The response for {describe_object(wanted)} is not from AWX. Check bcd_awx_url and bcd_awx_api."
        )
    rows = answer.get("results", [answer])
    if len(rows) > 1 and wanted.get("exists"):
        rows = [row for row in rows if row.get("organization") == organization] or rows
    if len(rows) > 1:
        raise ValueError(f"AWX has {len(rows)} matches for {describe_object(wanted)}. Rename all but one.")
    if not rows and wanted.get("exists"):
        raise ValueError(
            f"AWX has no {describe_object(wanted)}, or this account cannot see it. Create it, or use another name."
        )
    return dict(rows[0]) if rows else {}


def creation_call(wanted: Mapping[str, Any], ids: Mapping[str, Any]) -> Call:
    """Return the call that creates the object."""
    fields = {**(wanted.get("find") or {}), **(wanted.get("fields") or {})}
    if wanted["kind"] == "job_templates":
        fields.pop("organization")  # a job template has that of its project
    path = f"/{wanted['kind']}/"
    if "of" in wanted:
        path = f"/workflow_job_template_nodes/{resolve_reference(wanted['of'], ids)}/create_approval_template/"
    return {
        "method": "POST",
        "path": path,
        "body": request_body(fields, ids),
        "says": f"Create {describe_object(wanted)}",
    }


def is_same_value(value: Any, existing: Any) -> bool:
    """Return whether the API's value equals the declared one, which may be text."""
    if isinstance(existing, bool):
        return str(value).lower() == str(existing).lower()
    return value == existing or (value in ("", None) and existing in ("", None))


def field_calls(wanted: Mapping[str, Any], ids: Mapping[str, Any], existing: Mapping[str, Any]) -> list[Call]:
    """Return the call that updates the object's fields, if they differ."""
    fields = request_body(wanted.get("fields") or {}, ids)
    missing = [name for name in fields if name not in existing]
    if missing:
        raise ValueError(
            f"This AWX has no field {', '.join(missing)} in {describe_object(wanted)}. Upgrade to AWX 21.2 or newer."
        )
    changed = {name: value for name, value in fields.items() if not is_same_value(value, existing[name])}
    if "organization" in changed:
        raise ValueError(f"AWX has {describe_object(wanted)} in another organization. Set a different bcd_awx_name.")
    if not changed:
        return []
    says = f"Change {', '.join(changed)} of {describe_object(wanted)}"
    return [{"method": "PATCH", "path": f"/{wanted['kind']}/{existing['id']}/", "body": changed, "says": says}]


def survey_calls(wanted: Mapping[str, Any], existing: Mapping[str, Any], current_survey: Any) -> list[Call]:
    """Return the call that sets the object's survey, if it differs from `current_survey`."""
    if "survey" not in wanted:
        return []
    whole = {"name": "", "description": "", "spec": list(wanted["survey"])}
    if current_survey and {name: current_survey.get(name) for name in whole} == whole:
        return []
    path = f"/{wanted['kind']}/{existing['id']}/survey_spec/"
    return [{"method": "POST", "path": path, "body": whole, "says": f"Set the survey of {describe_object(wanted)}"}]


def link_calls(path: str, wanted: list[int], existing: list[int], what: str) -> list[Call]:
    """Return the calls that update a list of related objects. Removals come first: AWX allows one credential per
    type.
    """
    gone = [each for each in existing if each not in wanted]
    new = [each for each in wanted if each not in existing]
    calls = [
        {"method": "POST", "path": path, "body": {"id": each, "disassociate": True}, "says": f"Remove {what}"}
        for each in gone
    ]
    return calls + [{"method": "POST", "path": path, "body": {"id": each}, "says": f"Add {what}"} for each in new]


def relation_calls(wanted: Mapping[str, Any], ids: Mapping[str, Any], existing: Mapping[str, Any]) -> list[Call]:
    """Return the calls that update the object's credentials and edges."""
    calls: list[Call] = []
    path = f"/{wanted['kind']}/{existing['id']}"
    if wanted.get("credentials", "unmanaged") != "unmanaged":
        have = [int(each["id"]) for each in existing.get("summary_fields", {}).get("credentials", [])]
        want = [resolve_reference(each, ids) or 0 for each in wanted["credentials"]]
        calls += link_calls(f"{path}/credentials/", want, have, f"a credential of {describe_object(wanted)}")
    if "edges" in wanted:
        for edge in EDGES:
            want = [resolve_reference(each, ids) or 0 for each in wanted["edges"].get(edge, [])]
            calls += link_calls(
                f"{path}/{edge}/", want, existing.get(edge, []), f"one of the {edge} of {describe_object(wanted)}"
            )
    return sorted(calls, key=lambda call: "disassociate" not in call["body"])


def update_calls(
    wanted: Mapping[str, Any], ids: Mapping[str, Any], existing: Mapping[str, Any], current_survey: Any = None
) -> list[Call]:
    """Return all calls, in order, that bring an existing object to its declared state."""
    if wanted.get("exists"):
        return []
    return [
        *field_calls(wanted, ids, existing),
        *survey_calls(wanted, existing, current_survey),
        *relation_calls(wanted, ids, existing),
    ]


def calls_after_creation(wanted: Mapping[str, Any], ids: Mapping[str, Any]) -> list[Call]:
    """Return the calls that would follow the creation of a missing object."""
    existing = {**request_body(wanted.get("fields") or {}, ids), "id": 0}
    return [*survey_calls(wanted, existing, None), *relation_calls(wanted, ids, existing)]


def object_numbers(wanted: Mapping[str, Any], existing: Mapping[str, Any]) -> dict[str, int]:
    """Return the numbers that later objects can refer to: the object's own, and that of a node's approval."""
    numbers = {str(wanted["id"]): int(existing.get("id", 0))}
    if str(wanted["kind"]).endswith("_nodes"):
        template = existing.get("summary_fields", {}).get("unified_job_template", {})
        numbers[f"{wanted['id']}.approval"] = (
            int(template["id"]) if template.get("unified_job_type") == "workflow_approval" else 0
        )
    return numbers


def expand_level(level: Sequence[Mapping[str, Any]]) -> list[Mapping[str, Any]]:
    """Return a level's declared objects, with `names` expanded."""
    objects: list[Mapping[str, Any]] = []
    for entry in level:
        if str(entry.get("declared", True)).lower() == "false":
            continue
        if "names" in entry:
            kind = entry["kind"]
            objects += [{**entry, "id": f"{kind}:{name}", "find": {"name": name}} for name in entry["names"]]
        else:
            objects.append(entry)
    return objects


def responses_by_id(results: Any) -> dict[str, Any]:
    """Return AWX's responses by object id, from the registered result of a loop over calls."""
    done = [one for one in (results or {}).get("results", []) if not one.get("skipped")]
    for one in done:
        if not isinstance(one.get("json"), Mapping):
            raise ValueError(
                f"The response from {strip_logins(one.get('url', 'the server'))} is not from AWX. Check bcd_awx_url."
            )
    return {str(one[one["ansible_loop_var"]]["id"]): one.get("json") for one in done}


def call_descriptions(results: Any) -> list[str]:
    """Return the descriptions of the calls that a loop made."""
    return [
        str(one[one["ansible_loop_var"]]["says"])
        for one in (results or {}).get("results", [])
        if not one.get("skipped")
    ]


def survey_lookup(wanted: Mapping[str, Any], existing: Mapping[str, Any]) -> Call:
    """Return the call that reads the object's survey."""
    path = f"/{wanted['kind']}/{existing['id']}/survey_spec/"
    return {"id": wanted["id"], "path": path, "says": f"Read the survey of {describe_object(wanted)}"}


def level_step(
    level: Sequence[Mapping[str, Any]],
    ids: Mapping[str, Any],
    looked: Any = None,
    made: Any = None,
    surveys: Any = None,
) -> dict[str, Any]:
    """Return the playbook's next calls for a level. Each further registered result makes more of them known.

    The calls are, in order, `looks`, `creations`, `surveys` (reads) and `calls`. `says` describes the changes that
    were made or remain, and `numbers` has the references for later levels. Raises ValueError if AWX's state
    conflicts with the declaration.
    """
    objects = expand_level(level)
    paths = {str(each["id"]): lookup_path(each, ids) for each in objects}
    looks = [{"id": name, "path": path, "says": f"Look up {name}"} for name, path in paths.items() if path]
    step: dict[str, Any] = {"looks": looks}
    if looked is None:
        return step
    lookups = responses_by_id(looked)
    new = responses_by_id(made)
    current_surveys = responses_by_id(surveys)
    existing = {}
    known = dict(ids)
    for each in objects:
        own = select_object(each, {**lookups, **new}.get(str(each["id"])), known.get("organization"))
        existing[str(each["id"])] = own
        known.update(object_numbers(each, own))
    step["creations"] = [
        {"id": each["id"], **creation_call(each, known)} for each in objects if not existing[str(each["id"])]
    ]
    old = [each for each in objects if existing[str(each["id"])] and str(each["id"]) not in new]
    step["surveys"] = [survey_lookup(each, existing[str(each["id"])]) for each in old if "survey" in each]
    step["calls"] = []
    for each in objects:
        if own := existing[str(each["id"])]:
            step["calls"] += update_calls(each, known, own, current_surveys.get(str(each["id"])))
        else:
            step["calls"] += calls_after_creation(each, known)
    step["says"] = call_descriptions(made) + [call["says"] for call in (*step["creations"], *step["calls"])]
    step["numbers"] = {name: value for name, value in known.items() if value != ids.get(name)}
    return step


def flatten_error(answer: Any) -> str:
    """Flatten an AWX error response to one line, such as `playbook: Playbook not found for project.`"""
    if isinstance(answer, Mapping):
        return "; ".join(f"{name}: {flatten_error(value)}" for name, value in answer.items())
    if isinstance(answer, (list, tuple)):
        return ", ".join(flatten_error(each) for each in answer)
    return str(answer).strip()


def describe_failure(answer: Mapping[str, Any], what: str) -> str:
    """Return why an `ansible.builtin.uri` call failed to do `what` and how to fix it, or "" if it succeeded.

    `answer` is the registered result, with `status` (-1 without a response), `json`, `url` and `msg`. For a loop,
    every failed item is reported, under its own `says` if it has one.
    """
    if answer.get("skipped") or answer.get("skip_reason"):
        return ""
    if "results" in answer:
        each = [
            describe_failure(one, one.get(one.get("ansible_loop_var", ""), {}).get("says", what))
            for one in answer["results"]
        ]
        return " ".join(filter(None, each))
    return strip_logins(_call_failure(answer, what[:1].lower() + what[1:]))


def _call_failure(answer: Mapping[str, Any], what: str) -> str:
    """Return why one call failed, or "". AWX answers with JSON or nothing, so any other content is not from AWX."""
    status = int(answer.get("status") or -1)
    url = answer.get("url", "the server")
    kind = str(answer.get("content_type") or "")
    if 200 <= status < 300:
        if not kind or "json" in kind:
            return ""
        return f"Cannot {what}: {url} returned {kind} instead of JSON. Check bcd_awx_url and bcd_awx_api."
    detail = flatten_error(answer.get("json") or answer.get("msg") or "no reason given").rstrip(".")
    if status == -1:
        return f"Cannot {what}: no response from {url} ({detail}). Check bcd_awx_url and the network."
    if 300 <= status < 400:
        return f"Cannot {what}: {url} redirects to {answer.get('location', 'another address')}. Check bcd_awx_url."
    hint = STATUS_HINTS.get(status, "")
    if status == 400 and "Playbook not found" in detail:
        hint = "Check bcd_awx_playbooks, then the project's branch and its last sync."
    return f"Cannot {what}: {url} returned {status} ({detail}). {hint}".rstrip()
