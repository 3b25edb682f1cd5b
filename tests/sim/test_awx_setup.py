# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbook awx_setup, run by the real ansible-playbook against a stand-in for AWX.

Each request of the playbook is a module call, so the tests fill the stand-in in-process and leave it little to do.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests import pki
from tests.awx.declare import declare
from tests.awx.launch import extra_variables
from tests.awx.objects import PAGE, SETTINGS, WITHOUT_SUDO, filled, levels_of, named
from tests.awx.server import LOGIN, TOKEN, Awx
from tests.compat.versions import RELEASES
from tests.sim import controller
from tests.sim.controller import Played

newest_core = pytest.mark.newest_core
NODES = "workflow_job_template_nodes"
SAYS = ("Report the changes", "Report the deleted nodes", "Report that the project needs a sync")
PROJECT = Path(controller.CHECKOUT) / "docs" / "awx-project"
SECRETS = (TOKEN, LOGIN[1], base64.b64encode(":".join(LOGIN).encode()).decode(), "token-in-url", "token-in-extra-vars")
MAINTENANCE = ("patch", "reboot", "rollout")
UNSLICED = ("plan", "status", *MAINTENANCE)
PLAYBOOKS = ("converge", "plan", "status", "doctor", "health", "verify", *MAINTENANCE)


@pytest.fixture
def awx() -> Iterator[Awx]:
    """An empty AWX."""
    with Awx() as served:
        yield served


@pytest.fixture
def declared() -> Awx:
    """An AWX with the objects of the manual's example. It is not served."""
    return filled(Awx())


def setup(awx: Awx, scratch: Path, *arguments: str, **settings: Any) -> Played:
    """Run awx_setup; `settings` over SETTINGS, None takes one away."""
    given = {name: value for name, value in {**SETTINGS, **settings}.items() if value is not None}
    given.setdefault("bcd_awx_url", awx.url)
    awx.calls.clear()
    words = ("-e", json.dumps(given), *arguments)
    as_json = "-vvv" not in arguments
    how = {"as_json": as_json, "variables": {"ANSIBLE_INJECT_INVOCATION": "1"}}
    return controller.playbook(str(scratch), "localhost,", "bettercompute.bcd.awx_setup", *words, **how)


def changed(played: Played) -> list[str]:
    """What a run says that it did or would do."""
    told = [event["result"].get("msg") for event in played.events()["tasks"] if event["task"].startswith(SAYS)]
    return [line for lines in told if isinstance(lines, list) for line in lines]


def shown(played: Played) -> str:
    """Return the output of a run in one line, after checking that it has no secret."""
    text = " ".join((played.out + played.err).split())
    assert [secret for secret in SECRETS if secret in text] == []
    return text


@newest_core
def test_the_inventory_comes_from_the_fleet_config_of_the_project(declared: Awx) -> None:
    project = named(declared, "projects", "project")
    source = named(declared, "inventory_sources", "FleetConfig")
    assert project["scm_url"] == SETTINGS["bcd_awx_project_url"]
    assert project["status"] == "successful"
    assert source["source_project"] == project["id"]
    assert source["source_path"] == "fleet.json"
    image = named(declared, "execution_environments", "execution environment")
    assert image["image"] == SETTINGS["bcd_awx_image"]
    assert source["execution_environment"] == image["id"]
    assert project["scm_update_on_launch"] is True
    assert project["allow_override"] is False
    assert all(source[name] for name in ("overwrite", "overwrite_vars", "update_on_launch"))


