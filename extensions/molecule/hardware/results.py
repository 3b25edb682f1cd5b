# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The folder for a bug report. The table quotes no error message, because one could hold a secret."""

from __future__ import annotations

import subprocess
from importlib.metadata import version
from pathlib import Path

from testinfra.host import Host

from extensions.molecule.hardware.machine import read_versions
from extensions.molecule.hardware.project import PlaybookFailed, Project
from tests.tools.paths import TOP


class Results:
    """results.md is rewritten after each change, so that an interrupted run leaves it too."""

    def __init__(self, folder: Path, steps: list[str], project: Project, host: Host) -> None:
        self.folder = folder
        self._project = project
        self._host = host
        self._steps = dict.fromkeys(steps, "not run")
        self._versions = {"bcd": _describe_checkout(), "ansible-core": version("ansible-core")}
        folder.mkdir(parents=True)

    def record(self, step: str, result: str) -> None:
        self._steps[step] = result
        (self.folder / "results.md").write_text(self.table())

    def capture(self, moment: str) -> None:
        """Save a capture and the host's versions. A host that is down keeps its earlier versions."""
        name = f"{moment}.capture.json"
        try:
            self._versions.update(read_versions(self._host))
            self._project.capture(self.folder / name)
        except (RuntimeError, PlaybookFailed, FileNotFoundError):
            self.record(f"Save {name}", "failed")
        else:
            self.record(f"Save {name}", "passed")

    def has_failed(self) -> bool:
        return any(result.startswith("failed") for result in self._steps.values())

    def table(self) -> str:
        return _markdown("Step", "Result", self._steps) + "\n" + _markdown("Component", "Version", self._versions)


def _describe_checkout() -> str:
    script = "sed -n 's/^version: //p' galaxy.yml; git describe --always --dirty --exclude='*'"
    done = subprocess.run(["sh", "-c", script], cwd=TOP, capture_output=True, text=True, check=False)
    return " ".join(done.stdout.split())


def _markdown(left: str, right: str, rows: dict[str, str]) -> str:
    width = max(map(len, (left, *rows)))
    lines = [(left, right), ("-" * width, "---"), *rows.items()]
    return "".join(f"| {name:{width}} | {value} |\n" for name, value in lines)
