# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A failed command's message. The output is that of apt 3.0, DKMS 3.2 and make with Debian 13's driver 550."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.command_output import describe_failure
from tests.unit.formats.failed_build import APT, DKMS, LOG

VERDICT = "E: Sub-process /usr/bin/dpkg returned an error code (1)"
COMPILER = "nvidia/nv-pci.c:237:9: error: too few arguments to function 'pci_resize_resource'"
MAKE = "make: *** [Makefile:140: modules] Error 2"


@pytest.mark.parametrize(
    ("log", "cause"),
    [
        (f"#define NV_DMA_FENCE_SET_ERROR_PRESENT\ngcc-14 -Werror=date-time\n{COMPILER}\n  237 |\n{MAKE}\n", COMPILER),
        (f"Building module(s)\n/bin/sh: 2: gcc: not found\n{MAKE}\n", f"/bin/sh: 2: gcc: not found {MAKE}"),
    ],
)
def test_apt_is_quoted_with_dkms_and_the_first_error_of_the_build(log: str, cause: str) -> None:
    message = describe_failure(APT, VERDICT, {LOG: log}.__getitem__)
    assert message.startswith("Error! Bad return status for module build on kernel: 6.12.117")
    assert message.endswith(f"error exit status 10 {VERDICT} (from {LOG}: {cause})")


def test_a_log_without_an_error_is_only_named() -> None:
    assert describe_failure("", DKMS, lambda _path: "").endswith(f"(see {LOG})")


def test_no_file_outside_of_dkms_is_read() -> None:
    outside = "Consult /var/lib/dkms/../../../root/make.log for more information."
    assert describe_failure("", outside, {}.__getitem__) == outside


def test_ordinary_output_is_not_quoted_beside_an_error() -> None:
    assert describe_failure("Reading package lists...\n", "E: no space\n", {}.__getitem__) == "E: no space"