@newest_core
def test_each_playbook_has_a_template_and_only_those_without_a_report_or_a_budget_are_sliced(declared: Awx) -> None:
    credential, image = declared.one("credentials", name="fleet key")["id"], declared.one("execution_environments")
    for playbook in PLAYBOOKS:
        template = named(declared, "job_templates", playbook)
        assert template["playbook"] == f"{playbook}.yml"
        [play] = yaml.safe_load((PROJECT / template["playbook"]).read_text(encoding="utf-8"))
        assert play["ansible.builtin.import_playbook"] == f"bettercompute.bcd.{playbook}"
        assert template["credentials"] == [credential]
        assert template["allow_simultaneous"] is False
        assert template["survey_enabled"] is True
        assert template["survey"]["spec"][0]["variable"] == "bcd_hosts"
        assert json.loads(template["extra_vars"]) == SETTINGS["bcd_awx_extra_vars"]
        # A sliced reboot would take each slice for the whole pool, and so would a limited one.
        assert template["job_slice_count"] == (1 if playbook in UNSLICED else 4)
        assert template["ask_limit_on_launch"] is (playbook not in MAINTENANCE)
        assert template["ask_job_type_on_launch"] is (playbook in ("converge", *MAINTENANCE))
        assert template["diff_mode"] is (playbook == "plan")
        assert template["ask_variables_on_launch"] is False
        assert template["job_type"] == "run"
        assert template["become_enabled"] is True
        assert template["forks"] == 20
        assert template["execution_environment"] == image["id"]


@newest_core
@pytest.mark.parametrize("release", RELEASES)
def test_the_forms_of_a_release_are_corrected_and_still_take_its_answers(release: str, declared: Awx) -> None:
    awx = filled(Awx(), release)
    kinds = ("job_templates", "workflow_job_templates")
    forms = [(row, row["survey"]["spec"]) for kind in kinds for row in awx.store.rows[kind].values()]
    workflow, reboot = awx.one("workflow_job_templates"), named(awx, "job_templates", "reboot")
    if release in RELEASES[:2]:
        defaults = {each["variable"]: each["default"] for each in workflow["survey"]["spec"]}
        assert extra_variables(reboot, defaults, workflow)["bcd_reboot_dry_run"] == "false"  # which nobody was shown

    declare(awx, levels_of())
    for playbook in PLAYBOOKS:
        template = named(awx, "job_templates", playbook)
        assert template["survey"] == named(declared, "job_templates", playbook)["survey"]
        assert template["job_slice_count"] == (1 if playbook in UNSLICED else 4)
        assert extra_variables(template, {}) == SETTINGS["bcd_awx_extra_vars"]
        assert extra_variables(template, {}, workflow) == SETTINGS["bcd_awx_extra_vars"]
    for template, questions in forms:
        for question in questions:
            for answer in question.get("choices", question.get("default", "")).splitlines():
                assert extra_variables(template, {question["variable"]: answer})[question["variable"]] == answer
    assert awx.one("inventory_sources")["source_vars"] == declared.one("inventory_sources")["source_vars"]
    assert declare(awx, levels_of()) == []


@newest_core
def test_a_launcher_of_node_specs_can_set_only_the_specs_and_the_job_type() -> None:
    awx = filled(Awx(), "node specs")
    template = named(awx, "job_templates", "node specs")
    assert [name for name in template if name.startswith("ask_") and template[name]] == ["ask_job_type_on_launch"]
    assert template["survey_enabled"] is True
    assert template["job_slice_count"] == 1
    [question] = template["survey"]["spec"]
    assert question["variable"] == "bcd_node_specs_base64"
    assert question["type"] == "password"
    assert question["required"] is True
    template["ask_variables_on_launch"] = True
    declare(awx, levels_of("node specs"))
    assert named(awx, "job_templates", "node specs")["ask_variables_on_launch"] is False


@newest_core
def test_the_rollout_template_is_created_only_on_request() -> None:
    names = {row["name"] for row in filled(Awx(), "directory").store.rows["job_templates"].values()}
    assert names == {f"bcd {playbook}" for playbook in PLAYBOOKS if playbook != "rollout"}


@pytest.mark.parametrize(("variant", "is_kept"), [("no credentials", True), ("empty credentials", False)])
def test_only_an_empty_list_detaches_the_credentials(variant: str, is_kept: bool) -> None:
    awx = filled(Awx())
    declare(awx, levels_of(variant))
    expected = [awx.one("credentials", name="fleet key")["id"]] if is_kept else []
    for playbook in PLAYBOOKS:
        assert named(awx, "job_templates", playbook)["credentials"] == expected


