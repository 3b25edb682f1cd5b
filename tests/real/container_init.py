# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""The first process of a test container: mount its file systems, drop capabilities and become systemd.

container.py runs this file in fresh namespaces, with the container's folder as its argument.
"""

from __future__ import annotations

import json
import os
import shutil
import socket
import stat
import subprocess
import sys
import uuid
from pathlib import Path

DROPPED = "-sys_module,-sys_time,-sys_boot,-sys_rawio,-syslog,-mac_admin,-mac_override,-audit_control,-wake_alarm"
# Units that would act on the shared kernel, or only cost time.
MASKED = (
    *("systemd-binfmt.service", "proc-sys-fs-binfmt_misc.automount", "systemd-modules-load.service"),
    *("systemd-pstore.service", "systemd-firstboot.service", "systemd-random-seed.service", "dev-hugepages.mount"),
    *("sys-kernel-config.mount", "sys-kernel-debug.mount", "sys-kernel-tracing.mount", "sys-fs-fuse-connections.mount"),
    *("console-getty.service", "getty.target", "apt-daily.timer", "apt-daily-upgrade.timer", "dpkg-db-backup.timer"),
    *(
        "fstrim.timer",
        "ldconfig.service",
        "netavark-dhcp-proxy.service",
        "podman.service",
        "podman-auto-update.service",
        "podman-auto-update.timer",
    ),
)
# kmsg is a second null: the kubelet insists on opening it.
NODES = {
    "null": (1, 3),
    "zero": (1, 5),
    "full": (1, 7),
    "random": (1, 8),
    "urandom": (1, 9),
    "tty": (5, 0),
    "kmsg": (1, 3),
}
# Container engines mount overlays here, which cannot be stacked on the overlay of the root.
PLAIN_DIRECTORIES = ("var/lib/containerd", "var/lib/containers", "var/lib/docker")


def marker(folder):
    """Return the path of a file that exists in this container and nowhere else."""
    return f"/run/container/{folder.name}"


def hierarchies():
    """Return {directory below /sys/fs/cgroup: our cgroup in that hierarchy}."""
    lines = (line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines())
    return {controllers.removeprefix("name=") or "unified": path for _unused, controllers, path in lines}


def mount(kind, target, options="defaults"):
    Path(target).mkdir(exist_ok=True)
    subprocess.run(["mount", "-n", "-t", kind, "-o", options, kind, target], check=True)


def bind(source, target, access):
    if not Path(target).resolve().is_relative_to(Path.cwd()):
        sys.exit(f"/{target} leads out of the container through an absolute link: name the link's target instead.")
    if not Path(target).exists():
        Path(target).parent.mkdir(parents=True, exist_ok=True)
        (Path.mkdir if Path(source).is_dir() else Path.touch)(Path(target))
    subprocess.run(["mount", "-n", "--bind", source, target], check=True)
    subprocess.run(["mount", "-n", "-o", f"remount,bind,{access}", target], check=True)


def mount_root(folder, base, name):
    """Mount the container's disk and make it the working directory."""
    first_boot = not (folder / "upper").exists()
    for part in ("upper", "overlay", *PLAIN_DIRECTORIES):
        (folder / part).mkdir(parents=True, exist_ok=True)
    # A volatile overlay does not wait for the disk. It leaves a mark that prevents the next mount.
    if not first_boot:
        shutil.rmtree(folder / "overlay/work/incompat")
    layers = f"lowerdir={base},upperdir={folder}/upper,workdir={folder}/overlay"
    mount("overlay", folder / "root", f"{layers},redirect_dir=on,volatile")
    os.chdir(folder / "root")
    for path in PLAIN_DIRECTORIES:
        bind(folder / path, path, "rw")
    if not first_boot:
        return
    for program in ("swapon", "swapoff"):  # swap has no namespace
        Path("usr/sbin", program).unlink(missing_ok=True)
    for unit in MASKED:
        Path("etc/systemd/system", unit).symlink_to("/dev/null")
    # cgroup v2 on a v1 machine has no pids controller, which Podman's default limit needs.
    Path("etc/containers/containers.conf").write_text("[containers]\npids_limit = 0\n")
    hosts = f"127.0.0.1 localhost\n::1 localhost\n127.0.1.1 {name}"
    for file, text in {"hostname": name, "hosts": hosts, "machine-id": uuid.uuid4().hex, "resolv.conf": ""}.items():
        Path("etc", file).unlink(missing_ok=True)
        Path("etc", file).write_text(f"{text}\n")


def mount_dev():
    mount("tmpfs", "dev", "mode=755")
    mount("devpts", "dev/pts", "newinstance,ptmxmode=666")
    Path("dev/shm").mkdir()
    Path("dev/ptmx").symlink_to("pts/ptmx")
    for name, numbers in NODES.items():
        os.mknod(f"dev/{name}", stat.S_IFCHR, os.makedev(*numbers))
        Path("dev", name).chmod(0o666)


def mount_kernel_interfaces(covered):
    mount("proc", "proc")
    mount("sysfs", "sys", "ro")
    for path in ("proc/sys", "proc/sysrq-trigger", "proc/irq", "proc/bus"):
        if Path(path).exists():
            bind(path, path, "ro")
    bind("proc/sys/net", "proc/sys/net", "rw")
    for number, (path, text) in enumerate({"/proc/sys/kernel/random/boot_id": f"{uuid.uuid4()}\n", **covered}.items()):
        cover = Path(f"run/container/cover{number}")
        cover.write_text(text)
        bind(cover, path.lstrip("/"), "rw")


def mount_cgroups(is_v2):
    """In a cgroup namespace, a fresh mount of a hierarchy shows only the container's own subtree."""
    if is_v2:
        mount("cgroup2", "sys/fs/cgroup")
        return
    mount("tmpfs", "sys/fs/cgroup", "mode=755")
    for name in hierarchies():
        if name == "unified":
            mount("cgroup2", "sys/fs/cgroup/unified")
        else:
            mount("cgroup", f"sys/fs/cgroup/{name}", "none,name=systemd" if name == "systemd" else name)


def main(folder):
    if os.getpid() != 1:
        sys.exit("This must be the first process of new namespaces: use container.py.")
    settings = json.loads((folder / "settings.json").read_text())
    os.umask(0o022)
    socket.sethostname(settings["name"])
    mount_root(folder, settings["base"], settings["name"])
    mount("tmpfs", "run", "mode=755")
    Path("run/container").mkdir()
    Path(marker(folder).lstrip("/")).touch()
    mount_dev()
    mount_kernel_interfaces(settings["covered"])
    mount_cgroups(settings["v2"])
    for inside, outside in settings["binds"].items():
        bind(outside, inside.lstrip("/"), "ro")
    os.environ["PATH"] = "/usr/sbin:/usr/bin:/sbin:/bin"
    Path("run/container/old").mkdir()
    subprocess.run(["pivot_root", ".", "run/container/old"], check=True)
    subprocess.run(["umount", "-n", "--lazy", "/run/container/old"], check=True)
    subprocess.run(["mount", "-n", "--make-rshared", "/"], check=True)
    # systemd 256 and later boot on cgroup v1 only when forced to.
    force = "SYSTEMD_CGROUP_ENABLE_LEGACY_FORCE"
    environment = {"container": "bcd-test", force: "1", "SYSTEMD_PROC_CMDLINE": f"{force}=1"}
    os.execve("/usr/bin/setpriv", ["setpriv", "--bounding-set", DROPPED, "/usr/lib/systemd/systemd"], environment)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
