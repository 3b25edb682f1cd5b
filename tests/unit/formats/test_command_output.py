# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A failed command's message. The output is that of apt 3.0, DKMS 3.2 and make with Debian 13's driver 550."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.command_output import (
    failure_lines,
    on_one_line,
    shorten_lists,
    with_output,
)
from tests.unit.formats.failed_build import APT, DKMS, LOG

VERDICT = "E: Sub-process /usr/bin/dpkg returned an error code (1)"
COMPILER = "nvidia/nv-pci.c:237:9: error: too few arguments to function 'pci_resize_resource'"
MAKE = "make: *** [Makefile:140: modules] Error 2"


def quoted(out, err, read):
    return " ".join(failure_lines(out, err, read))


@pytest.mark.parametrize(
    ("log", "cause"),
    [
        (f"#define NV_DMA_FENCE_SET_ERROR_PRESENT\ngcc-14 -Werror=date-time\n{COMPILER}\n  237 |\n{MAKE}\n", COMPILER),
        (f"Building module(s)\n/bin/sh: 2: gcc: not found\n{MAKE}\n", f"/bin/sh: 2: gcc: not found {MAKE}"),
    ],
)
def test_apt_is_quoted_with_dkms_and_the_first_error_of_the_build(log: str, cause: str) -> None:
    message = quoted(APT, VERDICT, {LOG: log}.__getitem__)
    assert message.startswith("Error! Bad return status for module build on kernel: 6.12.117")
    assert message.endswith(f"error exit status 10 {VERDICT} (from {LOG}: {cause})")


def test_a_log_without_an_error_is_only_named() -> None:
    assert quoted("", DKMS, lambda _path: "").endswith(f"(see {LOG})")


def test_no_file_outside_of_dkms_is_read() -> None:
    outside = "Consult /var/lib/dkms/../../../root/make.log for more information."
    assert quoted("", outside, {}.__getitem__) == outside


def test_quoted_lines_fit_into_another_sentence() -> None:
    message = with_output("Cannot load it: modprobe exited with 1", ["first.", "second"])
    assert on_one_line(message) == "Cannot load it: modprobe exited with 1: first. second"


@pytest.mark.parametrize(
    ("text", "short"),
    [
        ("install a 1:2-3, b, c:i386 2, d 2~1 and e 2, replacing f", "install a 1:2-3 and 4 more, replacing f"),
        ("install a 1, replacing b, c, d, e, f, g", "install a 1, replacing b and 5 more"),
        ("lock a at 1, b at 1, c at 1, d at 1, e at 1", "lock a at 1 and 4 more"),
        ("install a 1, b 1, c 1 and d 1, replacing e", "install a 1, b 1, c 1 and d 1, replacing e"),
    ],
)
def test_only_a_long_list_is_shortened(text: str, short: str) -> None:
    assert shorten_lists(text) == short


def test_ordinary_output_is_not_quoted_beside_an_error() -> None:
    assert quoted("Reading package lists...\n", "E: no space\n", {}.__getitem__) == "E: no space"


def test_a_full_disk_is_quoted_although_later_errors_bury_it():
    cause = "zstd: error 70 : Write error : cannot write block : No space left on device"
    later = "".join(f"dpkg: dependency problems prevent configuration of package-{number}\n" for number in range(20))
    assert failure_lines("", f"{cause}\n{later}", lambda _path: "")[0] == cause