@newest_core
def test_without_sudo_only_the_templates_that_need_root_get_it() -> None:
    awx = filled(Awx(), "without sudo")
    for playbook in PLAYBOOKS:
        template, needs_root = named(awx, "job_templates", playbook), playbook in ("verify", *MAINTENANCE)
        credential = awx.one("credentials", name="admin key" if needs_root else "fleet key")
        assert template["become_enabled"] == needs_root
        assert template["credentials"] == [credential["id"]]


@newest_core
def test_the_workflow_reboots_only_after_an_approval(declared: Awx) -> None:
    workflow = named(declared, "workflow_job_templates", "converge and reboot")
    assert workflow["allow_simultaneous"] is False
    run = {"converge": "converge", "status": "status", "reboot": "reboot", "converge-again": "converge"}
    for step, playbook in run.items():
        launched = named(declared, "job_templates", playbook)["id"]
        assert declared.one(NODES, identifier=step)["unified_job_template"] == launched
    nodes = {row["id"]: row for row in declared.store.rows[NODES].values()}
    order, node = [], declared.one(NODES, identifier="converge", workflow_job_template=workflow["id"])
    while node:
        following = [(edge, each) for edge in ("always_nodes", "success_nodes", "failure_nodes") for each in node[edge]]
        order.append((node["identifier"], following[0][0] if following else ""))
        assert len(following) < 2
        node = nodes[following[0][1]] if following else {}
    # What fails before a person is asked does not end it: the last converge meets it again, and fails the workflow.
    assert order == [
        ("converge", "always_nodes"),
        ("status", "always_nodes"),
        ("approve", "success_nodes"),
        ("reboot", "always_nodes"),
        ("converge-again", ""),
    ]
    approval = declared.one("workflow_approval_templates")
    assert declared.one(NODES, identifier="approve")["unified_job_template"] == approval["id"]
    assert approval["timeout"] == 0
    assert "status" in approval["description"]


@newest_core
def test_the_schedule_plans_all_hosts(declared: Awx) -> None:
    schedule = declared.one("schedules")
    assert schedule["unified_job_template"] == named(declared, "job_templates", "plan")["id"]
    assert schedule["enabled"] is True
    assert schedule["extra_data"] == {"bcd_hosts": "all"}


@newest_core
def test_drift_of_the_declared_objects_is_all_that_changes(declared: Awx) -> None:
    named(declared, "job_templates", "reboot")["survey"]["spec"].pop()
    named(declared, "job_templates", "reboot")["job_slice_count"] = 3
    declared.one(NODES, identifier="status")["success_nodes"].append(declared.one(NODES, identifier="reboot")["id"])
    declared.one("schedules")["enabled"] = False
    declared.one(NODES, identifier="reboot")["extra_data"] = {"bcd_reboot_dry_run": "true"}
    for row in (named(declared, "job_templates", "plan"), declared.one("workflow_job_templates")):
        row["limit"] = "gpu-01"
    named(declared, "job_templates", "plan")["skip_tags"] = "cpu"
    declared.one(NODES, identifier="status")["limit"] = declared.one("schedules")["limit"] = "gpu-01"
    assert declare(declared, levels_of()) == [
        'Change limit of workflow job template "bcd & co/ü #1 converge and reboot"',
        'Change limit, skip_tags of job template "bcd & co/ü #1 plan"',
        'Change job_slice_count of job template "bcd & co/ü #1 reboot"',
        'Set the survey of job template "bcd & co/ü #1 reboot"',
        'Change limit of workflow job template node "status"',
        'Remove one of the success_nodes of workflow job template node "status"',
        'Change extra_data of workflow job template node "reboot"',
        'Change enabled, limit of schedule "bcd & co/ü #1 drift"',
    ]


