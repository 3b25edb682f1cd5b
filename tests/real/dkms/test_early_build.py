# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The playbooks change a server from Debian 12's driver to Debian 13's, with real apt, DKMS, GRUB's hooks and systemd.

Only the compiler's part is a stand-in, which logs each build. `make bench-patch` runs NVIDIA's own makefile.
"""

from __future__ import annotations

import re
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest

from tests.bench import outage
from tests.bench.outdated_server import CALLS, outdated_server
from tests.real.container import run_playbook, run_with_reboots, wait_until
from tests.real.dkms.debian import MISSING_HEADER, QUICK_MAKEFILE

pytestmark = pytest.mark.matrix

OLD = "535"
NEW = "550"
BUILD = "/var/lib/bcd-build"
COMPILE = f"""#!/bin/sh -e
echo "$(date +%s.%N) compiled $1 in $(cut -d: -f3 /proc/self/cgroup | sort | tail -1)" >>{CALLS}
test -e /lib/modules/$1/source/include/linux/module.h
[ ! -e /etc/before-build ] || . /etc/before-build
make -f /opt/quick.mk VERSION=$2 LICENSE=NVIDIA $flags
"""
FAIL = f"flags='CFLAGS=-include{MISSING_HEADER}'"


class Server:
    """It runs the kernel `old`, and its mirror has the kernel `new`."""

    def __init__(self, container):
        self.container = container
        self.run = container.run
        self.old = self.output("uname -r")
        self.new = re.search(r"linux-image-(\d\S+)", self.output("apt-cache depends linux-image-amd64"))[1]
        container.write("/opt/quick.mk", QUICK_MAKEFILE)
        container.write("/opt/compile", COMPILE, 0o755)
        container.write("/etc/dkms/nvidia-current.conf", 'MAKE[0]="/opt/compile $kernelver $PACKAGE_VERSION"\n')
        # For speed, an initramfs has no modules.
        container.write("/etc/initramfs-tools/conf.d/small", "MODULES=list\nCOMPRESSLEVEL=1\n")
        outage.add_service(container)
        container.write(CALLS, "")
        self.packages = self.output("dpkg-query -W")

    def output(self, command):
        return self.run(command).stdout.strip()

    def before_build(self, script):
        self.container.write("/etc/before-build", script)

    def play(self, playbook, *options, **more):
        """Return the run's exit status, and its output on one line."""
        variables = {**outage.variables_for(outage.ROWS["rollout" if playbook == "rollout" else "driver"]), **more}
        play = partial(run_playbook, f"bettercompute.bcd.{playbook}", self.container, variables=variables, check=False)
        done = run_with_reboots(partial(play, options=options), self.container)
        print(done.stdout, done.stderr)  # pytest shows it if the test fails
        return done.returncode, " ".join((done.stdout + done.stderr).split())

    def events(self):
        """Return the builds, and the service's stops, since the last call."""
        calls = self.container.read(CALLS)
        self.container.write(CALLS, "")
        return [kernel or "stop" for kernel in re.findall(r"(?m)^\S+ (?:compiled (\S+)|stopped )", calls)]

    def assert_serves(self, kernel, branch):
        """It has nothing of an early build, and it comes back like this from a reboot."""
        assert not self.container.exists(BUILD)
        assert self.output("ls /etc/dkms").split() == ["framework.conf", "framework.conf.d", "nvidia-current.conf"]
        assert self.output("dpkg --audit") == ""
        for _boot in ("this", "next"):
            assert self.output("systemctl is-active server") == "active"
            assert self.output("uname -r") == kernel
            assert self.output("nvidia-smi --query-gpu=driver_version").startswith(branch)
            self.container.reboot()
        self.events()

    def assert_untouched(self):
        assert "stop" not in self.events()
        assert self.output("dpkg-query -W") == self.packages
        self.assert_serves(self.old, OLD)


@pytest.fixture
def server():
    with outdated_server("", has_kernel=True, driver="old") as container:
        yield Server(container)


def excluded(printed):
    return {"bcd_patch_exclude": re.findall(r"add '(\S+)' to bcd_patch_exclude", printed)}


def test_a_patch_builds_for_both_kernels_before_it_stops_the_service(server):
    assert "build NVIDIA's module" in server.play("patch", "--check")[1]

    assert server.play("patch")[0] == 0

    assert re.search(r" in /run-\w+(-\w+)*\.scope$", server.container.read(CALLS), re.MULTILINE)
    assert server.events() == [server.old, server.new, "stop"]
    for kernel in (server.old, server.new):
        assert server.output(f"modinfo -k {kernel} -F version nvidia-current-uvm").startswith(NEW)
        assert server.output(f"modinfo -k {kernel} -F signer nvidia-current") == "DKMS module signing key"
    server.assert_serves(server.new, NEW)


