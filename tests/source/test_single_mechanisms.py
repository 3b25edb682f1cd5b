# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Things that have one implementation in the shipped code, and are easy to write again by accident."""

from __future__ import annotations

import re
from functools import cache

from tests.tools.paths import TOP

PLUGINS = TOP / "plugins"


@cache
def sources() -> dict[str, str]:
    return {str(path.relative_to(PLUGINS)): path.read_text("utf-8") for path in PLUGINS.rglob("*.py")}


def files_with(pattern: str) -> list[str]:
    return sorted(name for name, text in sources().items() if re.search(pattern, text))


def test_only_join_first_shortens_a_list() -> None:
    assert files_with(r"\{[^{}\n]+\} more(?! (than|days|characters))") == []


def test_state_files_are_rendered_through_their_declaration() -> None:
    assert files_with(r"state_format(\.| import (\([^)]*|.*)\b)render\b") == []


def test_one_module_has_the_placeholders_for_secrets() -> None:
    assert files_with(r'\*\*\*@?"|\(not shown\)|VALUE_SPECIFIED') == ["module_utils/formats/redaction.py"]


def test_one_factory_opens_the_machine_and_is_called_through_its_module() -> None:
    assert files_with(r"\bHost\(\)|(?<!\.)\bopen_machine\b") == ["module_utils/engine/host.py"]


def test_only_a_command_has_flags_because_a_job_of_awx_has_none() -> None:
    assert files_with(r"\b([Aa]dd|with|or|as) -e |\b(Add|it with) --limit") == []


def test_a_setting_goes_into_the_inventory_files_because_a_sync_erases_those_in_awx() -> None:
    assert files_with(r"bcd_\w+ (in|into) the inventory(?! files)[.,\"]") == []


def test_only_the_policy_reads_the_options_that_say_what_a_run_removes() -> None:
    names = "complete|exclusive|keep_units|known|node_spec|take_over|writer|writer_name|overridden_by"
    readers = [name for name in files_with(rf"\b(options|request)\.({names})\b") if name.startswith("module_utils")]
    assert readers == ["module_utils/converge/policy.py"]


def test_one_file_changes_the_accepted_input() -> None:
    assert files_with(r"\.save_asked\(") == ["module_utils/converge/accepted_input.py"]


def test_one_file_reads_the_processes_and_their_cgroups() -> None:
    scans = files_with(r"""(names|listdir|scandir|glob)\(f?["']/proc/?["'*]""")
    assert scans == ["module_utils/system/builder.py", "module_utils/system/processes.py"]  # is /proc mounted?
    fields = files_with(r"""["']/proc/[^"'\s]+/(cgroup|cmdline|comm|exe|io|stat|status)["']""")
    assert fields == ["module_utils/entry/capture/rules.py", "module_utils/system/processes.py"]  # what a capture keeps