@newest_core
def test_the_rulebook_launches_declared_templates_with_the_variables_of_their_surveys(declared: Awx) -> None:
    (rules,) = yaml.safe_load((PROJECT / "rulebooks" / "fleet.yml").read_text(encoding="utf-8"))
    actions = [rule["action"]["run_job_template"] for rule in rules["rules"]]
    assert [action["name"] for action in actions] == ["bcd plan", "bcd doctor"]
    for action in actions:
        template = named(declared, "job_templates", action["name"].removeprefix("bcd "))
        assert extra_variables(template, action["job_args"]["extra_vars"] | {"bcd_hosts": "gpu-01"})
    # Without a limit, ansible-rulebook would set the alert's host, and every other slice would fail.
    assert actions[1]["job_args"]["limit"] == "all"
    (alert,) = re.findall(r'alertname == "(\w+)"', rules["rules"][1]["condition"])
    assert f"- alert: {alert}\n" in (PAGE.parent / "prometheus" / "bcd.rules.yml").read_text(encoding="utf-8")


@pytest.mark.matrix
def test_a_run_with_a_password_restores_the_objects_and_shows_no_secret(awx: Awx, tmp_path: Path) -> None:
    """Each task that sends something has something to send. The project is a release's, without verify.yml."""
    filled(awx, "without sudo")
    for playbook in ("verify", "health"):
        awx.store.delete("job_templates", named(awx, "job_templates", playbook)["id"])
    awx.store.playbooks = tuple(name for name in awx.store.playbooks if name != "verify.yml")
    named(awx, "job_templates", "reboot")["extra_vars"] = ""
    stray = awx.store.add(NODES, identifier="stray", workflow_job_template=awx.one("workflow_job_templates")["id"])
    awx.one("projects").update(status="failed", syncing=[])
    awx.store.sync = ["successful"]
    login = {"bcd_awx_token": None, "bcd_awx_username": LOGIN[0], "bcd_awx_password": LOGIN[1]}
    played = setup(awx, tmp_path, "-vvv", **WITHOUT_SUDO | login)
    assert played.rc == 0, played.out
    sent = {(call.method, call.path.split("/")[-2].strip("0123456789")) for call in awx.changes()}
    assert sent == {
        *(("POST", path) for path in ("update", "job_templates", "survey_spec", "credentials")),
        ("PATCH", ""),
        ("DELETE", ""),
    }
    assert "Remove node stray" in shown(played)
    assert stray not in awx.store.rows[NODES]
    assert awx.one("projects")["status"] == "successful"  # its failed sync was repeated
    assert "The project has no verify.yml. To get" in shown(played)
    remaining = declare(awx, levels_of("without sudo"), check=True)
    assert {line.rpartition(" ")[2] for line in remaining} == {'verify"'}


@newest_core
class TestOverTls:
    """An AWX with an untrusted certificate, a project, and a workflow with drift."""

    @pytest.fixture
    def awx(self, tmp_path: Path) -> Iterator[Awx]:
        signed, awx = pki.root("awx", pki.private_key("p256")), Awx()
        awx.certificate = str(tmp_path / "awx.pem")
        Path(awx.certificate).write_text(signed.private_pem + pki.pem(signed.certificate), encoding="utf-8")
        awx.store.sync = ["successful"]
        (home,), prefix = awx.store.rows["organizations"], SETTINGS["bcd_awx_name"]
        where = {"scm_type": "git", "scm_url": SETTINGS["bcd_awx_project_url"]}
        awx.store.add("projects", name=f"{prefix} project", organization=home, **where)
        workflow = awx.store.add("workflow_job_templates", name=f"{prefix} converge and reboot", organization=home)
        awx.store.add(NODES, identifier="stray", workflow_job_template=workflow)
        with awx:
            yield awx

    def test_the_token_is_not_sent(self, awx: Awx, tmp_path: Path) -> None:
        played = setup(awx, tmp_path, "-vvv")
        assert played.rc == 2, played.out
        assert awx.calls == [], played.out
        assert "certificate verify failed" in shown(played).lower()

    @pytest.mark.matrix
    def test_check_mode_without_validation_reports_the_changes_and_sends_none(self, awx: Awx, tmp_path: Path) -> None:
        address = awx.url.partition("//")[2]  # as a person writes it
        # Each level takes seconds. Without their organization, these objects fit into one.
        objects = [each for each in levels_of()[1] if each["id"] != "execution_environment"]
        table = [[{**each, "find": {"name": each["find"]["name"]}} for each in objects]]
        settings = {"bcd_awx_validate_certs": False, "bcd_awx_url": address, "bcd_awx_levels": table}
        played = setup(awx, tmp_path, "--check", **settings)
        assert played.rc == 0, played.out
        assert awx.changes() == [], played.out
        assert {'Create inventory "bcd & co/ü #1 fleet"', "Remove node stray"} <= set(changed(played))
        assert not any(line.startswith("Sync") for line in changed(played))
        assert TOKEN not in played.out + played.err


