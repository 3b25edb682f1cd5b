# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What a capture keeps of each foreign file and of each command's output.

The first matching rule counts. A command without a rule keeps only its exit status, and a file without one keeps only
what `file_at_any_path` finds. So a probe that reads something new needs a rule here, or its replay differs.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

from ...engine.step import strip_env
from ...formats import foreign
from ...formats.redaction import shorten_urls
from ...nvidia.cdi.probe import DRIVER_LIBRARY
from ...nvidia.containers import relevant_mounts
from ...nvidia.signed_modules import DKMS_SETTING
from ...system import docker
from ...system.kernel.bridge_filter import ACCEPT_RULE, DROP_POLICY
from ...system.kernel.secure_boot import KEY_LINE
from ...system.kubernetes.kubelet import ENDPOINT
from . import command_lines, documents, lines
from .documents import with_fields
from .lines import matching, with_keys
from .placeholders import MASK, Placeholders

Reducer = Callable[[str, Placeholders], str]
Rules = tuple[tuple[str, Reducer], ...]


def everything(text: str, _hidden: Placeholders) -> str:
    """Keep a text that describes only hardware, software versions or states."""
    return text


FILES: Rules = (
    (r"/sys/(bus|class|devices|fs/cgroup|kernel|module|firmware/efi/efivars)/.*", everything),
    (r"/proc/((sys|driver)/.*|cpuinfo|devices|filesystems|locks|meminfo|modules|stat|swaps|uptime)", everything),
    (r"/proc/\w+/(comm|cgroup|limits|stat|status|uid_map)", everything),
    (r"/lib/modules/.*|/boot/config-.*|/var/lib/dpkg/info/.*\.list|/etc/driverctl\.d/.*", everything),
    (r"/etc/(machine-id|kernel/entry-token|tuned/active_profile)|/run/.*docker\.pid|.*/dra_manager_state", everything),
    (r"/run/systemd/container", everything),
    (r"/(etc|usr/lib)/os-release", with_keys("ID|ID_LIKE|\\w*NAME|VERSION\\w*|\\w+_ID")),
    (r"/var/lib/dpkg/(status|updates/\d+)", matching(r"^Package: (linux-image|proxmox-kernel)-.*\nStatus: .*")),
    (r"/var/lib/dkms/.*/make\.log", matching(r" for kernel \S+ ")),
    (r"/var/lib/dkms/.*/dkms\.conf", with_keys(r"AUTOINSTALL|BUILD_EXCLUSIVE_\w+")),
    (r"/etc/ld\.so\.cache", matching(DRIVER_LIBRARY.pattern)),
    # The first record tells whether earlier ones were overwritten.
    (r"/dev/kmsg", matching(r"^[^;\n]*;(?:NVRM|nvidia|S?Xid).*|\A[^;\n]*;")),
    (r"/proc/\d+/cmdline", command_lines.process),
    (r"/proc/\d+/maps", matching(r"/dev/nvidia|/libnvidia-e?glcore\.so")),
    (r"/proc/\d+/environ", lines.environment),
    (r"/proc/\d+/mountinfo", lambda text, _hidden: relevant_mounts(text)),
    (r"/proc/self/mountinfo", lines.mountinfo),
    (r"/proc/(\w+/)?mounts", lines.mounts),
    (r"/etc/fstab", lines.fstab),
    (r"/etc/passwd", lines.accounts),
    (r"/var/lib/nfs/etab", matching(r"^/\S*")),
    (r"/proc/cmdline|.*/kernel/cmdline|/etc/default/grub.*|/boot/grub2?/.*", command_lines.boot_text),
    (r".*/loader/entries/.*", command_lines.boot_text),
    (r".*/kernel/install\.conf|/etc/mkinitcpio\.d/.*", with_keys(r"layout|\w+_uki|\w+_efi_image")),
    (r".*/modprobe\.d/.*", lines.modprobe_file),
    (r".*/modules-load\.d/.*", matching(r"^[ \t]*[\w-]+[ \t]*$")),
    (r".*/udev/rules\.d/.*", lines.udev_rules),
    (r".*/sysctl\.(conf|d/.*)", lines.sysctl_file),
    (r"/etc/(default/(ufw|apport)|ufw/ufw\.conf)", with_keys("ENABLED|enabled|IPT_SYSCTL")),
    (r".*/tuned\.conf", with_keys("include|enabled|governor|transparent_hugepages?")),
    (r"/etc/systemd/system/[^/]*\.mount", with_keys("Type")),
    (r"/etc/.*(cpupower(-service\.conf)?|cpufrequtils)", with_keys("(?i:GOVERNOR)|ENABLE|CPUPOWER_START_OPTS")),
    (r"/etc/dkms/.*", matching(DKMS_SETTING)),
    (r"/proc/keys", matching(KEY_LINE)),
    (r"/etc/(apt/sources\.list|yum\.repos\.d/|zypp/repos\.d/).*", lines.package_source),
    (r"/etc/dnf/(plugins/)?versionlock\.\w+|/etc/zypp/locks", lines.without_comments),
    (r"/etc/dnf/.*\.conf|.*/zypp\.conf", with_keys("apply_updates|exclude|excludepkgs")),
    (r"(/etc/docker|/var/snap/docker/current/config)/daemon\.json", with_fields(foreign.DOCKER)),
    (r".*/containers/\w+/(config\.v2|hostconfig)\.json", lambda text, _hidden: docker.relevant_fields(text)),
    (r".*\.toml|/etc/(containerd|crio)/.*", documents.runtime_config),
    (r"/(etc|run|var/run)/cdi/.*", documents.cdi_spec),
    (r".*/nvidia-cdi-refresh\.env", with_keys(r"NVIDIA_CTK_\w+")),
    (r"/etc/nvidia-imex/.*", with_keys("IMEX_CMD_ENABLED")),
    (r".*/nvidia-persistenced\.service.*", with_keys("ExecStart|StopWhenUnneeded|WantedBy|RequiredBy|After|Before")),
    (r"/run/systemd/(transient|generator[.\w]*|shutdown)/.*", with_keys("Device(Policy|Allow)|SourcePath|USEC|MODE")),
    (r".*/zram-generator\.conf.*", with_keys("mount-point|fs-type")),
    (r"/etc/libvirt/qemu/.*", lines.libvirt_domain),
    (r".*/kubelet_internal_checkpoint", with_fields(documents.CHECKPOINT)),
    (r".*/memory_manager_state", with_fields(documents.MEMORY_MANAGER)),
)
UNIT_PROPERTY = "ActiveState|NeedDaemonReload|RequiredBy|BoundBy|ConsistsOf|MainPID|\\w+Timestamp\\w*"
COMMANDS: Rules = (  # by the start of the command line, without the program's directory
    (r"\S+ (--version|version|--help)", everything),
    (r"(nvidia-smi|nvidia-cuda-mps-control|nvidia-imex-ctl|dcgmi|modinfo|mokutil|lsinitramfs)", everything),
    (r"(uname|stat|df|find|timedatectl|systemd-detect-virt|dpkg-query|rpm|squeue|getent group|grep -c)", everything),
    (r"modprobe --dry-run --resolve-alias|ip -o address|kubeadm config validate|(?s:sh -c .* identity)", everything),
    (rf"systemctl (is-[\w-]+|list-units|show --property=(,?({UNIT_PROPERTY}))+)", everything),
    (r"sh -c systemd-analyze verify", everything),
    (r"systemctl show", command_lines.service_launch),
    (r"ip6?tables -S", matching(f"{DROP_POLICY}|{ACCEPT_RULE}")),
    (r"bootc status", with_fields(documents.BOOTC_STATUS)),
    (r"lsinitrd --file", lines.modprobe_file),
    (r"lsinitrd", matching(r"\S+\.ko\b\S*")),
    (r"nvidia-ctk cdi generate", documents.cdi_spec),
    (r"docker info --format \{\{(json )?\.(LiveRestoreEnabled|CDISpecDirs)\}\}|dockerd --validate", everything),
    (re.escape(" ".join(docker.RUNTIMES_QUERY)), everything),
    (re.escape(" ".join(docker.DEFAULT_RUNTIME_QUERY)), everything),
    (re.escape(" ".join(docker.VERSION_QUERY)), everything),
    (r"containerd .*config dump", documents.runtime_config),
    (r"apt-get|apt-cache|apt-mark|dnf|zypper", lines.package_output),
    (r"apt-config", with_keys(r"(?i:APT::Periodic::[\w-]+|Unattended-Upgrade::Package-[\w:-]+)")),
    (r"grubby|rpm-ostree kargs", command_lines.boot_text),
    (r"bootctl list", command_lines.boot_entries),
    (r"journalctl _TRANSPORT=kernel", everything),
    (r"journalctl", lines.last_error),
    (r"scontrol (ping|show aliases)", everything),
    (r"scontrol show config", with_keys("HASH_VAL")),
    (r"scontrol .*show nodes?", lines.slurm_nodes),
)
CALLS = ("/v1.PodResourcesLister/", "/runtime.v1.RuntimeService/Version")  # gRPC methods that return only names
PUBLIC_KEY = matching(r"(?s)-----BEGIN PGP PUBLIC KEY BLOCK-----.*?-----END PGP PUBLIC KEY BLOCK-----")


