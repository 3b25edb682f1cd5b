# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The prose and the links of Markdown files."""

from __future__ import annotations

import re
from pathlib import Path

FENCE = re.compile(r"^( *)```(\w*)\n(.*?)^\1```$", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\(([^)\s]+)[^)]*\)|^\[[^\]]+\]: +(\S+)", re.MULTILINE)


def prose(path: Path) -> str:
    return FENCE.sub("", path.read_text(encoding="utf-8"))


def anchors(path: Path) -> set[str]:
    """Return the anchors that GitHub gives to the page's headings."""
    headings = re.findall(r"^#+ +(.*)$", prose(path), re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def resolves(source: Path, link: str) -> bool:
    name, _hash, anchor = link.partition("#")
    target = source.parent / name if name else source
    return target.exists() and (not anchor or anchor in anchors(target))


def links(path: Path) -> list[str]:
    """Return the relative links of a Markdown file."""
    found = [inline or reference for inline, reference in LINK.findall(re.sub(r"`[^`\n]*`", "", prose(path)))]
    return [link for link in found if not re.match(r"\w+:", link)]


def dead_links(path: Path) -> list[str]:
    return [link for link in links(path) if not resolves(path, link)]
