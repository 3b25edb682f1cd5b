# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Run one version of the collection, a release or the working tree, isolated from the other."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.sim.interrupt import kill_at

# The commit of every release. The working tree must read what each has stored, and run the newest one's manual.
RELEASES = [
    "d78b719",  # 0.1.0
    "9e28f783",  # 1.0.0
    "19e96ed8",  # 1.1.0
    "412c3381",  # 1.2.0
    "af9f8aa9",  # 1.3.0
    "2eac9325",  # 1.4.0
    "a961f051",  # 1.5.0
    "2835fbbe",  # 1.6.0
    "e1e82765",  # 1.7.0
    "cc47f72f",  # 2.0.0
]
BEFORE_2, SINCE_2 = RELEASES[:9], RELEASES[9:]
SINCE_1_7 = RELEASES[8:]

CHECKOUT = Path(__file__).resolve().parents[2]
TIMEOUT = 1200
# Release 0.1.0 uses the internals of zipimport and json, which have changed since.
FOR_PYTHON_3_15 = {
    "core/code_id.py": ("entries.items() if ", "entries.items() if entry and "),
    "core/json_text.py": ("object_pairs_hook = None", "object_pairs_hook = array_hook = None"),
}


def extract_release(commit, folder, *paths):
    """Write the files of a commit, or only these paths, to a new folder. Skips the test without the git history."""
    if not (CHECKOUT / ".git").exists():
        pytest.skip(f"Release {commit} is not in a source archive: use a git clone.")
    archive = subprocess.run(["git", "-C", CHECKOUT, "archive", commit, *paths], capture_output=True, check=False)
    if archive.returncode:
        error = archive.stderr.decode().partition("\n")[0]
        pytest.skip(f"Cannot read release {commit} ({error}). In a shallow clone, run 'git fetch --unshallow'.")
    folder.mkdir()
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
    if commit == RELEASES[0] and (folder / "plugins/module_utils/core").exists():
        _adapt_first_release(folder)
    return folder


def _adapt_first_release(source):
    for name, (old, new) in FOR_PYTHON_3_15.items():
        path = source / "plugins/module_utils" / name
        text = path.read_text("utf-8")
        assert old in text
        path.write_text(text.replace(old, new), "utf-8")


@dataclass
class Run:
    """The outcome of ansible-playbook."""

    rc: int
    tasks: list
    stats: dict
    stderr: str

    def results(self, host):
        return [task["result"] for task in self.tasks if task["host"] == host and task["status"] != "skipped"]

    def failures(self):
        failed = [task for task in self.tasks if task["status"] in ("failed", "unreachable")]
        return [f"{task['host']}: {task['task']}: {task['result'].get('msg')}" for task in failed]


