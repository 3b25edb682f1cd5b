# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which programs get the proxy variables, where they come from, and that a password is not shown."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.host import Host
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import File
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.proxy import (
    VARIABLES,
    is_exempt,
    proxy_variables,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import run
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import TASK_SETS_PROXY

PROXY = "http://" + "bcd:open%40sesame@proxy.example:3128"
TASK = {TASK_SETS_PROXY: "1"}
CONFIGURED = File("# note\nhttp_proxy=http://root:1\nhttps_proxy=http://root:2\nLD_PRELOAD=/x\n", 0o600)


@pytest.fixture
def script(tmp_path, monkeypatch):
    """Return a host on which every program is this shell script."""

    def host(text):
        (tmp_path / "program").write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / "program").chmod(0o755)
        return Host()

    for name in VARIABLES:
        monkeypatch.setenv(name, PROXY if name == "https_proxy" else "")
    monkeypatch.setenv(TASK_SETS_PROXY, "1")
    monkeypatch.setattr(Host, "which", lambda _host, _name: str(tmp_path / "program"))
    monkeypatch.setattr(Host, "file", lambda _host, _path: None)
    return host


@pytest.mark.parametrize("program", ["apt-get", "dnf", "zypper", "kubeadm", "kubectl", "sh", "systemctl", "dkms"])
def test_only_package_managers_get_the_proxy(script, program):
    answer = script(f'[ "$https_proxy" = "{PROXY}" ]').ask((program,))
    assert (answer.rc == 0) is (program in ("apt-get", "dnf", "zypper"))


def test_a_password_in_the_output_is_masked(script):
    host = script('echo "$https_proxy and open@sesame" >&2; exit 1')
    with pytest.raises(StepFailed, match=r"http://\*\*\*@proxy.example:3128 and \*\*\*"):
        host.apply(run(("dnf", "makecache"), "Refresh"))


def test_the_environment_overrides_the_file_by_variable():
    assert proxy_variables({}, CONFIGURED) == {"http_proxy": "http://root:1", "https_proxy": "http://root:2"}
    environment = {**TASK, "http_proxy": "", "HTTPS_PROXY": "task:3", "NO_PROXY": "a", "no_proxy": "b"}
    assert proxy_variables(environment, CONFIGURED) == {"https_proxy": "http://task:3", "no_proxy": "b"}


def test_the_logins_proxy_serves_only_keys_and_yields_to_the_file():
    login = {"http_proxy": "not a URL", "https_proxy": "http://login:1", "no_proxy": "a"}
    assert not proxy_variables(login, None)
    assert proxy_variables(login, None, for_key=True) == {"https_proxy": "http://login:1", "no_proxy": "a"}
    assert proxy_variables(login, CONFIGURED, for_key=True) == {"https_proxy": "http://root:2"}


@pytest.mark.parametrize(("character", "code"), [("/", "2F"), ("@", "40"), (" ", "20"), ("#", "23"), ("\\", "5C")])
def test_a_login_is_encoded_so_that_all_programs_agree_on_its_end(character, code):
    variables = proxy_variables({**TASK, "http_proxy": f"HTTP://bcd:se{character}cret@proxy:1/path"}, None)
    assert variables == {"http_proxy": "http://" + f"bcd:se%{code}cret@proxy:1"}


@pytest.mark.parametrize("address", ["", ":3128", "proxy:port"])
def test_an_invalid_url_is_an_error_that_does_not_quote_it(address):
    with pytest.raises(StepFailed, match="Invalid https_proxy in the environment") as error:
        proxy_variables({**TASK, "https_proxy": f"bcd:secret@{address}"}, None, for_key=True)
    assert "cret" not in error.value.message


def test_package_managers_ignore_a_tasks_invalid_url():
    environment = {**TASK, "http_proxy": "proxy:port"}
    assert proxy_variables(environment, None) == {}
    assert proxy_variables(environment, CONFIGURED) == proxy_variables({}, CONFIGURED)


def test_a_failed_download_does_not_bypass_the_tasks_proxy(script, tmp_path):
    host = script(f'echo >> {tmp_path}/runs; echo "E: Failed to fetch [$https_proxy]" >&2; exit 100')
    assert "@proxy.example:3128]" in host.ask(("apt-get", "install")).err
    assert (tmp_path / "runs").read_text() == "\n"


@pytest.mark.parametrize("change", [{"uid": 1000}, {"mode": 0o620}, {"regular": False}])
def test_a_file_that_others_could_write_is_an_error(change):
    with pytest.raises(StepFailed, match="only root can write"):
        proxy_variables({}, CONFIGURED._replace(**change))


@pytest.mark.parametrize("no_proxy", ["*", "a, .Example.com", "example.com", "mirror.example.com:443"])
def test_no_proxy_matches_hosts_and_domains(no_proxy):
    assert is_exempt("mirror.example.com", 443, no_proxy)
    assert is_exempt("badexample.com", 443, no_proxy) is (no_proxy == "*")
