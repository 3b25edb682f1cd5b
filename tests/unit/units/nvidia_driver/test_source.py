# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The `repository` and `hold` settings of the driver, on in-memory hosts."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.packages.repositories import (
    driver_repository,
    toolkit_repository,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.distribution import parse_os_release
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import normalize_settings
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT
from tests.unit.fakes import promises
from tests.unit.fakes.driver_machine import KERNEL, STAMP, DriverMachine, nvidia_debian, ubuntu
from tests.unit.fakes.package_sources import FINGERPRINT, KEY, OTHER_FINGERPRINT, OTHER_KEY, UNKNOWN, UNREACHABLE

SOURCE, KEY_FILE = "/etc/apt/sources.list.d/bcd-nvidia-driver.list", "/etc/apt/keyrings/bcd-nvidia-driver.asc"
CUDA = "https://developer.download.nvidia.com/compute/cuda/repos"
URL = "https://mirror.example/cuda"
MIRROR = {"url": URL, "key": f"{URL}/key.asc", "fingerprint": FINGERPRINT}
SETTINGS = {"branch": "580", "repository": MIRROR}
VERSION = "580.95.05"


class StockHost(DriverMachine):
    """A Debian host whose index has the driver once a refresh has read a source file."""

    def __init__(self):
        super().__init__("debian", {})
        self.sites[MIRROR["key"]] = Answer(200, OTHER_KEY + KEY, "OK")
        self.refresh_error = ""
        del self.files[STAMP]

    def _call(self, argv):
        if argv[-1] == "update" and any(path.startswith("/etc/apt/sources.list.d/") for path in self.files):
            if self.refresh_error:
                return Answer(100, "", self.refresh_error)
            self.repo = nvidia_debian(VERSION)
        return super()._call(argv)


def apt_files(host):
    return {path: file.text for path, file in host.files.items() if path.startswith("/etc/apt/")}


def converged(settings=None):
    host = StockHost()
    assert promises.converge_unit(UNIT, host, settings or SETTINGS).state == "converged"
    host.calls.clear()
    return host


def test_a_stock_host_gets_the_source_with_only_the_pinned_key():
    host = StockHost()
    assert promises.check_is_truthful(UNIT, lambda: host, SETTINGS).state == "converged"
    assert host.running == f"{VERSION} open"
    assert host.text(KEY_FILE) == KEY
    assert host.text(SOURCE).endswith(f"\ndeb [signed-by={KEY_FILE}] {URL} /\n")
    host.asked.clear()
    promises.second_pass_is_quiet(UNIT, host, SETTINGS)
    assert not {"GET", "apt-cache"} & {argv[0] for argv in host.asked}


@pytest.mark.slow
def test_a_kill_loses_nothing_when_the_source_is_added_or_removed():
    promises.a_kill_loses_nothing(UNIT, StockHost, SETTINGS, lambda host: (apt_files(host), host.running))
    promises.a_kill_loses_nothing(UNIT, converged, {"branch": "580"}, apt_files)


@pytest.mark.parametrize("settings", [None, {"branch": "580"}])
def test_the_source_goes_with_the_setting_or_the_unit(settings):
    host = converged()
    assert promises.check_is_truthful(UNIT, lambda: host, settings).state == "converged"
    assert apt_files(host) == {}
    assert host.running == f"{VERSION} open"


def test_a_mirror_gets_the_dot_on_request():
    host = converged({**SETTINGS, "repository": {**MIRROR, "suite": "./"}})
    assert host.text(SOURCE).endswith(f"] {URL} ./\n")


def test_the_files_follow_the_setting():
    host = converged()
    moved = {"url": f"{URL}2", "key": OTHER_KEY, "fingerprint": OTHER_FINGERPRINT, "suite": "a", "components": ["b"]}
    assert promises.check_is_truthful(UNIT, lambda: host, {**SETTINGS, "repository": moved}).state == "converged"
    assert host.text(KEY_FILE) == OTHER_KEY
    assert host.text(SOURCE).endswith(f"] {URL}2 a b\n")


@pytest.mark.parametrize("check", [False, True])
def test_a_wrong_fingerprint_is_refused_before_anything_is_written(check):
    host = StockHost()
    outcome = promises.converge_unit(
        UNIT, host, {**SETTINGS, "repository": {**MIRROR, "fingerprint": "A" * 40}}, check=check
    )
    assert outcome.failure.reason == "Refused"
    assert host.calls == []


