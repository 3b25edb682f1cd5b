# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Build local repositories of empty packages with NVIDIA's names, dependencies and module streams."""

from __future__ import annotations

import hashlib
import json
import shutil
import tempfile
from pathlib import Path

from tests.real import install
from tests.real.packages.tools import Chroot, stable_tools
from tests.unit.fakes.driver_archives import Deb

OLD, NEW, NEWER = DRIVERS = ("570.172.08", "580.95.05", "580.105.08")
KERNEL, NEXT_KERNEL = "5.14.0-570.12.1.el9_6", "5.14.0-570.17.1.el9_6"
LOCK_PLUGIN = "python3-dnf-plugin-versionlock"
PLUGINS = "/opt/dnf-plugins"
KMODS = {"open": "kmod-nvidia-open-dkms", "dkms": "kmod-nvidia-latest-dkms"}
FABRIC_PROGRAM = "/opt/nv-fabricmanager"


def fabric_manager(version):
    return "nvidia-fabric-manager" if version == OLD else "nvidia-fabricmanager"


def red_hat_driver(version):
    """Return the spec tags of each driver package in NVIDIA's repository for RHEL."""
    same = f"= 3:{version}"
    module = [f"Provides: nvidia-kmod {same}", f"Requires: nvidia-kmod-common {same}, dkms"]
    return {
        "libnvidia-cfg": [],
        "libnvidia-ml": [],
        "nvidia-modprobe": [],
        "nvidia-persistenced": [f"Requires: libnvidia-cfg {same}"],
        "nvidia-driver-cuda-libs": [f"Requires: libnvidia-ml {same}, libnvidia-cfg {same}"],
        "nvidia-kmod-common": [f"Requires: nvidia-modprobe {same}, nvidia-kmod {same}"],
        "nvidia-driver-cuda": [
            f"Requires: nvidia-driver-cuda-libs {same}, nvidia-kmod-common {same}, nvidia-persistenced {same}"
        ],
        KMODS["open"]: [*module, f"Conflicts: {KMODS['dkms']}"],
        KMODS["dkms"]: [*module, f"Conflicts: {KMODS['open']}"],
    }


class RpmBuilder:
    """Builds packages into /out/<repository> of a chroot."""

    def __init__(self, chroot):
        self.chroot = chroot

    def build(self, repository, version, packages, files=None, architecture="x86_64"):
        """Build `packages`, a mapping of name to spec tags. Each contains `files`, a mapping of path to text."""
        epoch, _unused, rest = version.rpartition(":")
        number, _unused, release = rest.partition("-")
        lines = ["Name: source", f"Version: {number}", f"Release: {release}", "Summary: -", "License: MIT"]
        lines += [f"Epoch: {epoch}"] if epoch else []
        lines += ["%description", "%install"]
        for path, text in (files or {}).items():
            self.chroot.write(f"/files{path}", text)
            lines.append(f"install -D -m 644 /files{path} %{{buildroot}}{path}")
        for name, tags in packages.items():
            lines += [f"%package -n {name}", "Summary: -", "AutoReqProv: no", *tags]
            lines += [f"%description -n {name}", f"%files -n {name}", *(files or ())]
        self.chroot.write("/tmp/source.spec", "\n".join(lines) + "\n")
        macros = (f"_rpmdir /out/{repository}", "__os_install_post %{nil}", "__arch_install_post %{nil}")
        self.chroot.check(
            "rpmbuild",
            "-bb",
            "--nodeps",
            f"--target={architecture}",
            *(f"--define={macro}" for macro in macros),
            "/tmp/source.spec",
        )

    def add_streams(self, repository, drivers=DRIVERS):
        streams = {}
        for version in drivers:
            for flavour, kmod in KMODS.items():
                names = [name for name in red_hat_driver(version) if name == kmod or name not in KMODS.values()]
                artifacts = streams.setdefault(f"{version[:3]}-{flavour}", [])
                artifacts += [f"{name}-3:{version}-1.el9.x86_64" for name in names]
                artifacts.append(f"{fabric_manager(version)}-0:{version}-1.x86_64")
        streams["open-dkms"] = streams["580-open"]
        module = {"name": "nvidia-driver", "version": 1, "context": "c0ffee", "arch": "x86_64", "summary": "Driver"}
        module.update(description="Driver", license={"module": ["MIT"]})
        documents = [
            ("modulemd", 2, {**module, "stream": stream, "artifacts": {"rpms": artifacts}})
            for stream, artifacts in streams.items()
        ]
        documents.append(("modulemd-defaults", 1, {"module": "nvidia-driver", "stream": "open-dkms"}))
        text = "".join(
            f"---\ndocument: {kind}\nversion: {version}\ndata: {json.dumps(data)}\n...\n"
            for kind, version, data in documents
        )
        self.chroot.write("/tmp/modules.yaml", text)
        self.chroot.check("modifyrepo_c", "--mdtype=modules", "/tmp/modules.yaml", f"/out/{repository}/repodata")


