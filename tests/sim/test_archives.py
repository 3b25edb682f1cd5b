# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The cache of module archives is reused between runs and is never stale, with each ansible-core."""

from __future__ import annotations

import shutil
import uuid
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.sim import archives, controller, fleet
from tests.sim.tree import PROFILES

STORES = Path(controller.CHECKOUT) / ".build" / "archives"
MODULE = "from ..module_utils import edited\nprint('{}')\nraise SystemExit\n"
PLAY = "[{hosts: all, gather_facts: false, tasks: [{bettercompute.bcd.tiny: {}}]}]"


class Collection:
    """A collection of one module, a host that runs it, and what is stored of it."""

    def __init__(self, scratch: Path) -> None:
        self.scratch = scratch
        self.file = scratch / "bcd/plugins/module_utils/edited.py"
        self.file.parent.mkdir(parents=True)
        (scratch / "bcd/plugins/modules").mkdir()
        (scratch / "bcd/plugins/modules/tiny.py").write_text(MODULE, encoding="utf-8")
        (scratch / "play.yml").write_text(PLAY, encoding="utf-8")
        link = scratch / "collections/ansible_collections/bettercompute/bcd"
        link.parent.mkdir(parents=True)
        link.symlink_to(scratch / "bcd")
        self.inventory = fleet.make(str(scratch), [fleet.Hosts("node", PROFILES["debian"])])
        self.edit(f"# {uuid.uuid4()}\n")  # whatever was stored before is of other files
        self.place = self.store()

    def edit(self, text: str) -> None:
        """Replace the file that the module imports."""
        self.file.write_text(text, encoding="utf-8")

    def store(self) -> Path:
        """Where its archives are stored, as its files are now; other tests store theirs meanwhile."""
        given = controller.environment(str(self.scratch))
        with pytest.MonkeyPatch.context() as patched:
            for name in ("ANSIBLE_COLLECTIONS_PATH", *archives.VARIABLES):
                patched.setenv(name, given.get(name, ""))
            return STORES / archives.signature()

    def run(self) -> controller.Played:
        """Run the module."""
        return controller.playbook(str(self.scratch), self.inventory, "play.yml")


@pytest.fixture
def collection(tmp_path: Path) -> Iterator[Collection]:
    made = Collection(tmp_path)
    yield made
    for place in (made.place, made.store()):
        shutil.rmtree(place, ignore_errors=True)


@pytest.mark.matrix
def test_cached_archives_are_reused_until_a_file_changes(collection: Collection) -> None:
    built = collection.run()
    assert built.rc == 0, built.out
    [archive] = [
        path for path in collection.place.iterdir() if path.name.startswith("ansible_collections.bettercompute.bcd.")
    ]
    assert ".tiny-" in archive.name

    archive.unlink()
    archive.write_bytes(b"")  # a run that takes it cannot go well
    assert collection.run().rc != 0

    collection.edit("raise SystemExit('edited')\n")
    edited = collection.run()
    assert edited.rc != 0
    assert "edited" in edited.out
