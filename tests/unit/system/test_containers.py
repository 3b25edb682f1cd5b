# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The configuration files and CDI specifications that container runtimes read."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.cdi.probe import (
    broken_spec_files,
    device_nodes,
    majors,
    missing_paths,
    runtime_folder,
    vendor_specs,
    vendor_texts,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.container_runtime import installed, versions
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.containerd.probe import probe_containerd
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.probe import (
    crio_files,
    docker_files,
)
from tests import captures
from tests.unit.fakes.fake_host import FakeHost

CONFIG = "/etc/containerd/config.toml"
OURS = "/etc/containerd/conf.d/99-zz-bcd.toml"


def containerd(config: str, *drop_ins: str) -> FakeHost:
    return FakeHost({CONFIG: config, **dict.fromkeys(drop_ins, "version = 2\n")})


def test_drop_ins_are_read_in_name_order_including_the_managed_one() -> None:
    folder = "/etc/containerd/conf.d"
    host = containerd(
        f'imports = ["{folder}/*.toml", "/etc/containerd/last.toml"]',
        f"{folder}/zz.toml",
        f"{folder}/10-a.toml",
        f"{folder}/99-nvidia.toml",
        f"{folder}/notes.txt",
        "/etc/containerd/last.toml",
    )
    seen = probe_containerd(host)
    assert seen.imports == (
        f"{folder}/10-a.toml",
        f"{folder}/99-nvidia.toml",
        OURS,
        f"{folder}/zz.toml",
        "/etc/containerd/last.toml",
    )
    assert [one.path for one in seen.read] == [path for path in seen.imports if path != OURS]
    assert seen.path == OURS
    assert seen.imported is True
    assert seen.newly == ()
    assert seen.ours is None
    assert seen.stale == {}


@pytest.mark.parametrize(
    ("imports", "path", "imported"),
    [
        ("", OURS, False),
        ('imports = ["/etc/containerd/config.d/*.toml"]', "/etc/containerd/config.d/99-zz-bcd.toml", True),
        ('imports = ["/a/*.toml", "/etc/containerd/conf.d/*.toml"]', OURS, True),
        ('imports = ["/a/*.conf"]', OURS, False),
        ('imports = ["/a/*/b.toml"]', OURS, False),
        ('imports = ["/a/nvidia*.toml"]', OURS, False),
        ('imports = ["/etc/containerd/conf.d/90-bcd-k8s.toml"]', OURS, False),
    ],
)
def test_the_drop_in_path_follows_the_imports(imports: str, path: str, imported: bool) -> None:
    seen = probe_containerd(containerd(imports))
    assert seen.path == path
    assert seen.imported == imported
    assert path in seen.imports


def test_newly_imported_files_are_listed() -> None:
    seen = probe_containerd(containerd("version = 2", "/etc/containerd/conf.d/old.toml"))
    assert seen.newly == ("/etc/containerd/conf.d/old.toml",)
    listed = containerd('imports = ["/etc/containerd/conf.d/old.toml"]', "/etc/containerd/conf.d/old.toml")
    assert probe_containerd(listed).newly == ()


def test_nested_and_glob_imports_are_resolved() -> None:
    host = FakeHost(
        {
            CONFIG: 'imports = ["/etc/containerd/*/*.toml", "b.toml"]',
            "/etc/containerd/one/a.toml": 'imports = ["/srv/deep.toml"]',
            "/etc/containerd/two/a.toml": "",
            "/etc/containerd/b.toml": "",
            "/srv/deep.toml": 'imports = ["/etc/containerd/config.toml"]',
        }
    )
    assert [one.path for one in probe_containerd(host).read] == [
        "/etc/containerd/one/a.toml",
        "/etc/containerd/two/a.toml",
        "/etc/containerd/b.toml",
        "/srv/deep.toml",
    ]


def test_invalid_toml_names_its_file() -> None:
    with pytest.raises(Refused, match=r"^/etc/containerd/config.toml line 1: "):
        probe_containerd(containerd("imports"))


def test_crio_and_docker_files_are_read() -> None:
    host = FakeHost({"/etc/crio/crio.conf": "a", "/etc/crio/crio.conf.d/10": "b", "/etc/crio/crio.conf.d/05": "c"})
    assert [text for _path, text in crio_files(host).files] == ["a", "c", "b"]
    assert docker_files(host).file is None
    assert docker_files(host).text == ""