def build_nvidia(builder, version):
    builder.build("cuda", f"3:{version}-1.el9", red_hat_driver(version))
    # Both names own the same program. Only the old name declares a relation to the other one.
    tags = [f"Provides: nvidia-fabricmanager = {version}", f"Obsoletes: nvidia-fabricmanager < {version}"]
    for repository in ("cuda", "suse"):
        packages = {fabric_manager(version): tags if version == OLD else []}
        builder.build(repository, f"{version}-1", packages, {FABRIC_PROGRAM: version})
    opened, closed = "nvidia-open-driver-G06-signed-kmp", "nvidia-driver-G06-kmp"
    user_space = {
        "nvidia-compute-utils-G06": [f"Requires: nvidia-compute-G06 = {version}"],
        "nvidia-compute-G06": [f"Requires: nvidia-common-G06 = {version}"],
        "nvidia-common-G06": [f"Requires: ({opened} = {version} or {closed} = {version})"],
    }
    builder.build("suse", f"{version}-1", user_space)
    modules = {
        f"{name}-default": [f"Provides: {name} = {version}, multiversion(kernel)", f"Conflicts: {other}"]
        for name, other in ((opened, closed), (closed, opened))
    }
    builder.build("suse", f"{version}_k6.4.0_150600.21-1", modules)


def build_rpms(chroot):
    builder = RpmBuilder(chroot)
    for version in DRIVERS:
        build_nvidia(builder, version)
    for kernel in (KERNEL, NEXT_KERNEL):
        suffixes = {"kernel-devel": "", "kernel-64k-devel": "+64k"}
        provides = "Provides: installonlypkg(kernel), kernel-devel-uname-r = {}.x86_64{}"
        builder.build("base", kernel, {name: [provides.format(kernel, end)] for name, end in suffixes.items()})
    builder.build("base", "1:6.12.40-1", {"kernel6.12-devel": ["Provides: kernel-devel-uname-r = 6.12.40-1.x86_64"]})
    others = ("dkms", "containerd.io", "iptables-nft", "conntrack-tools", "nvidia-container-toolkit-base")
    toolkit = {"nvidia-container-toolkit": ["Requires: nvidia-container-toolkit-base = 1.17.8-1"]}
    builder.build("base", "1.17.8-1", {**dict.fromkeys(others, ()), **toolkit})
    # As on RHEL, `dnf versionlock` exists only once this package is installed.
    plugin = (chroot.tools / "usr/lib/python3/dist-packages/dnf-plugins/versionlock.py").read_text()
    builder.build("base", "4.3.0-13.el9", {LOCK_PLUGIN: []}, {f"{PLUGINS}/versionlock.py": plugin})
    for version in ("1.32.3", "1.32.4"):
        packages = {"kubelet": ["Requires: kubernetes-cni"], "kubeadm": ["Requires: cri-tools"]}
        packages.update(dict.fromkeys(("kubectl", "cri-tools", "kubernetes-cni"), ()))
        builder.build("kubernetes", f"{version}-150500.1.1", packages)
    shutil.copytree(chroot.path("/out/cuda"), chroot.path("/out/cuda-streams"))
    for repository in chroot.path("/out").iterdir():
        chroot.check("createrepo_c", f"/out/{repository.name}")
    builder.add_streams("cuda-streams")


