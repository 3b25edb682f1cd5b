# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Two sources on one server, of which one is dead. The error names its file, and not the token in its URL."""

from __future__ import annotations

import http.server
import threading
from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from tests.real.packages.hosts import DRIVER, converge
from tests.real.packages.managers import on
from tests.real.packages.repositories import repositories
from tests.real.packages.site_repository import repo_file
from tests.unit.fakes import promises
from tests.updates import update_system

SECRET = "s3cret"
APT_FOLDER = "/etc/apt/sources.list.d"


class Quiet(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_arguments):
        """Do not log."""


@pytest.fixture
def url(manager):
    manager.namespaces = ("--mount",)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=repositories())) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        yield f"http://site:{SECRET}@127.0.0.1:{server.server_address[1]}"
        server.shutdown()


def add_sources(host, url):
    """Return the file of the dead source, and that of the other."""
    if host.real.name == "apt":
        files = {
            f"{APT_FOLDER}/dead.sources": f"Types: deb\nURIs: {url}/{SECRET}/ppa\nSuites: noble\nComponents: main\n",
            f"{APT_FOLDER}/good.list": f"deb [trusted=yes] {url}/ubuntu ./\n",
        }
    else:
        files = {
            repo_file(host.real, name): f"[{name}]\nbaseurl={url}/{folder}\ngpgcheck=0\nskip_if_unavailable=0\n"
            for name, folder in (("dead", f"{SECRET}/el"), ("good", "base"))
        }
    for path, text in files.items():
        host.put(path, text)
        host.real.write(path, text)
    return list(files)


@on("ubuntu", matrix=["el10", "fedora", "sles"])
def test_the_error_names_the_file_of_the_dead_source_and_the_advice_works(host, manager, url):
    dead, good = add_sources(host, url)

    with pytest.raises(StepFailed) as of_patch:
        update_system(host, only_checks=True)
    of_converge = promises.converge_unit(DRIVER, host, {"branch": "580"}).failure

    for message in (of_patch.value.message, of_converge.message):
        assert f"the source in {dead} failed" in message.splitlines()[0]
        assert good not in message
        assert SECRET not in message
    assert "disable that source" in of_patch.value.fix

    manager.write(dead, manager.read(dead) + ("Enabled: no\n" if manager.name == "apt" else "enabled=0\n"))
    update_system(host, only_checks=True)
    converge(host, {"branch": "580"})
