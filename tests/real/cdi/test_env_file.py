# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The real readers of a hold's env file see the values that docs/workloads.md promises."""

from __future__ import annotations

import shlex

import pytest

from tests.unit.fakes.hold_host import assign, converge_holds, hold_host, uuids

PATH = "/run/bcd/allocations/job.env"
PLAIN = ["", "/data/a-b_c.d", "0,1", "a=b:c@d%e+f"]
SPECIAL = ["a b", " padded ", "8.0;9.0", "$HOME", "a #b", '{"a": "b"}', "it's", r"C:\dir", "'quoted'", "a&b|c>d"]
ONLY_QUOTED = ["$(touch /ran)", "`touch /ran`", "end\\", "'open", "''"]
SYSTEMD = f"systemd-run --quiet --wait --pipe --property=EnvironmentFile={PATH} env"
SOURCE = f"set -a; . {PATH}; env"
LOOP = f'while IFS= read -r line; do export "$line"; done < {PATH}; env'


def install(machine, values):
    host = hold_host()
    converge_holds(
        host, assign("job", uuids(host)[0], env=[f"V{number}={value}" for number, value in enumerate(values)])
    )
    machine.run("mkdir -p /run/bcd/allocations")
    machine.write(PATH, host.text(PATH))


def values_in(output, count):
    variables = dict(line.split("=", 1) for line in output.splitlines())
    assert variables["BCD_ALLOCATION_ID"] == "job"
    return [variables[f"V{number}"] for number in range(count)]


def test_podman_and_a_read_loop_take_every_value_verbatim(machine, podman):
    values = [*PLAIN, *SPECIAL, "end\\", "'open"]
    install(machine, values)
    options = f"--rm --network=none --ulimit=host --log-driver=none --env-file={PATH}"
    for reader in (f"{podman.command} run {options} --rootfs /image /bin/env", LOOP):
        assert values_in(machine.run(reader).stdout, len(values)) == values


@pytest.mark.parametrize("reader", [SYSTEMD, SOURCE], ids=["systemd", "sh"])
def test_systemd_and_sh_take_plain_and_quoted_values_as_text(machine, reader):
    values = PLAIN + SPECIAL + ONLY_QUOTED
    install(machine, PLAIN + [shlex.quote(value) for value in SPECIAL + ONLY_QUOTED])
    assert values_in(machine.run(reader).stdout, len(values)) == values
    machine.run("test ! -e /ran")