def test_a_rollout_fails_in_service_and_builds_first_once_the_cause_is_gone(server):
    assert "build NVIDIA's module" in server.play("rollout", "--check")[1]
    server.before_build(FAIL)
    status, printed = server.play("rollout")
    assert status != 0
    assert f"does not build for kernel {server.old}: <command-line>: fatal error: {MISSING_HEADER}" in printed
    assert server.output("find /var/cache/apt -name '*.deb'") == ""
    server.assert_untouched()

    server.before_build("")
    assert server.play("rollout")[0] == 0
    assert server.events() == [server.old, "stop"]
    server.assert_serves(server.old, NEW)


@pytest.mark.parametrize("culprit", ["kernel", "driver"])
def test_a_failed_build_costs_no_outage_and_its_advice_works(server, culprit):
    is_kernel = culprit == "kernel"
    server.before_build(f"[ $1 != {server.new} ] || {FAIL}" if is_kernel else f"[ ${{2%%.*}} != {NEW} ] || {FAIL}")
    status, printed = server.play("patch")
    assert status != 0
    assert f"does not build for kernel {server.new if is_kernel else server.old}" in printed
    server.assert_untouched()

    assert server.play("patch", **excluded(printed))[0] == 0
    server.assert_serves(*((server.old, NEW) if is_kernel else (server.new, OLD)))


def test_a_disk_that_fills_during_the_build_fails_the_host_in_service(server):
    server.before_build("cp /opt/quick.mk /dev/full")
    status, printed = server.play("patch")
    assert status != 0
    assert "Free some space" in printed
    server.assert_untouched()


def test_a_skipped_host_keeps_nothing(server, tmp_path):
    (tmp_path / "drain.yml").write_text("- ansible.builtin.fail: {msg: The load balancer does not answer.}")
    server.play("patch", bcd_patch_drain_tasks=str(tmp_path / "drain.yml"))
    assert server.container.read(CALLS).count(" compiled ") == 2
    server.assert_untouched()


@pytest.mark.parametrize(
    "edited", ["/lib/modules/$(uname -r)/source/include/linux/pci.h", f"/usr/src/nvidia-current-{NEW}*/Kbuild"]
)
def test_a_module_for_other_headers_or_sources_is_not_installed(server, edited):
    hook = f"for file in {edited}; do [ ! -f $file ] || echo >>$file; done"
    server.container.write("/opt/edit", hook)
    server.container.write("/etc/dpkg/dpkg.cfg.d/edit", "post-invoke=sh /opt/edit\n")

    assert server.play("rollout")[0] == 0

    assert server.events() == [server.old, "stop", server.old]
    server.assert_serves(server.old, NEW)


def test_headers_outside_usr_are_left_to_the_outage(server):
    link = f"/lib/modules/{server.old}/build"
    server.run(f"cp -a $(readlink -f {link}) /opt/headers && ln -sfn /opt/headers {link}")

    status, printed = server.play("rollout")

    assert status == 0
    assert "are outside /usr" in printed
    assert server.events() == ["stop", server.old]


@pytest.mark.parametrize("victim", ["bcd", "host"])
def test_after_a_kill_during_the_build_the_next_run_finishes(server, victim):
    server.before_build(f"[ $1 != {server.new} ] || {{ rm /etc/before-build; touch /run/building; sleep 600; }}")
    container = server.container
    play = partial(run_playbook, "bettercompute.bcd.patch", container, variables=outage.VARIABLES, check=False)
    with ThreadPoolExecutor() as pool:
        running = pool.submit(play)
        wait_until(lambda: container.exists("/run/building"), "the second build", timeout=600)
        if victim == "host":
            container.stop()
        else:
            server.run("pkill -KILL python3")
        running.result()
    if victim == "host":
        container.start()
    else:
        server.run("systemctl start mirror")
    assert server.run("pgrep -f 'slee[p] 600'", check=False).stdout == ""
    assert "stop" not in server.events()

    assert server.play("patch")[0] == 0
    assert server.events() == [server.old, server.new, "stop"]
    server.assert_serves(server.new, NEW)


def test_a_kernel_that_fails_in_the_outage_leaves_the_host_in_service_on_the_old_one(server):
    server.run("printf '#!/bin/sh\nexit 1\n' | install /dev/stdin /usr/local/bin/unshare")  # so nothing is built early
    server.before_build(f"[ $1 != {server.new} ] || {FAIL}")
    status, printed = server.play("patch")
    assert status != 0
    assert MISSING_HEADER in printed
    assert int(re.search(r"Updated \(1\): .*? (\d+) other packages", printed)[1]) >= 60
    assert server.output("apt-get -s dist-upgrade | grep -c ^Inst || true") == "0"
    server.assert_serves(server.old, NEW)

    server.before_build("")
    server.run(re.search(r"after a fix, run `(.*?)`", printed)[1])
    assert server.play("reboot", bcd_reboot_request=server.new, bcd_reboot_again=True)[0] == 0
    server.assert_serves(server.new, NEW)
