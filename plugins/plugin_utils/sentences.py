# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Join messages into one text."""

from __future__ import annotations

from ..module_utils.errors import join_texts, sentence


def sentences(*messages: object) -> str:
    """Join the messages that are not empty. Add the full stop that those of Ansible or of a program may lack."""
    return join_texts(*(sentence(str(message).rstrip()) for message in messages))


def join_lines(*texts: str) -> str:
    """Join the distinct texts that are not empty, each on a line of its own."""
    return "\n".join(dict.fromkeys(filter(None, texts)))
