# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Make an in-memory host's GPUs sick, and run the health modules on it."""

from __future__ import annotations

from ansible_collections.bettercompute.bcd.plugins.module_utils.installation import CONFIG
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.health.check import health_result
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.reset.run import reset_result

KMSG = "/dev/kmsg"


def log(host, *messages):
    """Append records to the kernel log, in the format of /dev/kmsg."""
    text = host.text(KMSG) or ""
    for message in messages:
        number = text.count("\n") + 1
        text += f"4,{number - 1},{number * 1000},-;{message}\n"
    host.put(KMSG, text)


def xid(host, gpu, number, text="pid=9962, name=python, Something happened"):
    log(host, f"NVRM: Xid (PCI:{host.machine.cards[gpu].pci[4:-2].lower()}): {number}, {text}")


def reboot(host):
    host.boot()
    host.put(KMSG, "")


def configure(host, text):
    host.put(CONFIG, text)


def check(*clear, check_mode=False, expected_gpus=None):
    return health_result(check_mode, clear, expected_gpus)


def verdicts(result):
    return {finding["code"]: finding["verdict"] for finding in result["findings"]}


def reset(*gpus, check_mode=False, max_disruption="gpu", **options):
    return reset_result({"gpus": list(gpus), "max_disruption": max_disruption, **options}, check_mode)