def test_nothing_is_added_where_the_refreshed_archive_offers_the_driver():
    host = DriverMachine("ubuntu", {})
    del host.files[STAMP]
    update = host.programs["apt-get"]
    host.programs["apt-get"] = lambda *call: (host.repo.update(ubuntu(VERSION)), update(*call))[1]
    settings = {"branch": "580", "repository": "vendor"}
    assert promises.check_is_truthful(UNIT, lambda: host, settings).state == "converged"
    host.repo.clear()  # the branch leaves the archive
    promises.second_pass_is_quiet(UNIT, host, settings)
    assert not apt_files(host)


@pytest.mark.parametrize("line", [f"deb [signed-by=/k.gpg] {URL}/ /", "deb http://mirror.example/cuda ./"])
def test_a_definition_that_appears_later_replaces_the_managed_one(line):
    host = converged()
    host.put("/etc/apt/sources.list.d/cuda.list", line)
    assert promises.converge_unit(UNIT, host, SETTINGS).state == "converged"
    assert set(apt_files(host)) == {
        "/etc/apt/sources.list.d/cuda.list",
        "/etc/apt/preferences.d/bcd-nvidia-driver.pref",
    }


def test_another_suite_of_the_same_server_is_not_the_same_repository():
    host = converged()
    host.put("/etc/apt/sources.list.d/os.list", f"deb {URL} trixie main")
    promises.second_pass_is_quiet(UNIT, host, SETTINGS)


@pytest.mark.parametrize(("error", "state"), [(UNREACHABLE, "progressing"), (UNKNOWN, "failed")])
def test_a_source_that_cannot_be_read_installs_nothing_and_is_tried_again(error, state):
    host = StockHost()
    host.refresh_error = error
    assert promises.converge_unit(UNIT, host, SETTINGS).state == state
    assert host.packages == {}
    host.refresh_error = ""
    assert promises.converge_unit(UNIT, host, SETTINGS).state == "converged"


@pytest.mark.slow
def test_a_key_server_that_is_down_stops_only_a_first_installation():
    host = StockHost()
    host.sites.clear()
    assert "Cannot download the repository key" in promises.converge_unit(UNIT, host, SETTINGS).failure.message
    host = converged()
    host.sites.clear()
    host.repo = nvidia_debian(VERSION, "590.44.01")
    assert promises.converge_unit(UNIT, host, {**SETTINGS, "branch": "590"}).state == "converged"


def test_a_vendor_fingerprint_that_is_not_known_must_be_given():
    host = DriverMachine("rocky10", {})
    host.put(STAMP, "")
    outcome = promises.converge_unit(UNIT, host, {"branch": "580", "repository": "vendor"})
    assert outcome.failure.reason == "Refused"
    assert host.calls == []
    assert outcome.failure.message.endswith("set repository.fingerprint.")
    host.sites[f"{CUDA}/rhel10/x86_64/CDF6BA43.pub"] = Answer(200, KEY, "OK")
    promises.converge_unit(UNIT, host, {"branch": "580", "repository": {"fingerprint": FINGERPRINT}})
    assert f"baseurl={CUDA}/rhel10/x86_64/\n" in host.text("/etc/yum.repos.d/bcd-nvidia-driver.repo")


