# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Valid inputs for the fuzz targets, from which the fuzzer and the property tests derive theirs."""

from __future__ import annotations

import json

from tests import captures
from tests.kubelet import pods

GPU = "GPU-0c1d2e3f-0000-4000-8000-000000000001"

TOML = [
    'version = 2\nimports = [\'/etc/a/*.toml\', "b"]\n[plugins."io.cri".containerd] # note\n  on = true\n  n = -1.5\n',
    "a.b = 0x1f\ns = \"\"\"\nx\\\n  y\\u00e9\"\"\"\nl = '''z'''\n[[t]]\nv = [1_000, [2e3], {k=inf},\n]\n[[t]]\n[t.u]\n",
]
YAML = [
    '---\ncdiVersion: 0.5.0\ndevices:\n- name: "0"\n  containerEdits:\n    env:\n      - A=b # note\n    major: 195\n',
    "users:\n- {name: 'it''s', user: {token: \"a\\n\"}}\nlist: [a, -1, true, ~]\nserver: https://10.0.0.1:6443\nnone:\n",
]
JSON = ['{"a":[1,-20,true,null,{"b":"é\\n"}],"c":{}}', '{"host": {"sysctl": {"vm.swappiness": 1.5e1}}, "x": "\\u00e9"}']
SETTINGS = [
    json.dumps(units)
    for units in (
        {"kernel-modules": {"load": ["tun"], "options": {"kvm": 'nested=1 a="b c"'}, "blacklist": ["nouveau"]}},
        {"sysctl": {"vm.swappiness": 10, "kernel.kptr_restrict": "2", "net.ipv4.ip_local_port_range": "1024 65535"}},
        {"hugepages": {"pages2m": [512, 0], "pages1g": "4", "transparent": "never"}},
        {"cpu": {"governor": "performance", "isolate": "4-63:2/4,68-N,1"}},
        {"nvidia-driver": {"branch": "580", "open": True, "version": "580.95.05"}},
        {"gpu-settings": {"powerLimitWatts": 500, "gpus": [{"select": {"pci": "0000:17:00.0"}, "ecc": True}]}},
        {"mig-layout": {"layout": {"1g.10gb": 7}, "gpus": [{"select": {"index": 0}, "layout": "1c.3g.40gb:2"}]}},
        {"gpu-sharing": {"mode": "mps", "replicas": 4}, "container-toolkit": {"runtimes": ["containerd"]}},
        {
            "k8s-join": {
                "apiServer": "https://10.0.0.1:6443",
                "caCertSha256": "sha256:" + "ab" * 32,
                "joinTokenRef": "cluster",
                "labels": {"example.com/tier": "gpu"},
                "taints": ["gpu=1:NoSchedule"],
                "kubernetesVersion": "1.34",
            }
        },
    )
]
ASSIGNMENTS = [
    json.dumps(
        {
            "generation": 1,
            "assignments": [
                {
                    "allocation_id": "job_1",
                    "binding": "BINDING_HOLD",
                    "devices": [{"id": f"{GPU}/s3", "device_class": "gpu.slot"}],
                    "limits": {"cpus": "0-3"},
                    "env": ["A=b"],
                }
            ],
        }
    )
]
POD = pods.Pod(
    "uid-1", "train-0", (pods.Container(devices=(GPU,), claims=(pods.Claim("gpu.nvidia.com", "n", "gpu-0"),)),)
)


def smi_output(*argv):
    """Return what nvidia-smi printed for the first successful recorded command that ends with these words."""
    commands = captures.session("smi535_a100_session")
    outputs = [command.text for command in commands if command.argv[-len(argv) :] == argv and not command.rc]
    return [max(outputs, key=len)]


def der(tag, *parts):
    body = b"".join(parts)
    return bytes([tag, *([len(body)] if len(body) < 128 else [0x82, *len(body).to_bytes(2, "big")])]) + body


def certificate():
    """Return an X.509 certificate with an RSA-PSS key and name constraints. Its signature is not valid."""

    def oid(digits):
        return der(6, bytes.fromhex(digits))

    sha256 = der(0x30, oid("608648016503040201"))
    mask = der(0xA1, der(0x30, oid("2a864886f70d010108"), sha256))
    pss = der(0x30, oid("2a864886f70d01010a"), der(0x30, der(0xA0, sha256), mask, der(0xA2, der(2, b"\x20"))))
    name = der(0x30, der(0x31, der(0x30, oid("550403"), der(0x0C, b"node"))))
    validity = der(0x30, der(0x17, b"260101000000Z"), der(0x18, b"20500101000000Z"))
    key = der(0x30, pss, der(3, b"\0", der(0x30, der(2, b"\x7f"), der(2, b"\x03"))))
    constraints = der(0x30, oid("551d1e"), der(4, der(0x30, der(0xA0, der(0x30, der(0x82, b"example.com"))))))
    fields = (
        der(0xA0, der(2, b"\2")),
        der(2, b"\1"),
        pss,
        name,
        validity,
        name,
        key,
        der(0xA3, der(0x30, constraints)),
    )
    return der(0x30, der(0x30, *fields), pss, der(3, b"\0signature"))


def grpc_response():
    """Return the HTTP/2 frames of a successful gRPC call: settings, headers, one message and trailers."""

    def frame(kind, flags, stream, payload):
        return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload

    headers = b"\x88\x00\x0ccontent-type\x10application/grpc"
    trailers = b"\x00\x0bgrpc-status\x010"
    return frame(4, 0, 0, b"") + frame(1, 4, 1, headers) + frame(0, 0, 1, b"\0\0\0\0\2ok") + frame(1, 5, 1, trailers)


PACKAGE_SOURCES = [
    "deb [trusted=yes] http://a/$(ARCH) /\nE: Failed to fetch http://a/amd64/Packages  404\n",
    "Types: deb\nURIs: http://a/b\nSuites: noble\n\nE: The repository 'http://a/b noble Release' is not signed.\n",
    "[a]\nbaseurl=http://a/b\nError: Failed to download metadata for repo 'a'\n",
]