class Version:
    """The collection in the folder `source`. Everything that its runs write goes to the folder `scratch`."""

    def __init__(self, source, scratch, config, commit=None):
        self.source, self.scratch, self.commit = source, scratch, commit
        namespace = scratch / "ansible_collections" / "bettercompute"
        namespace.mkdir(parents=True)
        (namespace / "bcd").symlink_to(source)
        self.environment = {
            **{name: value for name, value in os.environ.items() if not name.startswith(("ANSIBLE_", "PYTHON"))},
            "ANSIBLE_CONFIG": str(config),
            "ANSIBLE_HOME": str(scratch / "home"),
            "ANSIBLE_COLLECTIONS_PATH": str(scratch),
            "ANSIBLE_COLLECTIONS_SCAN_SYS_PATH": "false",
            "ANSIBLE_CONNECTION_PLUGINS": str(source / "tests/sim/connection_plugins"),
            "ANSIBLE_CALLBACK_PLUGINS": str(CHECKOUT / "tests/sim/callback_plugins"),
            "ANSIBLE_STDOUT_CALLBACK": "sim_json",
            "ANSIBLE_PIPELINING": "true",
            "ANSIBLE_REMOTE_TEMP": "/tmp",
            "COLUMNS": "200",
            "LC_ALL": "C.UTF-8",
            "NO_COLOR": "1",
            "PYTHONPATH": str(CHECKOUT / "tests/sim/controller_hook"),
        }

    def _run(self, arguments, cwd, **environment):
        return subprocess.run(
            [sys.executable, *map(str, arguments)],
            cwd=cwd,
            env={**self.environment, **environment},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=TIMEOUT,
            check=False,
        )

    def python(self, *arguments):
        """Run Python in the source folder and return its output."""
        done = self._run(arguments, self.source)
        assert done.returncode == 0, f"python {arguments} in {self.source}:\n{done.stdout}{done.stderr}"
        return done.stdout.strip()

    def play(self, playbook, inventory, *options, check=True):
        """Run a playbook of the collection by its name, or a list of tasks, on an inventory file or mapping."""
        folder = Path(tempfile.mkdtemp(prefix="run-", dir=self.scratch))
        if isinstance(inventory, dict):
            inventory = _write_json(folder / "inventory.json", inventory)
        if isinstance(playbook, str):
            playbook = f"bettercompute.bcd.{playbook}"
        else:
            playbook = _write_json(folder / "play.yml", [{"hosts": "all", "gather_facts": False, "tasks": playbook}])
        done = self._run(["-m", "ansible", "playbook", "-i", inventory, playbook, *options], folder)
        start = done.stdout.find('{"tasks": ')
        assert start >= 0, done.stdout + done.stderr
        printed = json.loads(done.stdout[start:])
        run = Run(done.returncode, printed["tasks"], printed["stats"], done.stderr)
        assert run.rc == 0 or not check, "\n".join([f"{playbook} of {self.source}", *run.failures(), done.stderr])
        return run

    def run_in_project(self, folder, *arguments):
        """Run ansible-playbook in a site's folder, with its ansible.cfg if it has one, and return the process."""
        config = {"ANSIBLE_CONFIG": str(folder / "ansible.cfg")} if (folder / "ansible.cfg").exists() else {}
        return self._run(["-m", "ansible", "playbook", *arguments], folder, **config)

    def kill(self, playbook, inventory, at):
        """Run a playbook of the collection on an inventory mapping, and kill it at the start of a task or stage."""
        folder = Path(tempfile.mkdtemp(prefix="run-", dir=self.scratch))
        words = ["-i", _write_json(folder / "inventory.json", inventory), f"bettercompute.bcd.{playbook}"]
        done = self._run(["-m", "ansible", "playbook", *words], folder, **kill_at(at))
        assert done.returncode == -signal.SIGKILL, done.stdout + done.stderr

    def build_fleet(self, folder, **profiles):
        """Build one simulated host, named <group>-01, for each group=profile. Return the folder of the trees."""
        self.python("-m", "tests.sim.fleet", folder, *(f"--hosts={group}={kind}" for group, kind in profiles.items()))
        return folder / "trees"

    @contextmanager
    def background(self, *arguments):
        """Keep Python running in the source folder for the duration of the context."""
        argv = [sys.executable, *map(str, arguments)]
        with subprocess.Popen(argv, cwd=self.source, env=self.environment, stdin=subprocess.DEVNULL) as process:
            try:
                yield process
            finally:
                process.terminate()


def simulated(trees, hosts):
    """Return an inventory of simulated hosts. `hosts` maps the name of each tree to its variables."""
    connection = {"ansible_connection": "sim", "ansible_python_interpreter": sys.executable}
    variables = {name: {"sim_tree": str(trees / name), **connection, **own} for name, own in hosts.items()}
    return {"all": {"hosts": variables}}


def controller():
    """Return an inventory of this machine, for tasks that run only on the controller."""
    local = {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}
    return {"all": {"hosts": {"localhost": local}}}


def _write_json(path, value):
    path.write_text(json.dumps(value))
    return path