# What else AWX may answer is in tests/unit/awx/test_awx.py.
@newest_core
def test_a_redirect_is_reported_and_not_followed(awx: Awx, tmp_path: Path) -> None:
    with Awx() as other:
        awx.broken = (302, {"Location": f"{other.url}/x"}, b"")
        played = setup(awx, tmp_path, "-vvv")
    assert played.rc == 2, played.out
    assert awx.changes() == [], played.out
    assert other.calls == [], played.out
    assert f"redirects to {other.url}/x. Check" in shown(played)


@newest_core
def test_credentials_are_not_sent_in_clear_text(awx: Awx, tmp_path: Path) -> None:
    """With a login in it, the stand-in's URL does not get the exception for loopback addresses."""
    played = setup(awx, tmp_path, "-vvv", bcd_awx_url=awx.url.replace("//", f"//{':'.join(LOGIN)}@"))
    assert played.rc == 2, played.out
    assert awx.calls == [], played.out
    assert f"to {awx.url} in clear text" in shown(played)


@pytest.mark.matrix
def test_a_project_without_patch_yml_gets_the_templates_for_node_specs(awx: Awx, tmp_path: Path) -> None:
    filled(awx)
    awx.store.delete("job_templates", named(awx, "job_templates", "patch")["id"])
    awx.store.playbooks = tuple(name for name in awx.store.playbooks if name != "patch.yml")

    played = setup(awx, tmp_path, bcd_awx_node_specs="true")
    assert played.rc == 0, played.out
    assert named(awx, "job_templates", "node specs")["playbook"] == "node_specs.yml"
    assert named(awx, "job_templates", "node specs rollout")["playbook"] == "rollout.yml"
    assert "The project has no patch.yml. To get" in played.out
    remaining = declare(awx, levels_of("node specs"), check=True)
    assert {line.rpartition(" ")[2] for line in remaining} == {'patch"'}


@newest_core
def test_a_missing_variable_is_named(awx: Awx, tmp_path: Path) -> None:
    played = setup(awx, tmp_path, "-vvv", bcd_awx_project_url=None)
    assert played.rc == 2, played.out
    assert "awx_setup needs bcd_awx_project_url" in shown(played), played.out


@pytest.mark.matrix
@newest_core
def test_a_failed_sync_names_its_job(awx: Awx, tmp_path: Path) -> None:
    awx.store.sync = ["pending", "failed"]
    home = awx.one("organizations")["id"]
    awx.store.add("projects", name="p", organization=home, scm_type="git", scm_url=SETTINGS["bcd_awx_project_url"])
    table = [[{"id": "project", "kind": "projects", "find": {"name": "p"}}]]
    played = setup(awx, tmp_path, "-vvv", bcd_awx_levels=table)
    assert played.rc == 2, played.out
    assert "Its status is failed. Check the output of its last sync (job 4711)" in shown(played)


@newest_core
def test_the_docs_list_exactly_the_variables_of_the_playbook() -> None:
    settings = Path(controller.CHECKOUT) / "playbooks" / "vars" / "awx_settings.yml"
    taken = set(re.findall(r"(bcd_awx_\w+) \| default", settings.read_text(encoding="utf-8")))
    assert len(taken) > 20
    reference = (PAGE.parent / "reference/variables.md").read_text(encoding="utf-8")
    assert set(re.findall(r"bcd_awx_\w+", reference)) == taken
    assert set(re.findall(r"bcd_awx_\w+", PAGE.read_text(encoding="utf-8"))) <= taken
