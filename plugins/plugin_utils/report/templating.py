# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Render the Jinja2 templates of the HTML report. Every value is escaped, so host output can never become a tag."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from jinja2.ext import Extension
from jinja2.lexer import TOKEN_DATA, Token, TokenStream
from markupsafe import Markup, escape

from ...module_utils.formats.text import counted, printable_text
from .page_labels import MARKS, host_label, host_state, state_label, unit_state

MAX_TEXT_LENGTH = 4000  # characters


class JoinLines(Extension):
    """Drop the line breaks and indentation of the templates, which would bloat the page of a large fleet."""

    def filter_stream(self, stream: TokenStream) -> Iterator[Token]:
        """Join the lines of literal template text. Values keep their line breaks."""
        for token in stream:
            yield token._replace(value=re.sub(r"\n *", "", token.value)) if token.type == TOKEN_DATA else token


def render(template: str, /, **variables: Any) -> Markup:
    """Render templates/<template>.html.j2."""
    return Markup(ENVIRONMENT.get_template(f"{template}.html.j2").render(variables))


def escape_whole(text: str) -> Markup:
    """Escape a text of any length, and show invisible characters by their code points."""
    return escape(printable_text(text))


def _finalize(value: Any) -> Markup:
    """Escape and shorten a value that a template prints. Attributes that must stay complete use the filter `whole`."""
    if isinstance(value, Markup):
        return value
    text = str(value)
    excess = len(text) - MAX_TEXT_LENGTH
    return escape_whole(f"{text[:MAX_TEXT_LENGTH]}… and {excess:,} more characters" if excess > 0 else text)


ENVIRONMENT = Environment(
    loader=FileSystemLoader(Path(__file__).parent / "templates"),
    autoescape=True,
    undefined=StrictUndefined,
    finalize=_finalize,
    extensions=[JoinLines],
    auto_reload=False,
)
ENVIRONMENT.globals["MARKS"] = MARKS
ENVIRONMENT.filters.update(
    counted=counted,
    host_label=host_label,
    host_state=host_state,
    state_label=state_label,
    thousands="{:,}".format,
    unit_state=unit_state,
    whole=escape_whole,
)
