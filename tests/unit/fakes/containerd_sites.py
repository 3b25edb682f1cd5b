# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""containerd's files as other tools set them up. Each site maps paths to texts.

The keys are from amazon-eks-ami (nodeadm/internal/containerd/config.template.toml and config2.template.toml), from
kubespray (roles/container-engine/containerd/templates/config.toml.j2, with the option names of its releases for
containerd 1.x), and from tests/captures/ctk_runtime_configure.txt.
"""

from __future__ import annotations

from tests.unit.fakes.container_host import CONFIG, IMAGES, NEW, OLD

CTK_DROP_IN = "/etc/containerd/conf.d/99-nvidia.toml"
BINARY = "/usr/bin/nvidia-container-runtime"
WRAPPER = "/opt/site/gpu-runtime"
OPERATOR_BINARY = "/usr/local/nvidia/toolkit/nvidia-container-runtime"
PASSWORD = "dummy-registry-password"
VERSION = "version = 2\n"
IMPORTS = 'imports = ["/etc/containerd/conf.d/*.toml"]\n'


def runtime(name, options, keys="", plugin=OLD):
    return f"""\
[plugins."{plugin}".containerd.runtimes.{name}]
runtime_type = "io.containerd.runc.v2"
{keys}
options = {{ {options} }}
"""


def nvidia(binary=BINARY, keys="", plugin=OLD):
    return runtime("nvidia", f'BinaryName = "{binary}", SystemdCgroup = true', keys, plugin)


BASE_SPEC = 'base_runtime_spec = "/etc/containerd/base-runtime-spec.json"'
RUNC = runtime("runc", "SystemdCgroup = true")
NVIDIA_IS_DEFAULT = f'[plugins."{OLD}".containerd]\ndefault_runtime_name = "nvidia"\n'
EKS = f"""{VERSION}
[plugins."{OLD}"]
enable_cdi = true
sandbox_image = "localhost/kubernetes/pause"
registry.config_path = "/etc/containerd/certs.d:/etc/docker/certs.d"
cni.bin_dir = "/opt/cni/bin"
{NVIDIA_IS_DEFAULT}discard_unpacked_layers = true
{nvidia(keys=BASE_SPEC)}"""
EKS_VERSION_3 = f"""version = 3
[plugins."{IMAGES}"]
pinned_images.sandbox = "localhost/kubernetes/pause"
[plugins."{NEW}".containerd]
default_runtime_name = "nvidia"
{nvidia(keys=BASE_SPEC, plugin=NEW)}"""
KUBESPRAY = f"""{VERSION}
[plugins."{OLD}"]
max_container_log_line_size = -1
{runtime("runc", 'systemdCgroup = true, binaryName = "/usr/local/bin/runc"', BASE_SPEC)}
[plugins."{OLD}".registry.configs."registry.example".auth]
username = "puller"
password = "{PASSWORD}"
"""
SITES = {
    "eks": {CONFIG: EKS},
    "eks before 1.32": {CONFIG: EKS.replace("enable_cdi = true", "enable_cdi = false")},
    "kubespray": {CONFIG: KUBESPRAY},
    "kubespray with nvidia": {CONFIG: KUBESPRAY + runtime("nvidia", f'systemdCgroup = true, binaryName = "{BINARY}"')},
    "nvidia-ctk": {CONFIG: VERSION + RUNC + nvidia()},
    "nvidia-ctk drop-in": {CONFIG: VERSION + IMPORTS + RUNC, CTK_DROP_IN: VERSION + RUNC + nvidia()},
    "lost import": {CONFIG: VERSION + RUNC, CTK_DROP_IN: VERSION + RUNC + nvidia()},
    "operator": {
        CONFIG: VERSION + IMPORTS + RUNC,
        CTK_DROP_IN: VERSION + NVIDIA_IS_DEFAULT + RUNC + nvidia(OPERATOR_BINARY),
        OPERATOR_BINARY: "",
    },
    "wrapper": {CONFIG: VERSION + RUNC + nvidia(WRAPPER, "privileged_without_host_devices = true"), WRAPPER: ""},
}
