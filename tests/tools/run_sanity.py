# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build and install the tarball, and run this environment's ansible-test sanity on the installed collection.

usage: python -m tests.tools.run_sanity [ARGUMENTS OF ansible-test sanity]

Run it in the environment of the ansible-core to test with. It runs the selected tests, by default all, with this
Python. Without --test or --python, it repeats compile and import with the oldest Python that a host may have.
It neither reads nor writes the user's home directory, except to read pip's configuration.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import ansible_test
from ansible.release import __version__ as core_version
from ansible_test._internal import python_requirements

from tests.tarball import install_tarball
from tests.tools import get_pip, paths, pythons

HOME = paths.TOP / ".build" / "sanity" / core_version
INSTALLED = "installed/ansible_collections/bettercompute/bcd"
# ansible-test exits with 0 after these.
SKIPPED = ("WARNING: Skipping sanity test", "WARNING: All targets skipped")
SHOWN = ("Running sanity", "ERROR", "FATAL", "See documentation", *SKIPPED)


class ThisPython:
    """What ansible-test asks a Python for when it names the pip to install: its version."""

    version = f"{sys.version_info[0]}.{sys.version_info[1]}"


def own_pip_configuration() -> Path | None:
    """The user's pip configuration, which pip would no longer find below another HOME."""
    for name in (".config/pip/pip.conf", ".pip/pip.conf"):
        path = Path.home() / name
        if path.is_file():
            return path
    return None


def environment(scratch: Path) -> dict[str, str]:
    """ansible-test's environment: a home of its own, this venv's tools and every Python first on PATH."""
    values = {name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_")}
    values["HOME"] = str(HOME)
    values["PYTHONPATH"] = str(scratch / "lib")
    values["LC_ALL"] = "C.UTF-8"
    values["PATH"] = os.pathsep.join([str(Path(sys.executable).parent), str(scratch / "pythons"), os.environ["PATH"]])
    return values


def link_pip_configuration() -> None:
    """Let the pip that ansible-test runs see the user's index settings."""
    own = own_pip_configuration()
    target = HOME / ".config" / "pip" / "pip.conf"
    target.parent.mkdir(parents=True, exist_ok=True)
    target.unlink(missing_ok=True)
    if own:
        target.symlink_to(own)


def copy_ansible_test(library: Path) -> None:
    """Copy ansible-test so that it needs only a package index: 2.22 pins dill to a GitHub commit, for Python 3.15."""
    installed = Path(ansible_test.__file__).parent
    shutil.copytree(installed, library / "ansible_test", symlinks=True)
    (library / "ansible").symlink_to(installed.parent / "ansible")
    requirements = library / "ansible_test/_data/requirements/sanity.pylint.txt"
    pins, is_replaced = re.subn(r"(?m)^dill @ .*$", "dill==0.4.1", requirements.read_text())
    requirements.write_text(pins)
    if is_replaced:  # on 3.15, that release cannot hand pylint's state to a worker
        pylint = library / "ansible_test/_internal/commands/sanity/pylint.py"
        pylint.write_text(pylint.read_text().replace("'--jobs': '0'", "'--jobs': '1'"))


def advance_version(collection: Path) -> None:
    """Give the collection the next major version while a changelog fragment removes a feature.

    runtime-metadata refuses a tombstone of a later version, and galaxy.yml changes only with the release.
    """
    fragments = paths.TOP.glob("changelogs/fragments/*.yml")
    if not any(re.search(r"(?m)^removed_features:", path.read_text("utf-8")) for path in fragments):
        return
    released = re.findall(r"(?m)^  (\d+)\.\d+\.\d+:$", (paths.TOP / "changelogs/changelog.yaml").read_text("utf-8"))
    manifest = json.loads((collection / "MANIFEST.json").read_text("utf-8"))
    manifest["collection_info"]["version"] = f"{max(map(int, released)) + 1}.0.0"
    (collection / "MANIFEST.json").write_text(json.dumps(manifest))


def plan_runs(words: list[str]) -> list[list[str]]:
    """Return the arguments of each run of ansible-test sanity."""
    if "--python" in words:
        return [words]
    main_run = ["--python", ThisPython.version, *words]
    if "--test" in words:
        return [main_run]
    return [main_run, ["--python", pythons.KNOWN[0], "--test", "compile", "--test", "import", *words]]


def run_sanity(scratch: Path, words: list[str]) -> int:
    """Run ansible-test sanity, show its output without pip's, and return its exit status, or 1 if it skipped a test."""
    print(f"ansible-core {core_version}: ansible-test sanity {' '.join(words)}", flush=True)
    process = subprocess.Popen(
        [str(Path(sys.executable).parent / "ansible-test"), "sanity", "--color", "no", "--local", *words],
        cwd=scratch / INSTALLED,
        env=environment(scratch),
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    lines = []
    for line in process.stdout or ():
        lines.append(line.rstrip())
        if line.startswith(SHOWN):
            print(line, end="", flush=True)
    status = process.wait()
    if status and not any(line.startswith("ERROR") for line in lines):
        print("\n".join(lines[-40:]))
    has_skipped = any(line.startswith(SKIPPED) for line in lines)
    return status or int(has_skipped)


def main(argv: list[str]) -> int:
    if status := get_pip.main([str(HOME), python_requirements.get_venv_packages(ThisPython())["pip"]]):
        return status
    link_pip_configuration()
    # Outside the checkout, where ansible-test would ask git for the files and find them all ignored.
    with tempfile.TemporaryDirectory(prefix="bcd-sanity-") as name:
        scratch = Path(name)
        install_tarball(scratch / "installed")
        advance_version(scratch / INSTALLED)
        pythons.link(scratch / "pythons")
        copy_ansible_test(scratch / "lib")
        statuses = [run_sanity(scratch, words) for words in plan_runs(argv)]
    return 1 if any(statuses) else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
