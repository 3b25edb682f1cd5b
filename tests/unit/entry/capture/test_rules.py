# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A capture keeps of each foreign file, output and response what bcd parses, and no dummy secret (written as §)."""

from __future__ import annotations

import json
from base64 import b64decode, b64encode

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.capture.redact import redact
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.pod_resources import parse_device_checkpoint
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.boot.menu import chosen_entry, parse_menu
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes import kubeconfig
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.kubernetes.node import parse_pods
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.repository import Repository
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.source_files import find_definition
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.qemu import parse_command_line

SECRET = "DummyZq81x7"
STATE = "/var/lib/bcd-hostconfig"
HOSTDEV = "<hostdev managed='yes'><source><address domain='0x0000' bus='0x17' slot='0x00' function='0x0'"
FILES = [
    ("/etc/added-later.conf", "colour = §\n§\n", "REDACTED"),
    ("/etc/added-later.json", '{"name": "§", "§": 1}', "REDACTED"),
    ("/etc/docker/daemon.json", '{"labels": ["§"], "runtimes": {"a": {"path": "/b", "runtimeArgs": ["§"]}}}', "/b"),
    ("/etc/docker/daemon.json", '{"labels": [§', "REDACTED"),
    ("/srv/containers/1a/config.v2.json", '{"Name": "/web", "Args": ["§"], "Config": {"Env": ["A=§"]}}', "/web"),
    ("/srv/containers/1a/hostconfig.json", '{"Runtime": "nvidia", "LogConfig": {"a": "§"}}', "nvidia"),
    ("/etc/systemd/system/llm.service", "ExecStart=docker run -e A=§ --gpus all llm\n", "docker run --gpus"),
    ("/etc/rc.local", "login §\nnvidia-smi -pl 300 -f §\n", "nvidia-smi -pl 300"),
    ("/etc/tuned/a/tuned.conf", "[variables]\na=§\n[cpu]\ngovernor=powersave\n", "[cpu]\ngovernor=powersave"),
    ("/srv/imported.toml", "version = 2 # §\n[headers]\nx = ['''\n§''']\n", "version = 2"),
    ("/etc/crio/crio.conf", "[crio.runtime]\ndefault_env = ['A=§']\ncdi_spec_dirs = ['/a']\n", "/a"),
    ("/etc/nvidia-container-runtime/config.toml", "[nvidia-container-cli]\nenvironment = ['§']\nroot = '/r'", "/r"),
    ("/etc/nvidia-container-toolkit/nvidia-cdi-refresh.env", "A=§\nNVIDIA_CTK_DEBUG=1\n", "NVIDIA_CTK_DEBUG=1"),
    ("/etc/cdi/a.yaml", "kind: a.example/b\ncontainerEdits:\n  hooks:\n  - args: [§]\n", "a.example/b"),
    ("/run/cdi/n.yaml", "kind: nvidia.com/gpu\ncontainerEdits:\n  env: [A=§]\n", "A=REDACTED"),
    ("/etc/apt/sources.list", "deb [a=§] https://§:@a.example/§/x?§ stable main # §\n# §\n", "https://a.example/"),
    ("/etc/apt/sources.list.d/a.sources", "URIs: http://a/b\n s3://u:x/§@c/§\nX-Note: §\n §\n", "s3://c/"),
    ("/etc/yum.repos.d/bcd-site.repo", "[a]\nname=§\nbaseurl=https://b/§\n username=§\nmetalink=§\n", "[a]"),
    ("/etc/apt/sources.list", "#deb [a=§] https://b/c?§ / # §\n# §\n", "# deb https://"),
    ("/etc/zypp/repos.d/a.repo", "[a]\nbaseurl=https://b/c?§\nenabled=0\n", "enabled=0"),
    ("/etc/zypp/repos.d/a.repo", "[a]\nbaseurl=plugin:/susecloud?credentials=§\n", "[a]"),
    ("/etc/dnf/dnf.conf", "[main]\nproxy_username=§\nexclude=nvidia*\n", "[main]\nexclude=nvidia*"),
    ("/etc/fstab", "//a/§ /b cifs user=me%§ 0 0\n/s none swap sw 0 0 # §\n", "/s none swap sw 0 0"),
    ("/proc/mounts", "§@a:/ /b fuse ro,x=§ 0 0\n", "/b fuse ro"),
    ("/proc/self/mountinfo", "1 2 0:3 / /b rw shared:1 - fuse § x=§\n", "/b - fuse"),
    ("/etc/passwd", "me:§:1:2:§:/home/me:/bin/sh\n", "me:x:1:2:::/bin/sh"),
    ("/proc/cmdline", 'ds=nocloud;s=http://a/§/ § a="b §" iommu=pt\n', " iommu=pt"),
    ("/etc/default/grub", "# §\nA=§\nGRUB_CMDLINE_LINUX=a=§\n", "\nGRUB_CMDLINE_LINUX="),
    ("/boot/grub/grub.cfg", "cryptomount -p §\nblscfg\n", "\nblscfg"),
    ("/etc/modprobe.d/a.conf", "options a b=§ c=1\ninstall d curl §\n", "options a c=1\ninstall d"),
    ("/etc/sysctl.conf", "kernel.core_pattern = |send §\nvm.swappiness = 1\n", "vm/swappiness = 1"),
    ("/etc/default/kubelet", "A=§\nKUBELET_EXTRA_ARGS=--a=§ --node-ip=10.0.0.1\n", "--node-ip=10.0.0.1"),
    ("/var/lib/kubelet/config.yaml", "staticPodURLHeader:\n  a: [§]\nfailSwapOn: false\n", "failSwapOn: false"),
    ("/etc/rancher/k3s/config.yaml", "datastore-endpoint: §\ndata-dir: /d\n", "data-dir=/d"),
    ("/etc/systemd/system/k3s.service", "Environment=A=§\nExecStart=k3s -t § --data-dir /d\n", "data-dir=/d"),
    ("/etc/systemd/system/nvidia-persistenced.service", "Environment=A=§\nExecStart=/a\n", "ExecStart=/a"),
    ("/run/systemd/transient/a.scope", "Description=run §\nDevicePolicy=strict\n", "DevicePolicy=strict"),
    ("/opt/slurm.conf", "JobCompLoc=§\nNodeName=a Comment=§ \\\n Gres=gpu:8\n", "NodeName=a Gres=gpu:8"),
    ("/etc/default/slurmd", 'SLURM_JWT=§\nSLURMD_OPTIONS="--extra § -f /s"\n', "SLURMD_OPTIONS=-f /s"),
    ("/etc/libvirt/qemu/bcd-a.xml", f"<entry>§</entry>{HOSTDEV}/></source></hostdev>", HOSTDEV),
    ("/proc/7/cmdline", "mysql\0-p§\0", "mysql"),
    ("/proc/7/cmdline", "worker: §\0", "worker"),
    ("/proc/7/cmdline", "/bin/kubelet\0--a\0§\0--root_dir\0/d\0", "--root_dir\0/d"),
    ("/proc/7/cmdline", "slurmstepd: [12.batch] §\0", "slurmstepd: [12."),
    ("/proc/7/environ", "A=§\0SLURM_CONF=/s\0", "SLURM_CONF=/s"),
    ("/dev/kmsg", "6,4,9,-;Command line: §\n4,5,10,-;NVRM: Xid\n", "6,4,9,-;\n4,5,10,-;NVRM: Xid"),
    ("/etc/yum.repos.d/bcd-a.repo", "# Managed by bettercompute.bcd\ngpgcheck=1\npassword=§\n", "gpgcheck=1"),
    ("/etc/bcd/proxy.env", "https_proxy=http://§@proxy:1\n", "@proxy:1"),
    ("/run/bcd/allocations/a.env", "BCD_ALLOCATION_ID=a\nB=§\n", "BCD_ALLOCATION_ID=a\nB="),
    (f"{STATE}/holds/a.json", '{"env": ["A=§', "REDACTED"),
    (f"{STATE}/containerd-before.json", '{"files": {"/a.toml": {"text": "version = 2 # §"}}}', "version = 2"),
    (f"{STATE}/owed.json", '{"a": "apt-get exited with 100: https://b/§/InRelease"}', "https://b/.../InRelease"),
]
COMMANDS = [
    ("added-later --list", "§", "REDACTED"),
    ("docker inspect a", "§", "REDACTED"),
    ("containerd -c a config dump", "version = 3\n[a]\nb = '§'\n", "version = 3"),
    ("apt-cache madison a", "a | 1 | https://b/§ stable/main amd64 Packages\n", "a | 1 | https://b/"),
    ("apt-config dump", "Unattended-Upgrade::Mail=§\nAPT::Periodic::Enable=0\n", "Enable=0"),
    ("systemctl show --property=Environment a", 'Environment=A=§ SLURM_CONF=/s "B=c §"\n', "SLURM_CONF=/s"),
    ("systemctl show --property=ExecStart a", "ExecStart={ argv[]=/sbin/slurmd --extra § ; }\n", "/sbin/slurmd"),
    ("env A=b /opt/scontrol show config", "JobCompLoc = §\nHASH_VAL = Match\n", "HASH_VAL = Match"),
    ("scontrol --all show node a", "NodeName=a Extra=§\n   State=IDLE Comment=b §\n", "\n   State=IDLE"),
    ("journalctl --unit=kubelet", "I0101 FLAG: §\nE0101 container &Container{Env:§}\n", "E0101 container"),
    ("lsinitrd --kver 6", "Arguments: §\n-rw- lib/nouveau.ko.xz\n", "lib/nouveau.ko.xz"),
]


