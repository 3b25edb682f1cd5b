# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The API requests that declared AWX objects produce, run against the stand-in without a playbook."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.plugin_utils.awx.objects import (
    creation_call,
    describe_failure,
    describe_object,
    flatten_error,
    level_step,
    lookup_path,
    request_body,
)
from tests.awx.declare import UNDECLARED, declare
from tests.awx.fields import wrong_rrule, wrong_survey
from tests.awx.server import Awx, Call
from tests.awx.store import Answer

QUESTION = {"question_name": "Hosts", "variable": "bcd_hosts", "type": "text", "required": True, "default": "all"}
ORGANIZATION = {"id": "organization", "kind": "organizations", "exists": True, "find": {"name": "Default"}}
CREDENTIALS = {"id": "credentials", "kind": "credentials", "exists": True, "names": ["fleet key"]}
PROJECT: dict[str, Any] = {
    "id": "project",
    "kind": "projects",
    "find": {"name": "a & b/ü#1?", "organization": "@organization"},
    "fields": {"scm_type": "git", "scm_url": "https://git.example.com/fleet.git", "credential": "@nothing"},
}
WORKFLOW = {"id": "workflow", "kind": "workflow_job_templates", "find": {"name": "w", "organization": "@organization"}}
TEMPLATE: dict[str, Any] = {
    "id": "template",
    "kind": "job_templates",
    "find": {"name": "converge", "organization": "@organization"},
    "fields": {
        "project": "@project",
        "playbook": "converge.yml",
        "forks": "20",
        "extra_vars": {"b": "ü", "a": 1},
        "execution_environment": "@execution_environment",
        "survey_enabled": True,
    },
    "credentials": ["@credentials:fleet key"],
    "survey": [QUESTION],
}
FIRST: dict[str, Any] = {
    "id": "node:first",
    "kind": "workflow_job_template_nodes",
    "find": {"identifier": "first", "workflow_job_template": "@workflow"},
    "fields": {"unified_job_template": "@template"},
    "edges": {"always_nodes": ["@node:last"]},
}
LAST: dict[str, Any] = {
    "id": "node:last",
    "kind": "workflow_job_template_nodes",
    "find": {"identifier": "last", "workflow_job_template": "@workflow"},
    "edges": {},
}
APPROVAL = {
    "id": "approval",
    "kind": "workflow_approval_templates",
    "of": "@node:last",
    "fields": {"name": "reboot?", "description": "look at the job before", "timeout": "0"},
}
SCHEDULE: dict[str, Any] = {
    "id": "nightly",
    "kind": "schedules",
    "find": {"name": "nightly", "unified_job_template": "@template"},
    "fields": {"rrule": "DTSTART:20260101T030000Z RRULE:FREQ=DAILY;INTERVAL=1", "extra_data": {"bcd_hosts": "all"}},
}
LEVELS: list[list[dict[str, Any]]] = [
    [ORGANIZATION, CREDENTIALS],
    [PROJECT, WORKFLOW],
    [TEMPLATE],
    [FIRST, LAST, SCHEDULE],
    [APPROVAL],
]
LOGIN = "me:made-up"


@pytest.fixture
def awx() -> Awx:
    """An AWX that is not served."""
    return Awx()