@pytest.mark.parametrize(
    ("release", "arch", "key", "toolkit"),
    [
        ("ID=debian\nVERSION_ID=12", "x86_64", "debian12/x86_64/3bf863cc.pub", "deb/amd64/"),
        ("ID=debian\nVERSION_ID=13", "x86_64", "debian13/x86_64/8793F200.pub", "deb/amd64/"),
        ("ID=ubuntu\nVERSION_ID=24.04", "aarch64", "ubuntu2404/sbsa/3bf863cc.pub", "deb/arm64/"),
        ("ID=almalinux\nVERSION_ID=9.6", "aarch64", "rhel9/sbsa/D42D0685.pub", "rpm/aarch64/"),
        ("ID=amzn\nVERSION_ID=2023", "x86_64", "amzn2023/x86_64/D42D0685.pub", "rpm/x86_64/"),
        ("ID=opensuse-leap\nVERSION_ID=15.6", "x86_64", "opensuse15/x86_64/D42D0685.pub", "rpm/x86_64/"),
        ("ID=opensuse-leap\nVERSION_ID=15.6", "aarch64", "sles15/sbsa/D42D0685.pub", "rpm/aarch64/"),
        ("ID=opensuse-leap\nVERSION_ID=16.0", "x86_64", "suse16/x86_64/3A8B5622.pub", "rpm/x86_64/"),
        ("ID=sles\nVERSION_ID=16.0", "aarch64", "suse16/sbsa/3A8B5622.pub", "rpm/aarch64/"),
    ],
)
def test_vendor_repositories(release, arch, key, toolkit):
    distribution = parse_os_release(release, arch)
    vendor = driver_repository(distribution)
    assert vendor.key == f"{CUDA}/{key}"
    assert vendor.key.upper().endswith(f"{vendor.fingerprint[32:]}.PUB")
    assert toolkit_repository(distribution).url == f"https://nvidia.github.io/libnvidia-container/stable/{toolkit}"


def test_a_dependency_that_apt_lacks_names_contrib():
    host = DriverMachine("debian", nvidia_debian(VERSION)).install("nvidia-driver-pinning-580=1")
    unmet = "The following packages have unmet dependencies:\n a : Depends: nvidia-support but it is not installable\n"
    host.fails["apt-get -s"] = Answer(100, unmet)
    assert "components contrib, non-free" in promises.converge_unit(UNIT, host, {"branch": "580"}).failure.message


@pytest.mark.parametrize(
    ("repository", "words"),
    [
        ("https://" + "me:hunter2@mirror.example", "use vendor, or a mapping"),
        ({}, "use vendor, or a mapping"),
        ({**MIRROR, "url": "https://" + "me:hunter2@mirror.example"}, "must not contain a login"),
        ({**MIRROR, "key": f"{URL}/key?token=hunter2"}, "must not contain a login"),
        ({**MIRROR, "url": f"{URL} / \ndeb [trusted=yes] http://hunter2"}, "Invalid repository.url"),
        ({**MIRROR, "url": f"{URL}/$basearch"}, "Invalid repository.url"),
        ({**MIRROR, "url": ""}, "Invalid repository.url"),
        ({**MIRROR, "key": "http://mirror.example/key"}, "repository.key must be"),
        ({"url": URL, "fingerprint": FINGERPRINT}, "repository.key must be"),
        ({**MIRROR, "key": KEY[:-30]}, "truncated"),
        ({**MIRROR, "key": OTHER_KEY}, f"has the fingerprint {OTHER_FINGERPRINT}"),
        ({**MIRROR, "fingerprint": FINGERPRINT[-16:]}, "full fingerprint"),
        ({"url": URL, "key": KEY}, "full fingerprint"),
        ({**MIRROR, "suite": "a"}, "set together"),
        ({**MIRROR, "suite": "../a", "components": ["b"]}, "Invalid repository suite"),
        ({**MIRROR, "signs_metadata": True}, "Unknown key 'repository.signs_metadata'"),
    ],
)
def test_invalid_repositories_are_refused_without_quoting_secrets(repository, words):
    with pytest.raises(Refused, match=words) as error:
        UNIT.check({**SETTINGS, "repository": repository})
    assert "hunter2" not in error.value.message


def test_a_fingerprint_may_be_spelled_as_gpg_prints_it():
    spaced = " ".join(FINGERPRINT[start : start + 4] for start in range(0, 40, 4)).lower()
    given = {**SETTINGS, "repository": {**MIRROR, "fingerprint": spaced, "suite": None}}
    assert UNIT.check(normalize_settings(UNIT.name, given)) == UNIT.check(SETTINGS)


def test_holds_stay_without_the_setting_and_go_with_false():
    host = converged({**SETTINGS, "hold": True})
    held = {name for name, version in host.packages.items() if VERSION in version}
    assert host.held == held
    assert promises.converge_unit(UNIT, host, SETTINGS).changed is False
    host.install("nvidia-settings=1").held.add("nvidia-settings")  # an administrator's
    assert promises.check_is_truthful(UNIT, lambda: host, {**SETTINGS, "hold": False}).state == "converged"
    assert host.held == {"nvidia-settings"}


