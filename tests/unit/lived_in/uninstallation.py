# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run the module _uninstall on an in-memory host, and check what holds for every run of it."""

from __future__ import annotations

import re

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.uninstall.run import uninstall_result
from tests.unit.fakes.fake_host import remove_tree

GONE = r"/var/lib/bcd-hostconfig|/usr/local/sbin/bcd|/usr/lib/bcd|/etc/bcd/|/run/bcd"


def run_module(host, check=False):
    programs = host.programs
    host.programs = {**programs, "rm": remove_tree}
    try:
        return uninstall_result(check)
    finally:
        host.programs = programs


def uninstall(host):
    """Return the result. A preview and a refusal change nothing, and a success lists all that is left of bcd."""
    host.calls.clear()
    preview = run_module(host, check=True)
    assert host.calls == []
    result = run_module(host)
    print("\n".join(result.get("report") or [result["msg"]]))
    assert {**preview, "report": []} == {**result, "report": []}
    if "msg" in result:
        assert host.calls == []
        return result
    assert unlisted(host, result) == []
    assert [path for path in result["kept"] if re.search(GONE, host.text(path) or "")] == []
    assert run_module(host)["changed"] is False
    return result


def unlisted(host, result):
    """Return the files that have bcd in their name or its mark in their text, and are not listed."""
    marked = [path for path, file in host.files.items() if "bcd" in path or "bettercompute" in file.text]
    marked += [host.links[path] for path in host.links if "bcd" in path]
    return [
        path for path in marked if path not in result["kept"] and not path.startswith(("/proc/", "/sys/", "/boot/"))
    ]
