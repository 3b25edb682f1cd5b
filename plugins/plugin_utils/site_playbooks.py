# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read which of a site's playbooks import the collection's. Ansible tells a play nothing of its importers."""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import yaml
from ansible.module_utils.common.yaml import SafeLoader

from .command_line import PREFIX

IMPORT = "import_playbook"
PLAYBOOKS = Path(__file__).parents[2] / "playbooks"
READ_ONLY = ("adopt", "doctor", "health", "plan", "status", "verify")  # they change no host's configuration


class Route(NamedTuple):
    """How a run reaches a playbook: the folders of the importing files, and the imports' tags and `when`.

    A playbook that was typed has no folders.
    """

    name: str
    folders: tuple[str, ...] = ()
    tags: tuple[str, ...] = ()
    conditions: tuple[str, ...] = ()


def shipped_playbook(playbooks: Sequence[str]) -> str:
    """Return the name of the collection's playbook if a run consists of only that, or "".

    A file that does nothing but import it counts too, because AWX needs one.
    """
    if len(playbooks) != 1:
        return ""
    name = playbooks[0]
    plays = _read_plays(name)
    if len(plays) == 1 and plays[0].keys() - {"name"} == {IMPORT}:
        name = "".join(plays[0][IMPORT])
    return name.removeprefix(PREFIX).removesuffix(".yml") if name.startswith(PREFIX) else ""


def find_routes(arguments: Sequence[str], playbook: str) -> list[Route]:
    """Return the routes from a run's arguments to one of the collection's playbooks.

    If no file names it, those that cannot be followed count: a templated name, or another collection's playbook.
    """
    routes = [route for argument in arguments for route in _follow(Route(argument), os.getcwd())]
    named = [route for route in routes if route.name == PREFIX + playbook]
    return named or [route for route in routes if not route.name.startswith(PREFIX)]


def _follow(route: Route, folder: str) -> Iterator[Route]:
    """Yield the route to each playbook that is not a file of the site."""
    path = Path(os.path.abspath(os.path.join(folder, route.name)))
    if not os.path.isfile(path):
        yield route._replace(name=route.name.removesuffix(".yml"))
    elif path.resolve().parent == PLAYBOOKS.resolve():
        yield route._replace(name=PREFIX + path.stem)
    else:
        for play in _read_plays(str(path)):
            if IMPORT in play:
                tags = [tag.strip() for tags in play.get("tags", ()) for tag in tags.split(",")]
                nested = Route(
                    name="".join(play[IMPORT]),
                    folders=(*route.folders, str(path.parent)),
                    tags=(*route.tags, *tags),
                    conditions=(*route.conditions, *play.get("when", ())),
                )
                yield from _follow(nested, str(path.parent))


def _read_plays(path: str) -> list[dict[str, list[str]]]:
    """Return each play's keywords with their scalar values. No value is constructed, so tags such as !vault pass."""
    if not os.path.isfile(path):
        return []
    try:
        with open(path, "rb") as file:
            document = yaml.compose(file, SafeLoader)
    except (OSError, yaml.YAMLError):
        return []
    if not isinstance(document, yaml.SequenceNode):
        return []
    plays = (node.value for node in document.value if isinstance(node, yaml.MappingNode))
    return [{str(key.value).removeprefix("ansible.builtin."): _scalars(value) for key, value in it} for it in plays]


def _scalars(node: yaml.Node) -> list[str]:
    if isinstance(node, yaml.SequenceNode):
        return [scalar for item in node.value for scalar in _scalars(item)]
    return [str(node.value)] if isinstance(node, yaml.ScalarNode) and node.value else []