class TestWhatIsSent:
    def test_all_objects_are_created_once_on_an_empty_awx(self, awx: Awx) -> None:
        declare(awx, LEVELS)
        template = awx.one("job_templates", name="converge")
        assert template["forks"] == 20
        assert template["extra_vars"] == '{"a": 1, "b": "ü"}'
        assert template["survey"]["spec"] == [QUESTION]
        assert template["credentials"] == [awx.one("credentials")["id"]]
        last = awx.one("workflow_job_template_nodes", identifier="last")
        assert awx.one("workflow_job_template_nodes", identifier="first")["always_nodes"] == [last["id"]]
        assert awx.one("workflow_approval_templates")["id"] == last["unified_job_template"]
        awx.calls.clear()
        assert declare(awx, LEVELS) == []
        assert awx.changes() == []

    def test_check_mode_predicts_the_changes_and_sends_nothing(self, awx: Awx) -> None:
        changes = declare(awx, LEVELS, check=True)
        assert awx.changes() == []
        assert sorted(changes) == sorted(declare(awx, LEVELS))
        assert 'Create job template "converge"' in changes
        assert 'Set the survey of job template "converge"' in changes

    @pytest.mark.parametrize(
        ("kind", "field", "value"),
        [
            ("projects", "scm_url", "https://elsewhere.example.com/x.git"),
            ("job_templates", "playbook", "plan.yml"),
            ("job_templates", "survey_enabled", False),
            ("job_templates", "extra_vars", "---"),
            ("job_templates", "survey", {"name": "", "description": "", "spec": [{**QUESTION, "default": "lost"}]}),
            ("job_templates", "survey", {}),
            ("job_templates", "credentials", []),
            ("workflow_approval_templates", "timeout", 60),
        ],
    )
    def test_only_manually_changed_fields_are_restored(self, awx: Awx, kind: str, field: str, value: Any) -> None:
        declare(awx, LEVELS)
        row = awx.one(kind)
        before = row[field]
        row[field] = value
        awx.calls.clear()
        check = declare(awx, LEVELS, check=True)
        assert awx.changes() == []
        assert declare(awx, LEVELS) == check
        assert len(check) == 1
        assert awx.one(kind)[field] == before

    def test_an_interrupted_setup_is_completed(self, awx: Awx) -> None:
        awx.failing = "/survey_spec/"
        with pytest.raises(AssertionError):
            declare(awx, LEVELS)
        assert awx.failing == ""
        assert awx.one("job_templates")["survey"] == {}
        assert declare(awx, LEVELS, check=True) == declare(awx, LEVELS)
        assert awx.one("job_templates")["survey"]["spec"] == [QUESTION]
        assert declare(awx, LEVELS) == []

    def test_another_credential_of_the_same_type_is_detached_first(self, awx: Awx) -> None:
        declare(awx, LEVELS)
        other = awx.store.add("credentials", name="other key")
        awx.one("job_templates")["credentials"][:] = [other]
        declare(awx, LEVELS)
        assert awx.one("job_templates")["credentials"] == [awx.one("credentials", name="fleet key")["id"]]

    def test_a_changed_edge_and_approval_are_restored(self, awx: Awx) -> None:
        declare(awx, LEVELS)
        first = awx.one("workflow_job_template_nodes", identifier="first")
        last = awx.one("workflow_job_template_nodes", identifier="last")
        first["success_nodes"], first["always_nodes"] = [last["id"]], []
        last["unified_job_template"] = first["unified_job_template"]
        declare(awx, LEVELS)
        assert first["success_nodes"] == []
        assert first["always_nodes"] == [last["id"]]
        assert last["unified_job_template"] in awx.store.rows["workflow_approval_templates"]

    def test_an_object_is_found_on_any_page(self, awx: Awx) -> None:
        settled = [ORGANIZATION], [PROJECT]
        for number in range(60):
            awx.store.add("projects", name=f"a{number}", organization=awx.one("organizations")["id"])
        declare(awx, list(settled))
        awx.calls.clear()
        assert declare(awx, list(settled)) == []

    def test_surrounding_whitespace_is_stripped_and_causes_no_drift(self, awx: Awx) -> None:
        padded = {
            **PROJECT,
            "find": {**PROJECT["find"], "name": " padded"},
            "fields": {**PROJECT["fields"], "scm_url": "https://git.example.com/x.git\n", "description": "a\n"},
        }
        declare(awx, [[ORGANIZATION], [padded]])
        assert awx.one("projects")["scm_url"] == "https://git.example.com/x.git"
        assert declare(awx, [[ORGANIZATION], [padded]]) == []

    def test_templates_run_in_the_declared_image(self, awx: Awx) -> None:
        image: dict[str, Any] = {"id": "execution_environment", "kind": "execution_environments"}
        image.update({"find": {"name": "ours"}, "fields": {"organization": "@organization", "image": "our:1"}})
        levels = [[ORGANIZATION, CREDENTIALS], [PROJECT, image], [TEMPLATE]]
        declare(awx, levels)
        made = awx.one("execution_environments")["id"]
        assert awx.one("job_templates")["execution_environment"] == made
        assert declare(awx, levels) == []

    def test_null_equals_an_empty_string_and_a_flag_may_be_a_string(self, awx: Awx) -> None:
        template = {**TEMPLATE, "fields": {**TEMPLATE["fields"], "limit": "", "diff_mode": "True", "extra_vars": {}}}
        levels = [[ORGANIZATION, CREDENTIALS], [PROJECT], [template]]
        declare(awx, [[ORGANIZATION, CREDENTIALS], [PROJECT]])
        made = {**template, "fields": {**template["fields"], "diff_mode": True}}
        declare(awx, [[ORGANIZATION, CREDENTIALS], [PROJECT], [made]])
        assert awx.one("job_templates")["extra_vars"] == ""
        awx.one("job_templates")["limit"] = None
        assert declare(awx, levels) == []

    def test_undeclared_objects_are_neither_queried_nor_created(self) -> None:
        assert level_step([{**PROJECT, "declared": "False"}, {**PROJECT, "declared": False}], {}) == {"looks": []}

    def test_a_same_named_object_of_another_organization_is_left_alone(self, awx: Awx) -> None:
        other = awx.store.add("organizations", name="other")
        theirs = awx.store.add("execution_environments", name="ours", image="their:1", organization=other)
        image = {"id": "image", "kind": "execution_environments", "find": {"name": "ours"}}
        image["fields"] = {"organization": "@organization", "image": "our:1"}
        awx.calls.clear()
        with pytest.raises(ValueError, match='execution environment "ours" in another organization'):
            declare(awx, [[ORGANIZATION], [image]])
        assert awx.changes() == []
        assert awx.store.row("execution_environments", theirs)["image"] == "their:1"

    def test_the_credential_of_the_organization_wins_among_equal_names(self, awx: Awx) -> None:
        home, other = awx.one("organizations")["id"], awx.store.add("organizations", name="other")
        awx.one("credentials")["organization"] = other
        ours = awx.store.add("credentials", name="fleet key", organization=home)
        declare(awx, LEVELS)
        assert awx.one("job_templates")["credentials"] == [ours]

    def test_a_field_that_refers_to_an_undeclared_object_is_kept(self, awx: Awx) -> None:
        declare(awx, LEVELS)
        image = awx.store.add("execution_environments", name="theirs", image="quay.example.com/ee:1")
        awx.one("job_templates")["execution_environment"] = image
        assert declare(awx, LEVELS) == []
        assert awx.one("job_templates")["execution_environment"] == image


