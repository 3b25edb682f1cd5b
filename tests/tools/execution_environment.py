# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Create the execution environment's build context in .build/execution-environment, and test its build stages.

usage: python -m tests.tools.execution_environment

Run it after building the tarball, in the environment that has ansible-core and ansible-builder. It builds no container,
which would need podman or docker and the network. It runs the parts of the stages that work without them.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import yaml

from tests.tools import paths

BIN = Path(sys.executable).parent
DEFINITION = paths.TOP / "execution-environment" / "execution-environment.yml"
CONTEXT = paths.TOP / ".build" / "execution-environment"
COLLECTIONS = paths.TOP / ".build" / "execution-environment-collections"
# What a job needs of the system, by the name of its package.
SYSTEM = {"openssh-clients", "sshpass"}


def run(*argv: str, cwd: Path) -> tuple[int, str]:
    """Exit status and output of one of the environment's programs, which sees nothing of the caller's Ansible."""
    values = {name: value for name, value in os.environ.items() if not name.startswith("ANSIBLE_")}
    values["ANSIBLE_HOME"] = str(paths.TOP / ".build" / "home")
    done = subprocess.run(
        [str(BIN / argv[0]), *argv[1:]], cwd=cwd, env=values, capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout + done.stderr


def lay() -> str:
    """Write the context; why that failed, or ""."""
    shutil.rmtree(CONTEXT, ignore_errors=True)
    names = ("--file", str(DEFINITION), "--context", str(CONTEXT), "--output-filename", "Containerfile")
    status, said = run("ansible-builder", "create", *names, cwd=paths.TOP)
    return f"ansible-builder create: {said.strip()[-500:]}" if status else ""


def stages() -> list[str]:
    """The lines of the Containerfile that install the collection, Ansible and what both need."""
    lines = (CONTEXT / "Containerfile").read_text(encoding="utf-8").splitlines()
    return [line for line in lines if not line.startswith("#")]


def missing_stages() -> str:
    """What the Containerfile does not do; "" when it does all."""
    definition = yaml.safe_load(DEFINITION.read_text(encoding="utf-8"))
    text = "\n".join(stages())
    needed = {
        definition["images"]["base_image"]["name"],
        definition["dependencies"]["python_interpreter"]["package_system"],
        definition["dependencies"]["ansible_core"]["package_pip"],
        definition["dependencies"]["ansible_runner"]["package_pip"],
        "ansible-galaxy collection install",
        "introspect.py introspect",
        "COPY _build /build",
    }
    missing = sorted(each for each in needed if each not in text)
    return f"the Containerfile lacks {', '.join(missing)}" if missing else ""


def collection() -> str:
    """Whether the stage `galaxy` finds the collection: its own command, in its own folder; "" when it does."""
    shutil.rmtree(COLLECTIONS, ignore_errors=True)
    words = ("collection", "install", "--offline", "-r", "requirements.yml", "--collections-path", str(COLLECTIONS))
    status, said = run("ansible-galaxy", *words, cwd=CONTEXT / "_build")
    playbook = COLLECTIONS / "ansible_collections" / "bettercompute" / "bcd" / "playbooks" / "converge.yml"
    if status:
        return f"ansible-galaxy {' '.join(words)}: {said.strip()[-500:]}"
    return "" if playbook.is_file() else f"the collection of the image has no {playbook.name}"


def packages() -> str:
    """Whether the lists of packages arrived and can be read; "" when they do."""
    status, said = run("bindep", "--file", "bindep.txt", "--profiles", cwd=CONTEXT / "_build")
    if status:
        return f"bindep.txt cannot be read: {said.strip()[-500:]}"
    listed = (CONTEXT / "_build" / "bindep.txt").read_text(encoding="utf-8")
    lacking = sorted(each for each in SYSTEM if f"\n{each} [platform:rpm]" not in listed)
    return f"the image would lack {', '.join(lacking)}" if lacking else ""


def python_requirements() -> str:
    """Whether ansible-builder finds the Python requirements in the installed collection; "" when it does."""
    found = CONTEXT.parent / "execution-environment-requirements.txt"
    found.unlink(missing_ok=True)
    status, said = run("ansible-builder", "introspect", "--write-pip", str(found), str(COLLECTIONS), cwd=paths.TOP)
    if status:
        return f"ansible-builder introspect: {said.strip()[-500:]}"
    if not found.exists() or "cryptography>=" not in found.read_text(encoding="utf-8"):
        return "the image would lack cryptography: check meta/execution-environment.yml"
    return ""


def wrong() -> str:
    """What is wrong with the context; "" when nothing is."""
    fault = lay()
    if fault:
        return fault
    return "; ".join(each for each in (missing_stages(), collection(), packages(), python_requirements()) if each)


def main(argv: list[str]) -> int:
    if argv:
        print(__doc__, file=sys.stderr)
        return 64
    fault = wrong()
    print(fault or f"build the image in {os.path.relpath(CONTEXT)} with: podman build -f Containerfile .")
    return 1 if fault else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
