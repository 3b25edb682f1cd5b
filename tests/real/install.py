# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Install real programs from Debian and conda-forge into a cache that test runs share.

Every entry is a folder named after its recipe, so a changed recipe builds a new one. Treat entries as read-only.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import shutil
import subprocess
from contextlib import contextmanager
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "bettercompute.bcd" / "real"
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
COMPONENTS = ("main", "contrib", "non-free", "non-free-firmware")


def run(*argv, timeout=1800, **options):
    """Run a command and return its output. A failure raises an error that quotes the output."""
    options.setdefault("input", "")
    words = [str(word) for word in argv]
    done = subprocess.run(words, capture_output=True, text=True, timeout=timeout, check=False, **options)
    if done.returncode:
        raise RuntimeError(f"{' '.join(words)} exited with {done.returncode}:\n{(done.stdout + done.stderr)[-4000:]}")
    return done.stdout


def mirror():
    """Return the Debian mirror that BCD_LAB_MIRROR names, or else the one in this machine's apt sources."""
    sources = run("apt-get", "indextargets", "--no-release-info", "--format", "$(REPO_URI)").split()
    found = os.environ.get("BCD_LAB_MIRROR") or next((uri for uri in sources if uri.endswith("/debian/")), None)
    if not found:
        raise RuntimeError("No apt source is a Debian mirror. Set BCD_LAB_MIRROR to one.")
    return found.rstrip("/")


@contextmanager
def locked(name):
    CACHE.mkdir(parents=True, exist_ok=True)
    with (CACHE / f"{name}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def cached(name, recipe, build):
    """Return the cache folder for a recipe, calling build(folder) first if it is not complete.

    The recipe is any value with a stable repr. Include the text of the files that the build depends on.
    """
    folder = CACHE / f"{name}-{hashlib.sha256(repr(recipe).encode()).hexdigest()[:12]}"
    complete = CACHE / f"{folder.name}.complete"
    with locked(folder.name):
        if not (complete.exists() and folder.exists()):
            complete.unlink(missing_ok=True)
            shutil.rmtree(folder, ignore_errors=True)
            folder.mkdir()
            build(folder)
            complete.touch()
    return folder


def system_packages(*packages):
    """Install the Debian packages that this machine lacks."""
    with locked("apt"):
        query = ["dpkg-query", "--show", "--showformat=${db:Status-Status} ${Package}\\n", *packages]
        listed = subprocess.run(query, capture_output=True, text=True, check=False).stdout.splitlines()
        missing = [package for package in packages if f"installed {package}" not in listed]
        if missing:
            apt = ("apt-get", "--yes", "--option=DPkg::Lock::Timeout=600")
            # An unrelated source that is unreachable makes this fail; the install reports what matters.
            subprocess.run([*apt, "update"], capture_output=True, check=False)
            environment = {**os.environ, "DEBIAN_FRONTEND": "noninteractive"}
            run(*apt, "install", "--no-install-recommends", *missing, env=environment)


def conda(name, *packages):
    """Return a prefix with these conda-forge packages, such as "etcd" or "kubernetes-node=1.34.3"."""

    def build(folder):
        folder.rmdir()
        channel = ("--override-channels", "--channel", "conda-forge")
        run("micromamba", "create", "--quiet", "--yes", "--prefix", folder, *channel, *packages)

    return cached(name, packages, build)


def debian_root(name, suite, packages, *options):
    """Return a minimal Debian root with these packages and apt. Options go to mmdebstrap."""

    def build(folder):
        system_packages("mmdebstrap", "debian-archive-keyring")
        excluded = [f"--dpkgopt=path-exclude=/usr/share/{what}/*" for what in ("doc", "info", "locale", "man")]
        # Its own mount namespace: a build that is killed leaves no /dev or /sys mounted below the cache.
        run(
            *("unshare", "--mount", "mmdebstrap", "--mode=root", "--variant=apt", f"--keyring={KEYRING}"),
            *("--dpkgopt=force-unsafe-io", *excluded, f"--include={','.join(packages)}", *options),
            *(suite, folder, mirror()),
        )

    return cached(name, (suite, sorted(packages), options), build)


def private_apt(state, suites, status=os.devnull):
    """Return an apt-get command with fresh indexes of these suites in the folder `state`, and this dpkg status file."""
    system_packages("debian-archive-keyring")
    for path in ("lists/partial", "archives/partial", "debs"):
        (state / path).mkdir(parents=True)
    sources = [f"deb [signed-by={KEYRING}] {mirror()} {suite} {' '.join(COMPONENTS)}\n" for suite in suites]
    (state / "sources.list").write_text("".join(sources))
    shutil.copyfile(status, state / "status")
    settings = {
        "Dir::Etc::SourceList": state / "sources.list",
        "Dir::Etc::SourceParts": "-",
        "Dir::State": state,
        "Dir::State::status": state / "status",
        "Dir::Cache": state,
        "APT::Sandbox::User": "root",
    }
    apt = ("apt-get", *(f"--option={key}={value}" for key, value in settings.items()))
    run(*apt, "update", "--error-on=any")
    return apt


def debian_files(name, suite, *packages):
    """Return a folder with the files of these packages, unpacked but not installed, without their dependencies."""

    def build(folder):
        state = folder / ".apt"
        apt = private_apt(state, [suite])
        run(*apt, "download", *packages, cwd=state / "debs")
        for archive in (state / "debs").iterdir():
            run("dpkg", "--extract", archive, folder)
        shutil.rmtree(state)

    return cached(name, (suite, packages), build)


def debian_layer(name, root, suite, *packages):
    """Return a folder to overlay on a Debian root: these packages and the dependencies that the root lacks.

    This is much faster than another root, but the packages are only unpacked: no maintainer script runs.
    """

    def build(folder):
        state = folder / ".apt"
        apt = private_apt(state, [suite], root / "var/lib/dpkg/status")
        run(*apt, "--yes", "--download-only", "--no-install-recommends", "install", *packages)
        for archive in (state / "archives").glob("*.deb"):
            run("dpkg", "--extract", archive, folder)
        shutil.rmtree(state)
        for unmerged in (folder / "bin", folder / "lib", folder / "sbin"):  # Debian 12's would hide the root's links
            if unmerged.is_dir() and not unmerged.is_symlink():
                shutil.copytree(unmerged, folder / "usr" / unmerged.name, symlinks=True, dirs_exist_ok=True)
                shutil.rmtree(unmerged)

    return cached(name, (root.name, suite, packages), build)
