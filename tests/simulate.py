# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Create simulated hosts and run commands on them, from any directory.

Users' molecule scenarios call this file (docs/testing-roles.md), so its path and its arguments must stay compatible.
"""

from __future__ import annotations

import argparse
import os
import sys
from pathlib import Path


def main() -> int:
    sys.path[0] = str(Path(__file__).resolve().parents[1])
    from tests.sim import fleet
    from tests.sim.host import SimulatedHost

    parser = argparse.ArgumentParser(description="Create simulated hosts and run commands on them.")
    subcommands = parser.add_subparsers(dest="subcommand", required=True)
    create = subcommands.add_parser("create", help="create hosts, and print the path of their inventory")
    create.add_argument("directory", type=Path)
    create.add_argument("hosts", nargs="+", type=fleet.parse, metavar="GROUP=PROFILE[:COUNT]")
    run = subcommands.add_parser("run", help="run a shell command on a host, and exit with its status")
    run.add_argument("directory", type=Path)
    run.add_argument("host")
    run.add_argument("command")
    options = parser.parse_args()

    os.umask(0o022)  # with Ubuntu's 002, bcd would refuse the hosts' group-writable directories
    trees = options.directory.resolve() / "trees"
    if options.subcommand == "create":
        if trees.exists():
            parser.error(f"{options.directory} already has hosts: remove it, or name another directory")
        print(fleet.make(str(options.directory), options.hosts))
        return 0

    if not (trees / options.host / ".sim").is_dir():
        parser.error(f"{options.directory} has no host {options.host}: create it first")
    argv = SimulatedHost(str(trees / options.host)).entry("sh", "-c", options.command)
    return os.execvp(argv[0], argv)


if __name__ == "__main__":
    sys.exit(main())
