# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The checks of training hosts on a real kernel: a soft-RoCE port, QEMU's PCIe root port, and an unlimited memlock.

The containers of tests/real may not raise a limit, so only here can the memlock advice be followed to its end.
"""

from __future__ import annotations

import re

import pytest

from tests.lab.labvm.emulator import BELOW_ROOT_PORT, ROOT_PORT
from tests.lab.program import MODULE_UTILS

pytestmark = pytest.mark.matrix

# One process, because each start costs seconds. Its mounts are private: they hide the lab's GPU, which has no driver
# yet, and then make one function below the root port a GPU of a host that is no virtual machine.
SCRIPT = f"""
import glob, json, os, re, subprocess, tempfile
from {MODULE_UTILS}.operations.diagnostics.verify.acs import check_acs, read_control
from {MODULE_UTILS}.operations.diagnostics.verify.run import verify_result
from {MODULE_UTILS}.engine.host import Host
from {MODULE_UTILS}.errors import StepFailed
from {MODULE_UTILS}.health.rdma import with_flaps

def sh(line):
    return subprocess.run(["sh", "-ec", line], check=True, stdout=subprocess.PIPE, text=True).stdout

def cover(path, text):
    with tempfile.NamedTemporaryFile("w", delete=False, dir="/var/tmp") as file:
        file.write(text + chr(10))
    os.chmod(file.name, 0o755)
    sh(f"mount --bind {{file.name}} {{path}}")

def verify():
    return verify_result({{"expected_rdma_ports": 1, "timeout": 1}}, False)

os.unshare(os.CLONE_NEWNS)
sh("mount --make-rprivate /")
for path in glob.glob("/sys/bus/pci/devices/*/vendor"):
    if open(path).read().strip() == "0x10de":
        cover(path, "0x1234")
host, seen = Host(), {{}}

sh("modprobe -a dummy crc32_generic rdma_rxe; ip link add roce0 up type dummy")
sh("rdma link add rxe0 type rxe netdev roce0")
sh("cp /usr/bin/sleep /var/tmp/containerd; systemd-run -q --service-type=exec -u runtime /var/tmp/containerd infinity")
seen["up"], (_, counters) = verify(), with_flaps(host, [], {{}}, "boot")
advice = next(check["message"] for check in seen["up"]["checks"] if check["check"] == "memlock")
line, section, path = re.search(r"Put (.+) under (.+) in (/[^ ]+conf)", advice).groups()
sh(f"mkdir {{os.path.dirname(path)}}; (echo '{{section}}'; echo {{line}}) >{{path}}")
sh("; ".join(re.search(r"run (systemctl .+) and (systemctl .+service)", advice).groups()))
sh("ip link set roce0 down")
seen["down"], seen["reference"] = verify(), sh("rdma link show")
seen["flaps"] = [(it.pci, it.count) for it in with_flaps(host, [], counters, "boot")[0]]
sh(f"systemctl stop runtime; rm -r {{os.path.dirname(path)}}; rdma link delete rxe0; ip link delete roce0")

gpu, nic = {BELOW_ROOT_PORT}
cover(f"/sys/bus/pci/devices/{{gpu}}/vendor", "0x10de")
cover(f"/sys/bus/pci/devices/{{gpu}}/class", "0x030200")
cover("/usr/bin/systemd-detect-virt", "#!/bin/sh" + chr(10) + "echo none; exit 1")
register = "setpci -s {ROOT_PORT} ECAP_ACS+0x6.w"
before = sh(register).strip()
seen["acs"] = []
for value in ("0011", before):
    sh(f"{{register}}={{value}}")
    seen["acs"].append([int(sh(register), 16), read_control(host, "{ROOT_PORT}"), *check_acs(host, [nic])])
os.seteuid(65534)
try:
    seen["unprivileged"] = read_control(host, "{ROOT_PORT}")
except StepFailed as error:
    seen["unprivileged"] = error.message
print(json.dumps(seen))
"""


@pytest.fixture(scope="module")
def seen(root):
    return root.script(SCRIPT)


def checks(result):
    return {check["check"]: (check["status"], check["message"]) for check in result["checks"]}


def test_a_port_that_goes_down_fails_verification_and_is_a_flap(seen):
    assert "msg" not in seen["up"], seen["up"]
    assert checks(seen["up"])["rdma"][0] == "passed"
    assert re.search(r"rxe0/1 state DOWN", seen["reference"])
    assert "Expected 1 active RDMA port(s), but the host has 0. Down: rxe0/1." in seen["down"]["msg"]
    assert seen["flaps"] == [["rxe0", 1]]


def test_the_memlock_warning_goes_when_its_advice_is_followed(seen):
    assert checks(seen["up"])["memlock"][0] == "warning"
    assert checks(seen["down"])["memlock"] == ("passed", "Locked memory is unlimited for containerd.")


def test_acs_reads_as_it_does_with_setpci(seen):
    off, on = seen["acs"]
    assert off[:3] == [0x11, 0x11, "passed"]
    assert on[:3] == [0x1D, 0x1D, "warning"]  # what the kernel sets along with the IOMMU
    assert f'"pci=disable_acs_redir={ROOT_PORT}"' in on[3]


def test_acs_is_unknown_without_root_and_no_concern_in_a_virtual_machine(seen):
    assert "its ACS setting is unknown" in seen["unprivileged"]
    assert checks(seen["up"])["acs"] == ("not_tested", "This is a virtual machine, whose hypervisor needs ACS.")
