# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Each file has a server of its own, and says with SECURE_BOOT whether its firmware enforces signatures."""

from __future__ import annotations

import pytest

from tests.lab.server.administrator import Administrator
from tests.lab.server.machine import Server
from tests.real.container import CHECKOUT


@pytest.fixture(scope="module")
def logs(request):
    folder = CHECKOUT / ".build" / "lab-artifacts" / request.path.stem
    folder.mkdir(parents=True, exist_ok=True)
    return folder


@pytest.fixture(scope="module")
def server(request, logs):
    with Server(logs / "console.log", request.module.SECURE_BOOT) as started:
        print(f"To log in: ssh -F {started.ssh_config} root@lab")
        started.run("update-grub")  # the disk comes with a minimal menu
        yield started
        (logs / "journal.log").write_text(started.run("journalctl --no-pager", check=False).stdout)


@pytest.fixture(scope="module")
def admin(server, logs, tmp_path_factory):
    return Administrator(server, tmp_path_factory.mktemp("site"), logs / "playbooks.log")
