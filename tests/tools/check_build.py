# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build the Galaxy tarball, install it and the git repository into empty directories, and check the installed files.

usage: python -m tests.tools.check_build

Run it in the environment that has ansible-core and ansible-builder. It leaves the tarball in .build/dist, beside the
bcd program built by the installed collection, and the build context of the AWX image in .build/execution-environment.
"""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

from tests.manual import BLOCKS
from tests.tools import execution_environment, paths
from tests.tools.markdown import dead_links

BIN = Path(sys.executable).parent
DIST = paths.TOP / ".build" / "dist"
INSTALLED = paths.TOP / ".build" / "installed"
COLLECTION = "bettercompute.bcd"
# Makes the program of the collection below argv[1], and writes it to argv[2].
MAKE = """
import os, sys
os.umask(int(sys.argv[3], 8))
sys.path.insert(0, sys.argv[1])
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.transport.program import program
made = program()
with open(os.path.join(sys.argv[2], made.name), "wb") as out:
    out.write(made.data)
print(made.name)
"""
# Renders the page of a report with the collection below argv[1]: its style and script are files of their own.
PAGE = """
import sys
sys.path.insert(0, sys.argv[1])
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.document import fleet_document
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.report.page import render_page
print(render_page(fleet_document({})))
"""
# Two callers who differ in what must make no difference.
CALLERS = {"022": {"LC_ALL": "C", "TZ": "UTC"}, "077": {"LC_ALL": "tr_TR.ISO-8859-9", "TZ": "Asia/Tokyo"}}
# The tarball's top level. Development files and whatever a tool left in the checkout stay out.
SHIPPED = {
    *("CHANGELOG.md", "CONTRIBUTING.md", "FILES.json", "LICENSE", "MANIFEST.json", "README.md", "SECURITY.md"),
    *("changelogs", "docs", "meta", "playbooks", "plugins", "roles", "tests"),
}
# What ansible-test reads. Without config.yml, 2.16 holds every module to the rules of Python 2.
SANITY_FILES = {"tests/config.yml", *(f"tests/sanity/{path.name}" for path in paths.TOP.glob("tests/sanity/*"))}


def ansible(program: str, *words: str, installed: Path = INSTALLED) -> subprocess.CompletedProcess[str]:
    """Run an ansible program that sees the installed collection only, from outside the checkout."""
    values = {name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_")}
    values["ANSIBLE_COLLECTIONS_PATH"] = str(installed)
    values["ANSIBLE_HOME"] = str(paths.TOP / ".build" / "home")
    argv = [str(BIN / program), *words]
    return subprocess.run(argv, cwd=installed, env=values, capture_output=True, text=True, check=False)


def build() -> Path:
    """The path of a fresh tarball."""
    shutil.rmtree(DIST, ignore_errors=True)
    argv = [str(BIN / "ansible-galaxy"), "collection", "build", "--output-path", str(DIST), str(paths.TOP)]
    subprocess.run(argv, check=True, stdout=subprocess.DEVNULL)
    return next(DIST.glob("*.tar.gz"))


def unwanted(tarball: Path) -> list[str]:
    """Names in the tarball that should not have been packed."""
    with tarfile.open(tarball) as archive:
        names = archive.getnames()
    tests = [name for name in names if name.startswith("tests/") and name not in {"tests/sanity", *SANITY_FILES}]
    others = [name for name in names if name.split("/")[0] not in SHIPPED or "__pycache__" in name.split("/")]
    return tests + others


def missing_files(tarball: Path) -> list[str]:
    """Files that build_ignore could drop by mistake and that the tarball lacks, such as an example role's tests."""
    with tarfile.open(tarball) as archive:
        names = set(archive.getnames())
    files = [path for path in (paths.TOP / "docs/examples").rglob("*") if "__pycache__" not in path.parts]
    wanted = {*SANITY_FILES, *(str(path.relative_to(paths.TOP)) for path in files)}
    return sorted(wanted - names)


def missing_modules() -> list[str]:
    """Modules of the checkout that the installed collection does not document."""
    done = ansible("ansible-doc", "--list", "--json", "--type", "module", COLLECTION)
    listed = set(json.loads(done.stdout)) if done.returncode == 0 else set()
    modules = [path.stem for path in sorted((paths.TOP / "plugins" / "modules").glob("*.py"))]
    return [name for name in modules if f"{COLLECTION}.{name}" not in listed and name != "__init__"]


def playbook_errors(installed: Path) -> str:
    """Return the errors from loading every playbook of an installed collection, with its roles and plugins."""
    folder = installed / "ansible_collections" / "bettercompute" / "bcd" / "playbooks"
    names = [f"{COLLECTION}.{path.stem}" for path in folder.glob("*.yml")]
    done = ansible("ansible-playbook", "--syntax-check", "-i", "example,", *names, installed=installed)
    return done.stderr.strip() if done.returncode else ""