def reduced(query, answer, spec=None):
    key = json.dumps(query)
    tape = {key: json.loads(json.dumps(answer).replace("\\u00a7", SECRET)), '["names", "/lib/modules"]': ["6.8.0-1"]}
    result = redact(tape, spec, ())[0][key]
    assert SECRET not in json.dumps(result)
    return result


def encoded(text):
    return b64encode(text.replace("§", SECRET).encode()).decode()


@pytest.mark.parametrize(("path", "text", "kept"), FILES)
def test_a_file_keeps_only_what_is_parsed(path, text, kept):
    assert kept in reduced(["read", path], text)
    assert kept in reduced(["file", path], [text, 0o644, 0, True])[0]


@pytest.mark.parametrize(("line", "out", "kept"), COMMANDS)
def test_a_commands_output_keeps_only_what_is_parsed(line, out, kept):
    assert kept in reduced(["ask", line.split(), ""], [1, out, "Cannot fetch https://a/§/b"])[1]


def test_other_answers_are_dropped():
    assert reduced(["unary", "/a.sock", "/runtime.v1.RuntimeService/ContainerStatus", ""], "§") == ""
    assert reduced(["read_at", "/etc/a", 0, 1], [65]) == []
    assert reduced(["get", "https://a"], [200, "<p>§", "OK"]) == [200, "REDACTED", "OK"]
    assert "token" in reduced(["ask_privately", "aws"], [0, '{"status": {"token": "§"}}', ""])[1]