def ubuntu_driver(version, tied=True):
    """Return the open server driver of Ubuntu's archive, and its Fabric Manager.

    The relations are those of debian/control in Ubuntu's nvidia-graphics-drivers and of packages.ubuntu.com. Note that
    nvidia-headless accepts any version of its parts. Fabric Manager's are from Launchpad bug 2129682.
    The library is `tied` to the kernel's package since pull request 79 of canonical/nvidia-graphics-drivers.
    """
    same = f"(= {version}-1)"
    common = f"nvidia-kernel-common-@-server (<= {version}-1), nvidia-kernel-common-@-server (>= {version})"
    needs = {
        "nvidia-headless-@-server-open": "nvidia-headless-no-dkms-@-server-open, nvidia-dkms-@-server-open",
        "nvidia-headless-no-dkms-@-server-open": (
            f"{common}, nvidia-kernel-source-@-server-open {same}, libnvidia-compute-@-server {same}, "
            f"nvidia-compute-utils-@-server {same}"
        ),
        "nvidia-dkms-@-server-open": f"dkms, nvidia-kernel-source-@-server-open, {common}",
        "nvidia-utils-@-server": f"libnvidia-compute-@-server {same}",  # assumed
        "nvidia-compute-utils-@-server": "libnvidia-compute-@-server",
        "nvidia-fabricmanager-@": f"nvidia-kernel-common-@-server {same}",
        "libnvidia-compute-@-server": common if tied else "",
        "nvidia-kernel-source-@-server-open": "",
        "nvidia-kernel-common-@-server": "",
    }
    return [
        Deb(name.replace("@", version[:3]), f"{version}-1", depends.replace("@", version[:3]), name.replace("@", "any"))
        for name, depends in needs.items()
    ]


def write_debs(folder, packages):
    """Add packages to a flat repository."""
    folder.mkdir(parents=True, exist_ok=True)
    index = []
    for package in packages:
        fields = {"Package": package.name, "Version": package.version, "Architecture": "all", "Maintainer": "-"}
        fields.update(Description="-", Depends=package.depends, Provides=package.slot, Conflicts=package.slot)
        fields.update(package.fields)
        control = "".join(f"{key}: {value}\n" for key, value in fields.items() if value)
        archive = folder / f"{package.name}_{package.version}_{fields['Architecture']}.deb"
        with tempfile.TemporaryDirectory() as source:
            for path, text in {"/DEBIAN/control": control, **package.files}.items():
                Path(source + path).parent.mkdir(mode=0o755, parents=True, exist_ok=True)
                Path(source + path).write_text(text)
            install.run("dpkg-deb", "--build", "-Znone", source, archive)
        digest = hashlib.sha256(archive.read_bytes()).hexdigest()
        index.append(f"{control}Filename: ./{archive.name}\nSize: {archive.stat().st_size}\nSHA256: {digest}\n")
    with (folder / "Packages").open("a") as file:
        file.writelines(f"{stanza}\n" for stanza in index)


def build_debs(folder):
    """Build a flat repository with Ubuntu's server drivers."""
    write_debs(
        folder, [Deb("dkms", "3.0.11-1"), *(package for it in DRIVERS for package in ubuntu_driver(it, tied=False))]
    )


def repositories():
    """Return the cached folder that holds all repositories."""
    tools = stable_tools()

    def build(folder):
        with tempfile.TemporaryDirectory() as scratch:
            chroot = Chroot(Path(scratch), tools, folder)
            build_rpms(chroot)
            shutil.copytree(chroot.path("/out"), folder, dirs_exist_ok=True)
        build_debs(folder / "ubuntu")

    return install.cached("package-repositories", (tools.name, Path(__file__).read_text()), build)