def git_install_errors() -> str:
    """Return the errors from installing the last commit by its git URL."""
    with tempfile.TemporaryDirectory() as name:
        empty = Path(name)
        done = ansible("ansible-galaxy", "collection", "install", f"git+{paths.TOP.as_uri()}", installed=empty)
        if done.returncode:
            return done.stderr.strip()
        extra = set(os.listdir(empty / "ansible_collections" / "bettercompute" / "bcd")) - SHIPPED
        return f"it installs {sorted(extra)}" if extra else playbook_errors(empty)


def readme_install_errors() -> str:
    """Return the errors from the README's install commands, run in the checkout for a new account, and dead links."""
    script = next(block.text for block in BLOCKS if block.page == "README" and "collection install" in block.text)
    with tempfile.TemporaryDirectory() as home:
        environment = {"HOME": home, "PATH": f"{BIN}:{os.environ['PATH']}", "LC_ALL": "C.UTF-8"}
        argv = ["sh", "-ec", script]
        done = subprocess.run(argv, cwd=paths.TOP, env=environment, capture_output=True, text=True, check=False)
        folder = Path(home, ".ansible/collections/ansible_collections/bettercompute/bcd")
        if done.returncode or set(os.listdir(folder)) != SHIPPED:
            return done.stderr.strip() or f"it installs {sorted(os.listdir(folder))}"
        dead = [f"{page.relative_to(folder)}: {link}" for page in folder.rglob("*.md") for link in dead_links(page)]
        return f"the installed copy has dead links: {dead}" if dead else ""


def program() -> str:
    """What is wrong with the program that the installed collection makes; "" when nothing is. It is left in DIST."""
    made: list[bytes] = []
    path = DIST
    for umask, environment in CALLERS.items():
        argv = [sys.executable, "-Ic", MAKE, str(INSTALLED), str(DIST), umask]
        done = subprocess.run(argv, env=environment, capture_output=True, text=True, check=False)
        if done.returncode:
            return f"the collection does not make the program: {done.stderr.strip()}"
        path = DIST / done.stdout.strip()
        made.append(path.read_bytes())
    path.chmod(0o644)
    if len(set(made)) > 1:
        return "two callers make two programs: see what differs between them"
    said = subprocess.run([sys.executable, "-IS", str(path), "--version"], capture_output=True, text=True, check=False)
    version = path.stem.replace("-", " ", 1)
    return "" if said.stdout.strip() == version else f"{path.name} --version: {said.stdout}{said.stderr}".strip()


def page() -> str:
    """What is wrong with the page that the installed collection renders; "" when nothing is."""
    argv = [sys.executable, "-Ic", PAGE, str(INSTALLED)]
    done = subprocess.run(argv, env={"LC_ALL": "C.UTF-8"}, capture_output=True, text=True, check=False)
    if done.returncode or "</style>" not in done.stdout or "</script>" not in done.stdout:
        return f"the collection renders no page of a report: {done.stderr.strip()}"
    return ""


def checks() -> dict[str, str]:
    """Each check's name with what is wrong, as a sentence; "" when nothing is."""
    tarball = build()
    shutil.rmtree(INSTALLED, ignore_errors=True)
    INSTALLED.mkdir(parents=True)
    packed = unwanted(tarball)
    found = {"build": f"the tarball holds {packed[:5]}: add it to galaxy.yml's build_ignore" if packed else ""}
    if lost := missing_files(tarball):
        found["files"] = f"the tarball lacks {lost[:5]}: check galaxy.yml's build_ignore"
    install = ("collection", "install", "--offline", "--collections-path", str(INSTALLED), str(tarball))
    for name, words in {"install": install, "verify": ("collection", "verify", "--offline", COLLECTION)}.items():
        done = ansible("ansible-galaxy", *words)
        found[name] = "" if done.returncode == 0 else f"ansible-galaxy collection {name}: {done.stderr.strip()}"
    missing = missing_modules()
    found["playbooks"] = playbook_errors(INSTALLED)
    found["git install"] = git_install_errors()
    found["README"] = readme_install_errors()
    found["program"] = program()
    found["page"] = page()
    found["execution environment"] = execution_environment.wrong()
    found["ansible-doc"] = f"ansible-doc does not list {missing} of the installed collection" if missing else ""
    return found


def main(argv: list[str]) -> int:
    if argv:
        print(__doc__, file=sys.stderr)
        return 64
    found = checks()
    failed = tuple(f"{name}: {wrong}" for name, wrong in found.items() if wrong)
    for line in failed:
        print(line, file=sys.stderr)
    print("built " + " and ".join(str(path.relative_to(paths.TOP)) for path in sorted(DIST.iterdir())))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