@pytest.mark.parametrize("url", ["nvidia.github.io/libnvidia-container/stable/deb/amd64", "mirror.example/cuda/12"])
def test_the_vendors_source_and_that_of_the_settings_are_still_found(url):
    path = "/etc/apt/sources.list"
    text = reduced(["read", path], f"deb https://§@{url} /\n", {"url": "https://mirror.example/cuda/12"})
    assert find_definition(path, text, Repository(url=f"https://{url}"))


def test_a_virtual_machine_stays_the_same():
    line = (
        "qemu-kvm -name guest=a,,b,debug-threads=on -m 8G -smbios type=11,value=§ -object secret,id=s,data=§,,id=§ "
        '-object {"qom-type":"secret","data":"§"} -device vfio-pci,host=17:00.0 -device a,serial=§'
    ).split()
    kept = reduced(["read", "/proc/7/cmdline"], "\0".join(line)).split("\0")
    assert parse_command_line(kept) == parse_command_line(line)


def test_grubs_default_entry_stays_the_same():
    menu = "set default=\"More>Old one\"\nsubmenu 'More' {\nmenuentry 'Old one' {\nlinux /vmlinuz-6.8.0-1 §\n}\n}\n"
    kept = reduced(["read", "/boot/grub/grub.cfg"], menu)
    assert parse_menu(kept).choose(chosen_entry(kept, {})).image == "/vmlinuz-6.8.0-1"


def test_pods_stay_the_same():
    container = {"env": [{"value": "§"}], "livenessProbe": {"a": "§"}, "resources": {"limits": {"a/gpu": "1"}}}
    annotations = {"kubernetes.io/config.mirror": "1", "a": "§"}
    pod = {
        "metadata": {"name": "web", "namespace": "a", "uid": "2", "annotations": annotations, "labels": {"a": "§"}},
        "spec": {"containers": [container], "volumes": [{"csi": "§"}]},
        "status": {"phase": "Running", "containerStatuses": [{"state": {"terminated": {"message": "§"}}}]},
    }
    body = reduced(["get", "https://api/pods"], [200, json.dumps({"items": [pod]}, ensure_ascii=False), "OK"])[1]
    assert parse_pods(json.loads(body)["items"]) == parse_pods([pod])


def test_a_kubeconfig_keeps_its_server_and_its_kind_of_login():
    text = (
        "current-context: a\ncontexts: [{name: a, context: {cluster: a, user: a}}]\n"
        "clusters: [{name: a, cluster: {server: 'https://api'}}]\nusers:\n- name: a\n  user:\n"
        f"    client-key-data: {encoded('§')}\n    exec: {{command: aws, apiVersion: v1, args: [§]}}\n"
    )
    config = kubeconfig.read(reduced(["read", "/srv/access"], text), "/srv/access")
    assert config.server == "https://api"
    assert config.plugin.argv == ("aws",)
    assert SECRET not in config.key


def test_the_memory_managers_pools_are_kept_without_its_pods():
    pools = {"policyName": "Static", "machineState": {"0": {"memoryMap": {"hugepages-2Mi": {"total": 1 << 30}}}}}
    text = json.dumps({**pools, "entries": {"uid": {"trainer": []}}})
    assert json.loads(reduced(["read", "/var/lib/kubelet/memory_manager_state"], text)) == pools


def test_encoded_variables_are_removed():
    entry = {"PodUID": "a", "DeviceIDs": ["0"], "AllocResp": encoded("/dev/nvidia0 §")}
    text = json.dumps({"Data": {"PodDeviceEntries": [entry]}})
    kept = reduced(["read", "/a/kubelet_internal_checkpoint"], text)
    assert parse_device_checkpoint(kept) == parse_device_checkpoint(text)
    assert f'"{encoded("/dev/nvidia0")}"' in kept
    signed = reduced(["read", f"{STATE}/helper-intent.json"], json.dumps({"body": encoded('{"env": ["A=§"]}')}))
    assert b64decode(json.loads(signed)["body"]) == b'{"env": ["A=REDACTED_0"]}'