def test_installed_runtime_versions_are_read() -> None:
    result = {
        "containerd": "containerd containerd.io 1.7.27 05044ec0a9a75232cad458027ca83437aae3f4da\n",
        "dockerd": "Docker version 28.5.2+dfsg4, build 3ef3c07c883be49a2e8097bcf6d2952fce1d70eb\n",
        "podman": "podman version 5.4.2\n",
    }
    host = FakeHost(programs={name: lambda _host, argv: Answer(0, result[argv[0]]) for name in result})
    assert installed(host) == ("containerd", "docker", "podman")
    assert versions(host) == {"containerd": "1.7.27", "docker": "28.5.2+dfsg4", "podman": "5.4.2"}


# -- specifications


def test_specifications_are_read_from_both_directories_and_formats() -> None:
    spec = json.loads(captures.session("ctk_cdi_full_gpu_json_uuid")[0].text)
    host = FakeHost(
        {
            "/etc/cdi/nvidia.json": json.dumps(spec),
            "/etc/cdi/bcd-a1.json": json.dumps(spec),
            "/etc/cdi/other.json": json.dumps({**spec, "kind": "nvidia.com/mofed"}),
            "/etc/cdi/half.json": json.dumps(spec)[:-9],
            "/etc/cdi/note.txt": "nvidia.com/gpu",
            "/run/cdi/nvidia.yaml": captures.session("ctk_cdi_full_gpu_yaml_default")[0].text,
            "/run/cdi/unsound.yaml": "kind: nvidia.com/gpu\n",
        },
        links={"/var/run": "/run"},
    )
    found = {path: (spec and len(spec["devices"]), bool(error)) for path, spec, error in vendor_specs(host)}
    assert found == {
        "/etc/cdi/half.json": (None, True),
        "/etc/cdi/nvidia.json": (9, False),
        "/run/cdi/nvidia.yaml": (17, False),
        "/run/cdi/unsound.yaml": (None, True),
    }
    assert "/usr/bin/nvidia-smi" in missing_paths(host, spec)


def test_the_runtime_directory_is_named_without_links() -> None:
    assert runtime_folder(FakeHost(links={"/var/run": "/run"})) == "/run/cdi"
    assert runtime_folder(FakeHost(links={"/var/run": "../run"})) == "/run/cdi"
    assert runtime_folder(FakeHost()) == "/var/run/cdi"


def test_device_nodes_include_mig() -> None:
    paths = ("/dev/nvidia0", "/dev/nvidiactl", "/dev/nvidia-caps/nvidia-cap1", "/dev/null", "/dev/dri/card0")
    assert device_nodes(FakeHost(dict.fromkeys(paths, ""))) == [
        "/dev/nvidia-caps",
        "/dev/nvidia-caps/nvidia-cap1",
        "/dev/nvidia0",
        "/dev/nvidiactl",
    ]


def test_specifications_of_holds_pods_and_other_devices_are_ignored() -> None:
    spec = captures.session("ctk_cdi_full_gpu_json_uuid")[0].text
    claim = '{"cdiVersion": "0.5.0", "kind": "k8s.gpu.nvidia.com/claim", "devices": []}'
    majors_then = "Character devices:\n  1 mem\n195 nvidia\n235 nvidia-caps\n\nBlock devices:\n  8 sd\n"
    host = FakeHost(
        {"/etc/cdi/nvidia.json": spec, "/dev/nvidia0": "", "/proc/devices": majors_then}, links={"/var/run": "/run"}
    )

    def assert_reads_only_nvidia() -> None:
        assert vendor_texts(host) == [("/etc/cdi/nvidia.json", spec)]
        assert broken_spec_files(host, ()) == ()
        assert device_nodes(host) == ["/dev/nvidia0"]
        assert majors(host) == "195 nvidia\n235 nvidia-caps\n"

    assert_reads_only_nvidia()
    host.put("/etc/cdi/bcd-alloc_1.json", spec)
    host.put("/run/cdi/k8s.gpu.nvidia.com-claim_7.json", claim)
    host.put("/dev/loop0", "")
    host.put("/proc/devices", majors_then.replace("  8 sd", "  7 loop\n  8 sd").replace("195", " 10 misc\n195"))
    assert_reads_only_nvidia()
