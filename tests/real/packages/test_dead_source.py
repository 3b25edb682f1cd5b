# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Two sources on one server, of which one is dead. The error names its file, and not the token in its URL."""

from __future__ import annotations

import http.server
import re
import threading
from fnmatch import fnmatch
from functools import partial

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.dnf import refresh_one
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.repository import Repository
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.source_files import find_definition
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


@on("el9", matrix=["fedora"])
def test_the_password_in_a_source_that_dnf_has_named_is_never_shown(host, manager, url):
    if manager.name == "dnf5":
        manager.check("dnf", "config-manager", "addrepo", f"--set=baseurl={url}/gone")
    else:
        plugins = "--setopt=pluginpath=/usr/lib/python3/dist-packages/dnf-plugins"
        manager.check("dnf", plugins, "config-manager", "--add-repo", f"{url}/gone")
    [added] = manager.path("/etc/yum.repos.d").glob(f"*{SECRET}*")
    path = f"/etc/yum.repos.d/{added.name}"
    manager.write(path, f"{added.read_text()}skip_if_unavailable=0\n")
    host.put(path, added.read_text())

    with pytest.raises(StepFailed) as of_patch:
        update_system(host, only_checks=True)
    of_converge = promises.converge_unit(DRIVER, host, {"branch": "580"}).failure

    for message in (of_patch.value.message, of_converge.message):
        assert SECRET not in message
        pattern = re.search(r"the source in /etc/yum.repos.d/(\S+) failed", message)[1]
        assert fnmatch(added.name, pattern)


@on("el9", matrix=["fedora"])
def test_a_source_with_a_password_in_its_id_is_used_without_showing_it(host, manager):
    name = f"{SECRET}localhost_cuda"
    text = f"[{name}]\nbaseurl=file://site:{SECRET}@localhost/repositories/base\n"
    existing = find_definition(f"{name}.repo", text, Repository("file://localhost/repositories/base", "", ""))
    assert SECRET not in str(existing)

    manager.write(f"/etc/yum.repos.d/{name}.repo", f"[{name}]\nbaseurl=file:///repositories/base\n")
    manager.check(*refresh_one(existing.name))
    manager.write(f"/etc/yum.repos.d/{name}.repo", f"[{name}]\nbaseurl=file:///gone\nskip_if_unavailable=1\n")
    assert manager.run(*refresh_one(existing.name)).returncode == 1