def test_hold_false_contradicts_a_version():
    with pytest.raises(Refused, match="version locks the packages"):
        UNIT.check({"version": VERSION, "hold": False})


def test_a_newer_kernel_whose_headers_are_not_offered_fails_but_a_removed_one_does_not():
    settings = {**SETTINGS, "hold": True}
    host, newer = converged(settings), KERNEL.replace("88", "100")
    host.put(f"/lib/modules/{newer}/modules.dep", "")
    promises.second_pass_is_quiet(UNIT, host, settings)
    host.put(f"/lib/modules/{newer}/modules.order", "")
    assert f"Cannot install the headers for {newer}" in promises.converge_unit(UNIT, host, settings).failure.message


TURNED_OFF = {
    "/etc/apt/sources.list.d/cuda.list": f"# deb [signed-by=/k.gpg] {URL}/ /\n",
    "/etc/apt/sources.list.d/cuda.sources": f"Types: deb\nURIs: {URL}/\nEnabled: no\nSuites: /\n",
}


@pytest.mark.parametrize("path", TURNED_OFF)
@pytest.mark.parametrize("branch", ["auto", "580"])
def test_a_bare_host_waits_for_a_source_that_is_turned_off(path, branch):
    host = DriverMachine("debian", {})
    host.sites[MIRROR["key"]] = Answer(200, KEY, "OK")
    host.put(path, TURNED_OFF[path])
    [wait] = promises.converge_unit(UNIT, host, {**SETTINGS, "branch": branch}).pending
    assert f"The NVIDIA driver repository is turned off in {path}" in wait.message
    assert apt_files(host) == {path: TURNED_OFF[path]}


def test_the_copy_of_a_source_that_is_turned_off_goes():
    host = converged()
    for path, text in TURNED_OFF.items():
        host.put(path, text)
    outcome = promises.check_is_truthful(UNIT, lambda: host, SETTINGS)
    assert outcome.state == "converged"
    assert "gets no updates from it" in " ".join(outcome.notes)
    assert apt_files(host) == TURNED_OFF
    promises.second_pass_is_quiet(UNIT, host, SETTINGS)


def test_a_source_is_added_beside_another_address_that_is_turned_off():
    host = StockHost()
    host.put("/etc/apt/sources.list", f"# deb {URL}-testing /\n")
    assert promises.converge_unit(UNIT, host, SETTINGS).state == "converged"
    assert host.text(SOURCE)


def test_the_managed_source_stays_off_until_its_address_changes():
    host = converged()
    host.put(SOURCE, host.text(SOURCE).replace("\ndeb ", "\n# deb "))
    before = apt_files(host)
    promises.second_pass_is_quiet(UNIT, host, SETTINGS)
    [wait] = promises.converge_unit(UNIT, host, {**SETTINGS, "branch": "590"}).pending
    assert f"turned off in {SOURCE}" in wait.message
    assert apt_files(host) == before

    promises.converge_unit(UNIT, host, {**SETTINGS, "repository": {**MIRROR, "url": f"{URL}2"}})
    assert host.text(SOURCE).endswith(f"\ndeb [signed-by={KEY_FILE}] {URL}2 /\n")


def test_the_last_resort_is_installed_if_the_source_is_turned_off():
    host = DriverMachine("debian", nvidia_debian("550.163.01"))
    for path, text in TURNED_OFF.items():
        host.put(path, text)
    outcome = promises.check_is_truthful(UNIT, lambda: host, {**SETTINGS, "branch": "auto"})
    assert outcome.state == "converged"
    assert host.running.startswith("550.163.01")
    [warning] = [text for text in outcome.warnings if "last resort" in text]
    assert "turned off in /etc/apt/sources.list.d/cuda.list" in warning
    assert host.text(SOURCE) is None


def test_a_missing_component_names_the_source_that_is_turned_off():
    host = converged()
    host.put(SOURCE, host.text(SOURCE).replace("\ndeb ", "\n# deb "))
    host.repo = {}
    outcome = promises.converge_unit(UNIT, host, {**SETTINGS, "components": ["display"]})
    assert f"turned off in {SOURCE}. If it has the packages, turn it on" in outcome.failure.message