def reduce_file(path: str, text: str, hidden: Placeholders) -> str:
    """Return what a capture keeps of a foreign file."""
    reducer = next((reducer for pattern, reducer in FILES if re.fullmatch(pattern, path)), file_at_any_path)
    return reducer(text, hidden) if text.strip() else text


def file_at_any_path(text: str, hidden: Placeholders) -> str:
    """Keep the fields of services' files and of the kubelet's and Slurm's, whose paths the site chooses."""
    if "current-context" in text:
        return with_fields(documents.KUBECONFIG)(text, hidden)
    kept = [
        *documents.certificates(text).splitlines(),
        *re.findall(r"(?m)^(?:failSwapOn|cgroupDriver|resolvConf): +\S+", text),
        *(f"containerRuntimeEndpoint: {endpoint}" for endpoint in re.findall(ENDPOINT, text)),
        *re.findall(r"(?m)^(?:After|Before)=(?: *[\w@.-]+\.(?:service|target))+", text),
        *command_lines.kubelet_options(text),
        *command_lines.slurmd_variables(text),
        *command_lines.gpu_commands(text),
        *lines.slurm_lines(text),
    ]
    return "".join(f"{line}\n" for line in kept or [MASK])


def reduce_output(argv: Sequence[str], out: str, err: str, hidden: Placeholders) -> tuple[str, str]:
    """Return what a capture keeps of a command's standard output and error."""
    program, *arguments = strip_env(tuple(argv))
    line = " ".join((program.rpartition("/")[2], *arguments))
    for pattern, reducer in COMMANDS:
        if re.match(f"(?:{pattern})(?: |$)", line):
            return out and reducer(out, hidden), shorten_urls(err)
    return out and MASK, err and MASK


def reduce_response(body: str, hidden: Placeholders) -> str:
    """Return what a capture keeps of a repository's key or an API server's response."""
    return PUBLIC_KEY(body, hidden) or with_fields(documents.API_RESPONSE)(body, hidden)