class TestWhatIsAsked:
    def test_a_name_is_encoded_and_a_template_has_no_organization_of_its_own(self) -> None:
        ids = {"organization": 3, **UNDECLARED}
        assert lookup_path(PROJECT, ids) == "/projects/?name=a+%26+b%2F%C3%BC%231%3F&organization=3"
        made = creation_call(TEMPLATE, {**ids, "project": 5})
        assert "organization" not in made["body"]
        assert "execution_environment" not in made["body"]
        assert describe_object(TEMPLATE) == 'job template "converge"'
        assert describe_object({"kind": "inventories", "id": "x", "find": {"name": "y"}}) == 'inventory "y"'

    def test_an_object_is_not_queried_before_its_parent_exists(self) -> None:
        assert lookup_path(PROJECT, {"organization": 0}) == ""
        assert lookup_path(APPROVAL, {"node:last": 4, "node:last.approval": 0}) == ""

    def test_an_undefined_reference_is_an_error(self) -> None:
        with pytest.raises(ValueError, match="Unknown reference @projekt"):
            request_body({"project": "@projekt"}, {"project": 1})

    def test_missing_objects_duplicate_names_and_an_old_awx_are_reported(self, awx: Awx) -> None:
        with pytest.raises(ValueError, match='AWX has no credential "lost"'):
            declare(awx, [[{**CREDENTIALS, "names": ["lost"]}]])
        awx.store.rows["credentials"][99] = {**awx.one("credentials"), "id": 99}
        with pytest.raises(ValueError, match='AWX has 2 matches for credential "fleet key"'):
            declare(awx, [[CREDENTIALS]])
        old = Awx()
        declare(old, LEVELS)
        old.store.older = ("survey_enabled",)
        with pytest.raises(ValueError, match="has no field survey_enabled in job template"):
            declare(old, LEVELS)

    @pytest.mark.parametrize("answer", [None, [], "a page", {}, {"detail": "hello"}])
    def test_a_response_that_is_not_from_awx_creates_nothing(self, answer: Any) -> None:
        call = {"id": "organization"}
        looked = {"results": [{"ansible_loop_var": "call", "call": call, "status": 200, "json": answer}]}
        with pytest.raises(ValueError, match="Check bcd_awx_url"):
            level_step([ORGANIZATION], UNDECLARED, looked)


