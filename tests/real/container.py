# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Debian 13 with systemd as PID 1, in namespaces and cgroups of its own.

    with Container("node1") as host:
        host.run("systemctl is-active containerd")
        run_playbook("bettercompute.bcd.converge", host, variables={...})

The container shares this machine's kernel, so it cannot load modules, use swap, write to /sys or set kernel
parameters other than net.*. Its network has only a loopback device until a test adds a link. The confinement
guards against accidents, not against hostile code.
"""

from __future__ import annotations

import json
import os
import secrets
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from pathlib import Path

from tests.real import code_cache, container_init, install
from tests.real.cgroups import Cgroups, machine_has_v2

HERE = Path(__file__).resolve().parent
CHECKOUT = HERE.parents[1]
PACKAGES = (
    *("systemd", "systemd-sysv", "dbus", "sudo", "acl", "kmod", "procps", "busybox-static"),
    *("python3", "python3-apt", "python3-cryptography", "python3-grpcio", "ca-certificates", "openssl"),
    *("containerd", "runc", "podman", "containernetworking-plugins", "iproute2", "iptables", "conntrack"),
)
REBOOT_REQUEST = "/run/reboot-requested"
SHUTDOWN = f"#!/bin/sh\ntouch {REBOOT_REQUEST}\n"  # as /usr/local/sbin/shutdown, for run_with_reboots()
ENTER = """#!/bin/sh
# Usage: enter USER COMMAND...
set -e
# Process ids are reused: never enter anything but this container.
[ -e /proc/{pid}/root{marker} ] || {{ echo "The container is not running." >&2; exit 255; }}
{join_cgroups}
exec nsenter --target {pid} --mount --uts --ipc --net --pid --cgroup --root --wd \\
    env -i LANG=C.UTF-8 PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin sh -ec '
        entry=$(getent passwd "$0"); IFS=: read -r _ _ uid gid _ home _ <<END
$entry
END
        exec setpriv --bounding-set {dropped} --reuid "$uid" --regid "$gid" --init-groups \\
            env HOME="$home" USER="$0" "$@"
    ' "$@"
"""


def base_root():
    """Return the cached Debian root that every container overlays."""
    return install.debian_root("systemd", "trixie", PACKAGES)


def root_with(name, *packages, suite="trixie"):
    """Return the overlay's `lowerdir` for the base root with more packages, which are unpacked but not configured."""
    return f"{install.debian_layer(name, base_root(), suite, *packages)}:{base_root()}"


def wait_until(condition, what, timeout=120):
    """Call condition() until it returns something true, and return that."""
    deadline = time.monotonic() + timeout
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise TimeoutError(f"Waited {timeout} s for {what}.")
        time.sleep(0.2)
    return result


def _join_cgroups(groups):
    """Return the line with which a shell joins these cgroups."""
    return f'for group in {shlex.join(map(str, groups))}; do echo $$ >"$group/cgroup.procs"; done'


