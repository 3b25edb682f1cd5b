# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Install the real package managers and run them in a chroot."""

from __future__ import annotations

import shutil
import subprocess

from tests.real import install

# The cache is mounted read-only, folder by folder, because dnf5 takes a read-only /usr for an image-based system.
# The namespaces, and so the mounts, end with the command.
ENTER = """
set -e
root=$1 tools=$2 repositories=$3
shift 3
for folder in bin sbin lib lib64 libexec share; do
    [ ! -d "$tools/usr/$folder" ] || mount --bind -o ro,X-mount.mkdir "$tools/usr/$folder" "$root/usr/$folder"
done
mount --bind -o ro "$repositories" "$root/repositories"
mount --bind /dev/null "$root/dev/null"
mount --bind /dev/urandom "$root/dev/urandom"
ulimit -n 512  # without /proc, apt and rpm visit every possible descriptor before they start a program
exec chroot "$root" "$@"
"""
ENVIRONMENT = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL": "C.UTF-8", "HOME": "/root"}


def stable_tools():
    """Return a Debian stable root with dnf 4, zypper, rpm, apt and the programs that build repositories."""
    return install.debian_root("rpm-tools", "trixie", ["dnf", "dnf-plugins-core", "rpm", "zypper", "createrepo-c"])


def dnf5_tools():
    """Return a root with dnf5, which Debian stable lacks.

    Forky comes first, because packages enter it only with installable dependencies and the name outlives its release.
    The packages are only unpacked, so no maintainer script can fail.
    """
    # mmdebstrap does not read this machine's apt settings, and a snapshot mirror depends on this one.
    settings = install.run("apt-config", "dump", "Acquire::Check-Valid-Until").splitlines()
    options = ["--variant=extract", *(f"--aptopt={setting}" for setting in settings)]
    errors = []
    for suite in ("forky", "sid"):
        try:
            return install.debian_root("dnf5", suite, ["base-files", "dash", "dnf5"], *options)
        except RuntimeError as error:
            errors.append(str(error))
    raise RuntimeError("No Debian suite provides dnf5:\n" + "\n".join(errors))


class Chroot:
    """A root folder with its own /etc and /var, and the /usr of a cached root."""

    namespaces = ("--mount", "--net")

    def __init__(self, root, tools, repositories):
        self.root, self.tools, self.repositories = root, tools, repositories
        self.variables = {}  # added to the environment
        for folder in ("usr", "repositories", "dev", "etc", "root", "run", "tmp", "var/tmp", "var/log", "var/lib/rpm"):
            (root / folder).mkdir(parents=True)
        for name in ("bin", "sbin", "lib", "lib64"):
            (root / name).symlink_to(f"usr/{name}")
        self.write("/dev/null", "")
        self.write("/dev/urandom", "")
        self.write("/etc/passwd", "root:x:0:0::/root:/bin/sh\n")
        self.write("/etc/group", "root:x:0:\n")
        if (tools / "etc/alternatives").is_dir():
            shutil.copytree(tools / "etc/alternatives", root / "etc/alternatives", symlinks=True)

    def path(self, inside):
        return self.root / inside.lstrip("/")

    def read(self, inside):
        return self.path(inside).read_text() if self.path(inside).exists() else None

    def write(self, inside, text):
        self.path(inside).parent.mkdir(parents=True, exist_ok=True)
        self.path(inside).write_text(text)

    def run(self, *argv):
        enter = ("unshare", *self.namespaces, "sh", "-c", ENTER, "enter", self.root, self.tools, self.repositories)
        return subprocess.run(
            [*enter, *argv],
            env={**ENVIRONMENT, **self.variables},
            input="",
            capture_output=True,
            text=True,
            timeout=600,
            check=False,
        )

    def check(self, *argv):
        """Run a command that must succeed, and return its output."""
        done = self.run(*argv)
        assert done.returncode == 0, f"{' '.join(argv)} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout
