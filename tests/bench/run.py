# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Measure the waiting times that users see, and print each figure beside its goal. docs/figures.md has the method.

Exits with 1 on a regression against the newest release.
"""

from __future__ import annotations

import argparse
import os
import sys

from tests.bench import first_converge, fleet, outage, over_ssh, patch
from tests.bench.measure import report


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.bench.run", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", action="store_true", help="run 1,000 hosts instead")
    parser.add_argument("--release", action="store_true", help="only compare the costs with the newest release's")
    parser.add_argument("--first", action="store_true", help="only measure a first converge")
    parser.add_argument("--patch", action="store_true", help="only measure a patch")
    parser.add_argument("--outages", nargs="+", choices=outage.ROWS, help="only measure these outages of a patch")
    options = parser.parse_args()
    if os.geteuid():
        sys.exit("The benchmark makes namespaces and control groups, so it has to run as root.")
    if options.scale:
        return report(fleet.measure_scale())
    if options.first:
        return report(first_converge.measure(options.rounds))
    if options.outages:
        return report(outage.measure(options.rounds, options.outages))
    of_patch = [patch.measure, outage.measure]
    parts = [fleet.measure_against_release]
    if options.patch:
        parts = of_patch
    elif not options.release:
        parts = [first_converge.measure, *of_patch, over_ssh.measure, fleet.measure, *parts]
    return report(figure for measure in parts for figure in measure(options.rounds))


if __name__ == "__main__":
    sys.exit(main())
