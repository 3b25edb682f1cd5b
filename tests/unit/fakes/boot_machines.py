# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""In-memory hosts, one for each boot loader, whose tools behave like the real ones.

`next_line` returns the command line that the loader would pass to the kernel. `reboot` makes it the running command
line and isolates the CPUs that it names. tests/real/boot checks update-grub, kernel-install and bootctl against the
real programs.
"""

from __future__ import annotations

import re

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.sim import bls, ostree, sdboot
from tests.unit.fakes.fake_host import FakeHost

LINUX = "root=UUID=5b0c ro"
SECOND, FIRST = "6.12.9", "6.12.1"
MACHINE = "0123456789abcdef0123456789abcdef"
CLOUD = 'GRUB_CMDLINE_LINUX_DEFAULT="console=tty1 console=ttyS0"\n'
DEFAULT_GRUB = 'GRUB_DEFAULT=0\nGRUB_TIMEOUT=5\nGRUB_CMDLINE_LINUX="quiet  dyndbg=\\"file a +p\\""\n# end\n'
VARIABLE = "/sys/firmware/efi/efivars/{}-4a67b082-0a4c-41cf-b6c7-440b29bb8c4f"
LOADERS = ("grub", "suse", "grubby", "systemd-boot", "uki", "ostree")


def firmware(text: str) -> str:
    """A variable as Host.read gives it."""
    raw = b"\x06\x00\x00\x00" + (text + "\0").encode("utf-16-le")
    return raw.decode("utf-8", "surrogateescape")


def machine(loader: str) -> FakeHost:
    """A booted host of eight CPUs."""
    host = FakeHost({"/etc/machine-id": MACHINE + "\n", "/proc/cpuinfo": "processor\t: 0\nvendor_id\t: AuthenticAMD\n"})
    for release in (FIRST, SECOND):
        host.put(f"/boot/vmlinuz-{release}", "image")
        host.put(f"/lib/modules/{release}/modules.dep", "")
    for name in ("present", "online", "possible"):
        host.put(f"/sys/devices/system/cpu/{name}", "0-7\n")
    {
        "grub": _debian,
        "suse": _suse,
        "grubby": _rhel,
        "systemd-boot": _systemd_boot,
        "uki": _unified,
        "ostree": _ostree,
    }[loader](host)
    host.put("/proc/cmdline", next_line(host) + "\n")
    show_cpus(host)
    return host


def reboot(host: FakeHost, boot_id: str = "next-boot", line: str | None = None) -> None:
    """Boot again: by the loader, or with a command line that came from elsewhere."""
    host.reboot(boot_id)
    host.put("/proc/cmdline", (next_line(host) if line is None else line) + "\n")
    show_cpus(host)


def show_cpus(host: FakeHost) -> None:
    """What the kernel makes of its command line."""
    words = dict(word.partition("=")[::2] for word in (host.text("/proc/cmdline") or "").split())
    isolated = words.get("isolcpus", "").replace("managed_irq,", "").replace("domain,", "")
    host.put("/sys/devices/system/cpu/isolated", isolated + "\n")
    host.put("/sys/devices/system/cpu/nohz_full", words.get("nohz_full", "(null)") + "\n")


def next_line(host: FakeHost) -> str:
    """The command line of the next boot."""
    menu = host.text("/boot/grub/grub.cfg") or host.text("/boot/grub2/grub.cfg") or ""
    found = re.search(r"^\s*linux\s+(\S+) (.*)$", menu, re.MULTILINE)
    if found:
        return f"BOOT_IMAGE={found.group(1)} {bls.as_grub_passes(found.group(2))}"
    entries = sorted(path for path in host.files if path.endswith(f"{SECOND}.conf"))
    if entries:
        options = re.search(r"^options\s+(.*)$", host.text(entries[-1]) or "", re.MULTILINE)
        line = options.group(1) if options else ""
        by_grub = f"BOOT_IMAGE=(hd0,gpt2)/vmlinuz-{SECOND} {bls.as_grub_passes(line)}"
        return by_grub if entries[-1].startswith("/boot") else line
    return (host.text(f"/efi/EFI/Linux/{MACHINE}-{SECOND}.efi") or "").partition("\n")[2]


def entries(host: FakeHost) -> list[str]:
    """Every command line that the machine may boot with, however it keeps them."""
    found = []
    for path, file in sorted(host.files.items()):
        if path.endswith("grub.cfg"):
            found += re.findall(
                r"^\s*linux\s+\S+ (.*)$", file.text.partition("### BEGIN /etc/grub.d/30")[0], re.MULTILINE
            )
        elif path.endswith(".conf") and "/entries/" in path and MACHINE in file.text:
            found += re.findall(r"^options\s+(.*)$", file.text, re.MULTILINE)
        elif path.endswith(".efi"):
            found.append(file.text.partition("\n")[2])
    return found


# -- GRUB


def menu(linux: str, default: str) -> str:
    """A menu with recovery entries, and the entry of another system found by os-prober."""
    lines = ["### BEGIN /etc/grub.d/10_linux ###"]
    for release in (SECOND, FIRST):
        lines += [f"menuentry 'Linux {release}' {{", f"\tlinux\t/boot/vmlinuz-{release} {LINUX} {linux} {default}", "}"]
        lines += [f"menuentry 'recovery {release}' {{", f"\tlinux\t/boot/vmlinuz-{release} {LINUX} single {linux}", "}"]
    lines += ["### END /etc/grub.d/10_linux ###", "### BEGIN /etc/grub.d/30_os-prober ###"]
    lines += ["menuentry 'another system' {", "\tlinux /vmlinuz root=/dev/sdb1 ro", "}"]
    return "\n".join([*lines, "### END /etc/grub.d/30_os-prober ###"]) + "\n"


def update_grub(host: FakeHost, _argv: tuple[str, ...]) -> Answer:
    names = sorted(path for path in host.files if re.match(r"/etc/default/grub\.d/.*\.cfg$", path))
    read = [host.text(path) or "" for path in ("/etc/default/grub", *names)]
    host.put("/boot/grub/grub.cfg", menu(*bls.sourced("\n".join(read))))
    return Answer(0, "")


def mkconfig(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    assert argv[1] == "-o", argv
    linux, default = bls.sourced(host.text("/etc/default/grub") or "")
    host.put(argv[2], menu(linux, default or "splash"))
    return Answer(0, "")


def _debian(host: FakeHost) -> None:
    host.put("/etc/os-release", "ID=debian\n")
    host.put("/etc/default/grub", DEFAULT_GRUB)
    host.put("/etc/default/grub.d/50-cloudimg-settings.cfg", CLOUD)
    host.programs["update-grub"] = update_grub
    update_grub(host, ())


def _suse(host: FakeHost) -> None:
    host.put("/etc/os-release", 'ID="sles"\nID_LIKE="suse"\n')
    host.put("/etc/default/grub", DEFAULT_GRUB)
    host.programs["grub2-mkconfig"] = mkconfig
    mkconfig(host, ("grub2-mkconfig", "-o", "/boot/grub2/grub.cfg"))


# -- grubby


def _entry(host: FakeHost, folder: str, release: str, line: str) -> None:
    text = f"title Linux\nversion {release}\nmachine-id {MACHINE}\noptions {line}\nlinux /vmlinuz-{release}\n"
    host.put(f"{folder}/{MACHINE}-{release}.conf", text)


def _rhel(host: FakeHost) -> None:
    host.put("/etc/os-release", 'ID="rocky"\nID_LIKE="rhel centos fedora"\n')
    host.put("/etc/default/grub", 'GRUB_TIMEOUT=5\nGRUB_CMDLINE_LINUX="crashkernel=1G console=tty0 console=ttyS0"\n')
    host.put("/etc/kernel/cmdline", f"{LINUX} crashkernel=1G console=tty0 console=ttyS0\n")
    host.put("/boot/grub2/grub.cfg", "### BEGIN /etc/grub.d/10_linux ###\ninsmod blscfg\nblscfg\n")
    for release in (FIRST, SECOND):
        _entry(
            host, "/boot/loader/entries", release, f"{LINUX} crashkernel=1G console=tty0 console=ttyS0 $tuned_params"
        )
    host.programs["grubby"] = grubby


def grubby(host: FakeHost, argv: tuple[str, ...], old: bool = False) -> Answer:
    """grubby as in RHEL 9; an old one, as in RHEL 8.2, edits only the entries."""
    early = bls.usage(list(argv[1:]), old)
    if early:
        return Answer(*early)
    given = dict(word.partition("=")[::2] for word in argv[1:])
    paths = sorted((path for path in host.files if "/loader/entries/" in path), reverse=True)
    removed, added = given.get("--remove-args", ""), given.get("--args", "")
    defaults = host.text("/etc/default/grub")
    if given.get("--update-kernel") == "ALL" and defaults and not old and bls.KEEP_DEFAULTS not in given:
        host.put("/etc/default/grub", bls.edited_defaults(defaults, removed, added))
    out = ""
    for number, path in enumerate(paths):
        text = host.text(path) or ""
        found = re.search(r"^options (.*)$", text, re.MULTILINE)
        assert found
        if "--info" in given:
            out += f'index={number}\nkernel="/boot/vmlinuz"\nargs="{found.group(1)}"\ntitle="Linux"\n'
        elif given["--update-kernel"] in ("ALL", str(number)):
            line = bls.edited(found.group(1), removed, added)
            host.put(path, text.replace(found.group(0), f"options {line}"))
    return Answer(0, out)


# -- systemd-boot, unified images


def _systemd_boot(host: FakeHost) -> None:
    host.put(VARIABLE.format("LoaderInfo"), firmware("systemd-boot 257.8"))
    for release in (FIRST, SECOND):
        _entry(host, "/efi/loader/entries", release, f"{LINUX} quiet")
    other = "title Other\nmachine-id ffff\noptions root=/dev/sdb1\nlinux /other\n"
    host.put("/efi/loader/entries/other.conf", other)
    host.programs["update-grub"] = update_grub  # a left-over: nothing here boots by GRUB


def _unified(host: FakeHost) -> None:
    host.put(VARIABLE.format("LoaderInfo"), firmware("systemd-boot 257.8"))
    host.put(VARIABLE.format("StubInfo"), firmware("systemd-stub 257.8"))
    host.put("/etc/kernel/install.conf", "layout=uki\n")
    host.put("/etc/kernel/cmdline", f"{LINUX} quiet\n")
    host.programs.update({"kernel-install": kernel_install, "bootctl": bootctl})
    for release in (FIRST, SECOND):
        kernel_install(host, ("kernel-install", "add", release, f"/boot/vmlinuz-{release}"))


def kernel_install(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    verb, release, image = argv[1:]
    assert verb == "add"
    assert host.exists(image)
    line = host.text("/etc/kernel/cmdline")
    if line is None:
        line = host.text("/proc/cmdline") or ""  # what kernel-install takes where there is no such file
    token = (host.text("/etc/kernel/entry-token") or MACHINE).strip()
    host.put(f"/efi/EFI/Linux/{token}-{release}.efi", "MZ\n" + " ".join(line.split()))
    return Answer(0, "")


def bootctl(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    assert argv[1:] == ("list", "--json=short")
    images = {path: file.text.partition("\n")[2] for path, file in host.files.items() if path.endswith(".efi")}
    return Answer(0, sdboot.image_list(images))


# -- ostree


def _ostree(host: FakeHost) -> None:
    host.put("/run/ostree-booted", "")
    _entry(host, "/boot/loader/entries", SECOND, f"{LINUX} quiet console=tty0 console=ttyS0")
    host.programs["rpm-ostree"] = rpm_ostree


def rpm_ostree(host: FakeHost, argv: tuple[str, ...]) -> Answer:
    path = next(path for path in host.files if "/loader/entries/" in path)
    text = host.text(path) or ""
    found = re.search(r"^options (.*)$", text, re.MULTILINE)
    assert found
    words = ostree.patched(found.group(1).split(), list(argv[2:]))
    host.put(path, text.replace(found.group(0), f"options {' '.join(words)}"))
    return Answer(0, " ".join(words) + "\n")
