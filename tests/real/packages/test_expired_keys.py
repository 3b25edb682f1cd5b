# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A mirror whose key has expired, with the real gpg and package managers. The key's web server is a stand-in."""

from __future__ import annotations

import re
import shutil

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.openpgp import read_keys, signing_expiries
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.update.source_keys import (
    renewed_keys,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.repository import Repository
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.upgrade import RPM_KEYS
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit import probe as toolkit_probe
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT as TOOLKIT
from tests.real.packages.hosts import DRIVER, administer, converge
from tests.real.packages.managers import on
from tests.real.packages.mirror import GPG, StockManager, key, mirror
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes import promises
from tests.unit.units.k8s_join import test_packages as kubernetes
from tests.updates import update_driver, update_system

KEY_URL = "https://mirror.example/key.asc"
APT_KEY = "/etc/apt/keyrings/bcd-nvidia-driver.asc"
RPM_KEY = "/etc/pki/rpm-gpg/bcd-nvidia-driver.asc"
SIGN = f"""trap 'gpgconf --kill all' EXIT
cd /out
at() {{ day=$1; shift; {" ".join(GPG)} --yes --faked-system-time "${{day}}T120000!" "$@"; }}
save() {{ gpg --armor --export $key > $1.asc; gpg --with-colons --list-keys $key > $1.txt; }}
at 20200101 --quick-generate-key mirror@example.com rsa2048 sign 30d
key=$(gpg --with-colons --list-keys | grep ^fpr | cut -d: -f10)
at 20200101 --quick-generate-key friend@example.com ed25519 sign never
at 20200102 -u friend@example.com --quick-sign-key $key
save expired
at 20200103 --quick-set-expire $key 60y
save renewed
at 20200304 -u $key --clearsign -o deb/InRelease deb/Release
at 20200304 -u $key --detach-sign --armor suse/repodata/repomd.xml
at 20200304 -u $key --detach-sign --armor toolkit/repodata/repomd.xml
at 20200305 --quick-add-key $key ed25519 sign 10d
at 20200305 --quick-add-key $key cv25519 encrypt 20d
save subkeys
"""


@pytest.fixture(scope="module")
def signed(tmp_path_factory):
    chroot = Chroot(tmp_path_factory.mktemp("signer"), stable_tools(), mirror())
    shutil.copytree(mirror(), chroot.path("/out"))
    chroot.check("sh", "-ec", SIGN)
    return chroot.path("/out")


@pytest.fixture(scope="module")
def keys(signed):
    return {name: (signed / f"{name}.asc").read_text() for name in ("expired", "renewed", "subkeys")}


@pytest.fixture
def manager(tmp_path, distribution, signed):
    manager = StockManager(tmp_path / "manager", distribution)
    manager.repositories = signed
    return manager


@pytest.fixture
def settings(host, manager, signed, keys):
    """Those of a converged host. The package managers' clock cannot move, so a test gives it the earlier key."""
    if manager.name == "zypper":  # it cannot read an rpm database that has a key but no package
        administer(host, "zypper --non-interactive install dkms")
    fingerprint = re.search(r"fpr:+(\w+)", (signed / "renewed.txt").read_text())[1]
    url = f"file:///repositories/{'deb' if manager.name == 'apt' else 'suse'}"
    settings = {"branch": "580", "repository": {"url": url, "key": KEY_URL, "fingerprint": fingerprint}}
    host.sites[KEY_URL] = Answer(200, key("other") + keys["renewed"])
    converge(host, settings)
    return settings


@pytest.mark.parametrize("name", ["expired", "renewed", "subkeys"])
def test_the_expiries_are_those_of_gpg(signed, keys, name):
    rows = [line.split(":") for line in (signed / f"{name}.txt").read_text().splitlines()]
    [packets] = read_keys(keys[name]).values()
    assert signing_expiries(packets) == [int(row[6]) for row in rows if row[0] in ("pub", "sub") and "s" in row[11]]


@on("ubuntu")
def test_converge_and_patch_day_renew_only_the_same_key(host, settings, keys):
    host.put(APT_KEY, keys["expired"])
    assert promises.check_is_truthful(DRIVER, lambda: host, settings).changed
    assert host.text(APT_KEY) == keys["renewed"]

    host.put(APT_KEY, keys["expired"])
    update_system(host, only_checks=True)
    assert host.text(APT_KEY) == keys["renewed"]

    host.put(APT_KEY, keys["expired"])
    update_driver(host, only_checks=True)
    assert host.text(APT_KEY) == keys["renewed"]

    host.put(APT_KEY, keys["subkeys"])
    host.asked.clear()
    assert not converge(host, settings).warnings
    assert ("GET", KEY_URL) not in host.asked


@on("ubuntu")
def test_a_key_that_stays_expired_gets_advice_that_works(host, settings, keys):
    host.put(APT_KEY, keys["expired"])
    for sites, advice in (
        ({}, "Cannot download"),
        ({KEY_URL: Answer(200, "<html>")}, "login page"),
        ({KEY_URL: Answer(200, key("other"))}, "has no renewed key"),
        ({KEY_URL: Answer(200, keys["expired"])}, "Set repository.key"),
    ):
        host.sites = sites
        outcome = converge(host, settings)
        assert not outcome.changed
        assert advice in outcome.warnings[0]
    with pytest.raises(StepFailed, match=r"expired on 2020-01-31.*Set repository\.key"):
        update_system(host, only_checks=True)

    settings["repository"]["key"] = keys["renewed"]
    assert not converge(host, settings).warnings
    update_system(host, only_checks=True)


@pytest.mark.parametrize("is_patch_day", [False, True])
def test_the_default_key_of_kubernetes_is_renewed(keys, is_patch_day):
    host = kubernetes.machine("ubuntu")
    kubernetes.converge_packages(host)
    host.put(kubernetes.KEY_FILE, keys["expired"])
    host.sites[kubernetes.KEY_URL] = Answer(200, keys["renewed"] + key("other"))
    if is_patch_day:
        with renewed_keys(host) as problems:
            assert not problems
    else:
        assert kubernetes.converge_packages(host).state == "converged"
    assert host.text(kubernetes.KEY_FILE) == keys["renewed"]


@on(matrix=["sles"])
def test_the_copy_in_rpm_is_replaced(host, manager, settings, keys):
    def import_expired():
        manager.write("/tmp/expired.asc", keys["expired"])
        manager.check("sh", "-ec", "rpm -e --allmatches gpg-pubkey; rpm --import /tmp/expired.asc")

    import_expired()
    host.put(RPM_KEY, keys["expired"])
    converge(host, settings)
    assert read_keys(manager.check(*RPM_KEYS)) == read_keys(keys["renewed"])

    import_expired()
    update_system(host, only_checks=True)
    assert read_keys(manager.check(*RPM_KEYS)) == read_keys(keys["renewed"])


@on(matrix=["el9"])
def test_the_copy_in_dnfs_cache_is_replaced(host, manager, keys, monkeypatch):
    def cached_expiries():
        [pubring] = manager.path("/var/cache/dnf").glob("bcd-*/pubring")
        listed = manager.check("gpg", f"--homedir=/{pubring.relative_to(manager.root)}", "--with-colons", "--list-keys")
        return re.findall(r"^pub:(?:[^:]*:){5}(\d+)", listed, re.MULTILINE)

    [fingerprint] = read_keys(keys["expired"])
    vendor = Repository("file:///repositories/toolkit", KEY_URL, fingerprint, signs_metadata=True)
    monkeypatch.setattr(toolkit_probe, "toolkit_repository", lambda _distribution: vendor)
    manager.write("/etc/yum.repos.d/base.repo", "[suse]\nname=-\nbaseurl=file:///repositories/suse\n")
    find = host.programs["find"]
    host.programs["find"] = lambda it, argv: (host.programs["rpm"] if "-delete" in argv else find)(it, argv)
    host.sites[KEY_URL] = Answer(200, keys["expired"])
    promises.converge_unit(TOOLKIT, host, {"repository": "vendor"})
    [before] = cached_expiries()

    host.sites[KEY_URL] = Answer(200, keys["renewed"])
    promises.converge_unit(TOOLKIT, host, {"repository": "vendor"})
    [after] = cached_expiries()
    assert int(before) < host.time() < int(after)