class TestAnswers:
    @pytest.mark.parametrize(
        ("status", "answer", "parts"),
        [
            (
                400,
                {"playbook": ["Playbook not found for project."]},
                ("playbook: Playbook not found", "bcd_awx_playbooks"),
            ),
            (400, {"__all__": ["JobTemplate with this name already exists."]}, ("returned 400", "already exists")),
            (401, {"detail": "Authentication credentials were not provided."}, ("returned 401", "bcd_awx_token")),
            (403, {"detail": "no"}, ("administrator of the organization",)),
            (404, {"detail": "Not found."}, ("https://awx/api/v2/x/ returned 404", "bcd_awx_api")),
            (502, None, ("returned 502 (Bad Gateway)",)),
        ],
    )
    def test_each_refusal_names_the_problem_the_place_and_the_fix(
        self, status: int, answer: Any, parts: tuple[str, ...]
    ) -> None:
        message = describe_failure(
            {"status": status, "json": answer, "url": "https://awx/api/v2/x/", "msg": "Bad Gateway"}, "create it"
        )
        assert message.startswith("Cannot create it: ")
        for part in parts:
            assert part in message

    def test_a_missing_response_is_reported(self) -> None:
        message = describe_failure({"status": -1, "url": "https://awx/", "msg": "Connection refused"}, "create it")
        assert message == (
            "Cannot create it: no response from https://awx/ (Connection refused). Check bcd_awx_url and the network."
        )

    def test_successful_and_skipped_calls_are_not_failures(self) -> None:
        assert describe_failure({"status": 204}, "x") == ""
        assert describe_failure({"skipped": True}, "x") == ""
        assert describe_failure({"results": [{"status": 200, "call": {}, "ansible_loop_var": "call"}]}, "x") == ""

    def test_a_web_page_and_a_redirect_are_not_awx_responses(self) -> None:
        page = {"status": 200, "url": "https://awx/api/v2/x/", "content_type": "text/html; charset=utf-8"}
        assert describe_failure(page, "create it") == (
            "Cannot create it: https://awx/api/v2/x/ returned text/html; charset=utf-8 instead of JSON. "
            "Check bcd_awx_url and bcd_awx_api."
        )
        assert describe_failure({**page, "content_type": "application/json"}, "x") == ""
        moved = {"status": 302, "url": "https://awx/api/v2/x/", "location": "https://sso/", "content_type": "text/html"}
        assert describe_failure(moved, "create it") == (
            "Cannot create it: https://awx/api/v2/x/ redirects to https://sso/. Check bcd_awx_url."
        )

    def test_credentials_in_a_url_are_not_shown(self) -> None:
        for status in (-1, 302, 403):
            message = describe_failure(
                {"status": status, "url": f"https://{LOGIN}@awx/", "msg": f"to https://{LOGIN}@awx/"}, "x"
            )
            assert "made-up" not in message
            assert "https://awx/" in message

    def test_an_error_is_flattened_to_one_line(self) -> None:
        assert flatten_error({"a": ["b", "c"], "d": {"e": "f"}}) == "a: b, c; d: e: f"