class Container:
    """A container whose disk lasts until the end of the `with` block, across stop() and start().

    name:    its host name. Folders and cgroups get a random suffix, so the name need not be unique.
    binds:   {path in the container: path on this machine}, mounted read-only at every boot.
    covered: {file below /proc or /sys: text}. An ordinary file with that text is mounted over it at every boot,
             for example {"/proc/sys/kernel/panic": "10\\n"} for a kubelet.
    root:    a result of root_with(), instead of the base root.
    cgroup_v2: boot with cgroup v2 on a v1 machine too. Device rules work there, but limits and slurmd do not.
             The attribute of this name is true on every v2 machine.

    The container is killed when the thread that started it ends. To look inside while it runs, use its `enter` script.
    """

    def __init__(self, name="host", binds=None, covered=None, root=None, cgroup_v2=False):
        self.name = name
        self.binds = {inside: str(outside) for inside, outside in (binds or {}).items()}
        self.covered = dict(covered or {})
        self.cgroup_v2 = cgroup_v2 or machine_has_v2()
        self._root = root
        self.folder = install.CACHE / "containers" / f"bcd-{name}-{secrets.token_hex(4)}"
        self.enter = self.folder / "enter"
        self.pid = None  # of systemd, as this machine sees it: `ip link add ... netns PID`
        self._unshare = None
        self._cgroups = Cgroups(self.folder.name, self.cgroup_v2)

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.remove()
            raise
        return self

    def __exit__(self, *_):
        self.remove()

    def start(self):
        """Boot, and wait until systemd has started everything."""
        self.folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        binds = {**code_cache.binds(self.folder), **self.binds}
        base = self._root or str(base_root())
        settings = {"name": self.name, "base": base, "binds": binds, "covered": self.covered, "v2": self.cgroup_v2}
        (self.folder / "settings.json").write_text(json.dumps(settings))
        self._cgroups.create()
        argv = ["setpriv", "--pdeathsig=KILL", "unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--kill-child"]
        # Only the child joins the cgroups, which become the roots of its cgroup namespace. On v2, a parent that stayed
        # in them would keep systemd from enabling any controller.
        argv += ["sh", "-ec", f'{_join_cgroups(self._cgroups.roots.values())}; exec unshare --cgroup "$@"', "-"]
        argv += [sys.executable, "-I", container_init.__file__, self.folder]
        with (self.folder / "boot.log").open("w") as log:
            self._unshare = subprocess.Popen(
                argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
            )
        self.pid = wait_until(self._find_systemd, f"systemd in {self.name}")
        marker = container_init.marker(self.folder)
        join = _join_cgroups(self._cgroups.for_commands())
        self.enter.write_text(
            ENTER.format(pid=self.pid, marker=marker, join_cgroups=join, dropped=container_init.DROPPED)
        )
        self.enter.chmod(0o700)
        wait_until(
            lambda: self.run("systemctl is-system-running --wait", check=False).stdout in {"running\n", "degraded\n"},
            f"{self.name} to boot",
        )

    def stop(self):
        """Cut the power: kill systemd, and with it every process, mount and link of the container."""
        if self._unshare:
            for pid in self._children():
                with suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGKILL)
            self._unshare.kill()
            self._unshare.wait()
        self._unshare = self.pid = None
        wait_until(self._cgroups.remove, f"the processes of {self.name} to end")

    def reboot(self):
        """Shut down in order and boot again, with a new boot id, an empty /run and a new network namespace."""
        self.shut_down()
        self.start()

    def shut_down(self):
        os.kill(self.pid, signal.SIGRTMIN + 4)  # systemd's signal for poweroff
        wait_until(self._has_shut_down, f"{self.name} to shut down", timeout=300)
        self.stop()

    def remove(self):
        self.stop()
        shutil.rmtree(self.folder, ignore_errors=True)

    def run(self, *command, user="root", stdin="", check=True, timeout=600):
        """Run one shell line, or several arguments without a shell. Return the CompletedProcess, with text."""
        argv = ["sh", "-ec", command[0]] if len(command) == 1 else [str(word) for word in command]
        done = subprocess.run(
            [self.enter, user, *argv], input=stdin, capture_output=True, text=True, timeout=timeout, check=False
        )
        if check and done.returncode:
            raise RuntimeError(f"{shlex.join(argv)} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
        return done

    def read(self, path):
        return self.run("cat", path).stdout

    def write(self, path, content, mode=0o644):
        """Write text or bytes to a file, creating its parent directories."""
        script = f'mkdir -p "$(dirname "$0")"; cat >"$0"; chmod {mode:o} "$0"'
        data = content.encode() if isinstance(content, str) else content
        subprocess.run([self.enter, "root", "sh", "-ec", script, path], input=data, check=True)

    def exists(self, path):
        return self.run("test", "-e", path, check=False).returncode == 0

    def variables(self, user="root"):
        """Return the inventory variables of the container. They stay valid across reboots."""
        return {
            "ansible_connection": "container",
            "ansible_user": user,
            "ansible_python_interpreter": "/usr/bin/python3",
            "container_enter": str(self.enter),
        }

    def _has_shut_down(self):
        """systemd's last SIGSTOP also stops the nsenter of a command, whose zombie would keep the namespace alive."""
        for path in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if (path / "cmdline").read_bytes().startswith(f"nsenter\0--target\0{self.pid}\0".encode()):
                    os.kill(int(path.name), signal.SIGCONT)
        return self._unshare.poll() is not None

    def _children(self):
        if self._unshare.poll() is not None:
            return []
        pid = self._unshare.pid
        return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]

    def _find_systemd(self):
        if self._unshare.poll() is not None:
            raise RuntimeError(f"{self.name} did not boot:\n{(self.folder / 'boot.log').read_text()}")
        wanted = (container_init.marker(self.folder), "/run/systemd/private")
        for pid in self._children():
            if all(Path(f"/proc/{pid}/root{path}").exists() for path in wanted):
                return pid
        return None


def run_with_reboots(function, *containers):
    """Return function(), and meanwhile reboot each container that runs SHUTDOWN, as ansible.builtin.reboot does.

    The function runs in another thread, because a container dies with the thread that started it.
    """
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(function)
        while not wait([running], timeout=0.2).done:
            for container in containers:
                if Path(f"/proc/{container.pid}/root{REBOOT_REQUEST}").exists():
                    container.reboot()
        return running.result()


def ansible_environment():
    """Return the environment in which Ansible finds this checkout and the `container` connection."""
    return {
        **os.environ,
        "ANSIBLE_CONFIG": str(CHECKOUT / "ansible.cfg"),
        "ANSIBLE_COLLECTIONS_PATH": str(CHECKOUT / ".build"),  # the hook's cache of modules is keyed by these files
        "ANSIBLE_CONNECTION_PLUGINS": str(HERE / "connection_plugins"),
        "ANSIBLE_NOCOLOR": "1",
        "PYTHONPATH": str(CHECKOUT / "tests/sim/controller_hook"),
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
    }


def run_playbook(playbook, *containers, variables=None, user="root", options=(), environment=None, check=True):
    """Run a playbook on the containers and return the CompletedProcess.

    The playbook is a path, a fully qualified name or a list of plays. The variables become those of the group `all`.
    """
    hosts = {container.name: container.variables(user) for container in containers}
    with tempfile.TemporaryDirectory() as folder:
        inventory = Path(folder, "inventory.json")
        inventory.write_text(json.dumps({"all": {"hosts": hosts, "vars": variables or {}}}))
        if isinstance(playbook, list):
            Path(folder, "playbook.yml").write_text(json.dumps(playbook))
            playbook = Path(folder, "playbook.yml")
        done = subprocess.run(
            ["ansible-playbook", "--inventory", inventory, *options, playbook],
            env={**ansible_environment(), **(environment or {})},
            input="",
            capture_output=True,
            text=True,
            timeout=1800,
            check=False,
        )
    if check and done.returncode:
        raise RuntimeError(f"{playbook} exited with {done.returncode}:\n{done.stdout[-8000:]}{done.stderr[-2000:]}")
    return done
