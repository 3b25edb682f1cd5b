# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""kubectl, of which the collection only asks the version."""

from __future__ import annotations

from .kubeadm import Answer, Said
from .worker import Worker


def kubectl(worker: Worker, argv: tuple[str, ...]) -> Answer:
    """Run kubectl with these words, the program's own first."""
    said = Said()
    if argv[1:2] == ("version",) and "--client" in argv:
        said.out(f"clientVersion:\n  gitVersion: v{worker.version}\n  major: '1'\n  minor: '{worker.minor}'")
        return said.answer(0)
    said.err(f"the stand-in has no {' '.join(argv)}")
    return said.answer(1)