class TestTheStandIn:
    """It refuses what AWX documents to refuse: else the tests against it would show little."""

    @pytest.mark.parametrize(
        "rule",
        [
            "RRULE:FREQ=DAILY;INTERVAL=1",
            "DTSTART:20260101T030000 RRULE:FREQ=DAILY;INTERVAL=1",
            "DTSTART:20260101T030000Z RRULE:FREQ=DAILY",
            "DTSTART:20260101T030000Z RRULE:FREQ=SECONDLY;INTERVAL=1",
            "DTSTART:20260101T030000Z RRULE:FREQ=DAILY;INTERVAL=1;COUNT=1000",
            "DTSTART:20260101T030000Z RRULE:FREQ=DAILY;INTERVAL=1;COUNT=3;UNTIL=20270101T000000Z",
            "DTSTART:20260101T030000Z RRULE:FREQ=MONTHLY;INTERVAL=1;BYDAY=2MO",
            "DTSTART:20260101T030000Z DTSTART:20260101T030000Z RRULE:FREQ=DAILY;INTERVAL=1",
        ],
    )
    def test_invalid_schedule_rules_are_rejected(self, rule: str) -> None:
        assert wrong_rrule(rule) != []

    @pytest.mark.parametrize(
        "change",
        [
            {"type": "boolean"},
            {"required": "true"},
            {"default": 5},
            {"type": "multiplechoice"},
            {"type": "multiplechoice", "choices": "a\nb", "default": "c"},
        ],
    )
    def test_invalid_surveys_are_rejected(self, change: dict[str, Any]) -> None:
        assert wrong_survey({"name": "", "description": "", "spec": [QUESTION]}) == ""
        assert wrong_survey({"name": "", "description": "", "spec": [{**QUESTION, **change}]}) != ""
        assert wrong_survey({"name": "", "description": "", "spec": [QUESTION, QUESTION]}) != ""
        assert wrong_survey({"name": "", "description": "", "spec": []}) != ""

    def test_a_page_has_at_most_200_results(self, awx: Awx) -> None:
        for number in range(210):
            awx.store.add("organizations", name=f"o{number}")
        _status, page = awx.answer(Call("GET", "/api/v2/organizations/?page_size=500", None))
        assert page["count"] == 211
        assert len(page["results"]) == 200
        assert page["next"]

    def test_invalid_fields_duplicate_names_and_cycles_are_refused(self, awx: Awx) -> None:
        declare(awx, LEVELS)
        node = "/api/v2/workflow_job_template_nodes"
        template = awx.one("job_templates")
        other = awx.store.add("credentials", name="other key")
        unfetched = awx.store.add("projects", name="new", organization=1, scm_type="git")
        second = awx.store.add("workflow_job_templates", name="second")
        stray = awx.store.add("workflow_job_template_nodes", identifier="s", workflow_job_template=second)
        nightly = {
            "name": "n",
            "rrule": SCHEDULE["fields"]["rrule"],
            "unified_job_template": awx.one("job_templates")["id"],
        }
        first, last = (awx.one("workflow_job_template_nodes", identifier=name)["id"] for name in ("first", "last"))
        for call in (
            Call("POST", "/api/v2/inventories/", {"name": "x", "organization": 1, "host": 1}),
            Call("POST", "/api/v2/inventories/", {"name": "x"}),
            Call("POST", "/api/v2/organizations/", {"name": "Default"}),
            Call("POST", "/api/v2/inventories/", {"name": "x", "organization": 4711}),
            Call("POST", f"{node}/{last}/always_nodes/", {"id": first}),
            Call("POST", f"{node}/{first}/success_nodes/", {"id": last}),
            Call("GET", "/api/v2/projects/?nome=x", None),
            Call("POST", f"{node}/{first}/always_nodes/", {"id": stray}),
            Call("POST", f"/api/v2/job_templates/{template['id']}/credentials/", {"id": other}),
            Call("POST", "/api/v2/job_templates/", {"name": "y", "project": unfetched, "playbook": "plan.yml"}),
            Call("PATCH", f"/api/v2/job_templates/{template['id']}/", {"forks": True}),
            Call("PATCH", f"/api/v2/job_templates/{template['id']}/", {"survey_enabled": "true"}),
            Call("PATCH", f"/api/v2/job_templates/{template['id']}/", {"job_type": "scan"}),
            Call("POST", "/api/v2/schedules/", nightly),
            Call("POST", "/api/v2/schedules/", {**nightly, "extra_data": {"bcd_hosts": "all", "other": "x"}}),
        ):
            with pytest.raises(Answer) as refused:
                awx.answer(call)
            assert refused.value.status == 400, call
