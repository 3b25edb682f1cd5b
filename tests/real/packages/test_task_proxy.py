# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A task's proxy that does not reach the host's mirror, as a playbook for release 0.1.0 may have set for a key."""

from __future__ import annotations

import http.server
import threading
from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.proxy import VARIABLES
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import TASK_SETS_PROXY
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.backends import backend_for
from tests.real.packages.managers import Manager, on
from tests.real.packages.repositories import repositories

INSTALL = {"apt": ("apt-get", "-y"), "zypper": ("zypper", "--non-interactive")}


class OnlyDirect(http.server.SimpleHTTPRequestHandler):
    """Is the mirror, and also a proxy that refuses every request."""

    def do_GET(self):
        if self.path.startswith("http://"):
            self.send_error(403)
        else:
            super().do_GET()

    def log_message(self, *_arguments):
        """Do not log."""


@pytest.fixture
def url():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), partial(OnlyDirect, directory=repositories())) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield f"http://127.0.0.1:{server.server_address[1]}"
        server.shutdown()


@on(matrix=["ubuntu", "el9", "fedora", "sles"])
def test_a_mirror_that_the_proxy_refuses_is_reached_without_it(tmp_path, monkeypatch, url, distribution):
    manager = Manager(tmp_path, distribution)
    manager.namespaces = ("--mount",)
    for path in (*manager.path("/etc").glob("**/*.repo"), *manager.path("/etc").glob("apt/sources.list")):
        path.write_text(path.read_text().replace("file:///repositories", url).replace("file:/repositories", url))
    through_proxy = []

    def run_program(_path, argv, _timeout, _stdin, environment):
        manager.variables = {name: environment[name] for name in VARIABLES if name in environment}
        through_proxy.append(bool(manager.variables))
        done = manager.run(*argv)
        return Answer(done.returncode, done.stdout, done.stderr)

    monkeypatch.setattr(machine, "run_program", run_program)
    monkeypatch.setattr(machine.os, "environ", {TASK_SETS_PROXY: "1", "http_proxy": url})
    monkeypatch.setattr(machine.Host, "which", lambda _host, name: f"/usr/bin/{name}")
    monkeypatch.setattr(machine.Host, "file", lambda _host, _path: None)
    for argv in (backend_for(manager.name).refresh, (*INSTALL.get(manager.name, ("dnf", "-y")), "install", "dkms")):
        answer = machine.Host().ask(argv)
        assert answer.rc == 0, answer.out + answer.err
    assert through_proxy == [True, False] * 2
    assert "dkms" in dict(manager.installed())
