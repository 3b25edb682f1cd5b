# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Measure the waiting times that users see, and print each figure beside its goal. docs/figures.md has the method.

Exits with 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
import os
import sys

from tests.bench import fleet, over_ssh

NOISE = 0.05  # a figure this close to its goal counts as met


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.bench.run", description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--scale", action="store_true", help="run 1,000 hosts instead")
    parser.add_argument("--release", action="store_true", help="compare with the newest release instead")
    options = parser.parse_args()
    if os.geteuid():
        sys.exit("The benchmark makes namespaces and control groups, so it has to run as root.")
    if options.release:
        return print_table(fleet.measure_against_release(options.rounds), noise=0)
    figures = (
        fleet.measure_scale() if options.scale else [*over_ssh.measure(options.rounds), *fleet.measure(options.rounds)]
    )
    return print_table(figures)


def print_table(figures, noise=NOISE):
    """Print the figures as Markdown, and return whether any missed its goal."""
    print("| figure | measured | goal | |\n|---|---|---|---|")
    missed = False
    for figure in figures:
        if figure.at_most is not None:
            goal, is_met = f"at most {figure.at_most:g}", figure.value <= figure.at_most * (1 + noise)
        elif figure.at_least is not None:
            goal, is_met = f"at least {figure.at_least:g}", figure.value >= figure.at_least * (1 - noise)
        else:
            goal, is_met = "", True
        missed = missed or not is_met
        print(f"| {figure.name} | {figure.value:.3g} | {goal} | {'' if is_met else 'missed'} |")
    return missed


if __name__ == "__main__":
    sys.exit(int(main()))
