# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read a release's manual, and the porting guide that leads from it to the working tree."""

from __future__ import annotations

import re

import yaml

from tests.compat.versions import CHECKOUT
from tests.tools.markdown import FENCE


def read_manual(source):
    """Return the text of the pages and examples in a version's source folder."""
    patterns = ("README.md", "SECURITY.md", "roles/*/README.md", "docs/**/*.md", "docs/examples/**/*.*")
    return "\n".join(path.read_text("utf-8") for pattern in patterns for path in sorted(source.glob(pattern)))


def manual_files(source):
    """Return each code block of the manual that has a file's name in its first line, by that name."""
    blocks = [text for _indent, _language, text in FENCE.findall(read_manual(source))]
    return {found[1]: text for text in blocks if (found := re.match(r"# (\S+)\n", text))}


def porting_guide(source):
    """Return the breaking changes that the working tree lists and the version in this folder does not."""
    known = _releases(source)
    changes = [entry.get("changes", {}) for number, entry in _releases(CHECKOUT).items() if number not in known]
    changes += [yaml.safe_load(path.read_text("utf-8")) for path in CHECKOUT.glob("changelogs/fragments/*.yml")]
    return "\n".join(entry for change in changes for entry in change.get("breaking_changes", ()))


def mentions(text, name):
    return bool(re.search(rf"(?<![\w-]){re.escape(name)}(?![\w-])", text))


def _releases(source):
    return yaml.safe_load((source / "changelogs/changelog.yaml").read_text("utf-8"))["releases"]
