# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Which mounts and RDMA ports count as lost, on a host without a GPU."""

from __future__ import annotations

import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.abilities import read_abilities
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients.storage import (
    find_manual_mounts,
)
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.maintenance.abilities import find_losses
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.mounts import read_boot_mounts
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.rdma_host import add_port

MOUNTED = "files:/a /srv/a-b\\040c nfs4 rw 0 0\n"
LINE = "files:/a /srv/a-b\\040c/ nfs4"
UNIT = "/etc/systemd/system/remote-fs.target.wants/srv-a\\x2db\\x20c"
FIRST, SECOND, THIRD = "0000:18:00.0", "0000:18:00.1", "0000:19:00.0"


def lost_kinds(before, after):
    return [loss.kind for loss in find_losses(read_abilities(before), read_abilities(after))]


@pytest.mark.parametrize(
    ("files", "kinds"),
    [
        ({"/etc/fstab": f"{LINE} nofail,_netdev 0 0"}, ["mounts"]),
        ({"/etc/fstab": LINE}, ["mounts"]),
        ({f"{UNIT}.mount": ""}, ["mounts"]),
        ({f"{UNIT}.automount": ""}, []),
        ({"/etc/fstab": f"{LINE} rw,noauto"}, []),
        ({"/etc/fstab": f"{LINE} x-systemd.automount"}, []),
        ({"/etc/fstab": f" #{LINE}"}, []),
        ({"/etc/fstab": "files:/b /never-mounted nfs4\n/swap none swap sw"}, []),
    ],
)
def test_only_a_mount_of_the_boot_is_missed(files, kinds):
    assert lost_kinds(FakeHost({**files, "/proc/mounts": MOUNTED}), FakeHost(files)) == kinds


def test_no_mount_point_is_touched():
    real = FakeHost({"/etc/fstab": LINE, f"{UNIT}.mount": "", "/proc/mounts": MOUNTED})

    class HungMounts:
        def __getattr__(self, query):
            def answer(path):
                assert path.startswith(("/etc/", "/proc/"))
                return getattr(real, query)(path)

            return answer

    assert read_boot_mounts(HungMounts()) == {"/srv/a-b c": True}


@pytest.mark.parametrize(
    ("ports", "kinds"),
    [
        pytest.param([], ["rdma"], id="no driver"),
        pytest.param([("mlx5_0", FIRST, "DOWN"), ("mlx5_1", SECOND)], ["rdma"], id="another port is up"),
        pytest.param([("mlx5_0", SECOND)], ["rdma"], id="another port has its name"),
        pytest.param([("ibp24s0f0", FIRST)], [], id="renamed"),
        pytest.param([("mlx5_0", THIRD)], [], id="renumbered"),
    ],
)
def test_an_active_port_must_return_under_any_name(ports, kinds):
    before = FakeHost({})
    add_port(before, "mlx5_0", FIRST)
    add_port(before, "mlx5_1", SECOND, "DOWN")
    after = FakeHost({})
    for port in ports:
        add_port(after, *port)
    assert lost_kinds(before, after) == kinds


def test_a_mount_point_may_lie_behind_a_link():
    host = FakeHost({"/etc/fstab": "nas:/x /scratch/x nfs", "/proc/mounts": "nas:/x /data/x nfs rw 0 0\n"})
    host.links["/scratch"] = "data"
    assert read_boot_mounts(host) == {"/scratch/x": True}


@pytest.mark.parametrize(
    ("bound", "mounts", "fstab", "points"),
    [
        ("/srv/a/llm", "/dev/sdb /srv/a xfs", "", ["/srv/a"]),
        ("/srv", "nas:/a /srv/a nfs4", "nas:/a /srv/a nfs4 noauto", ["/srv/a"]),
        ("/srv/a", "/dev/sdb /srv/a xfs", "LABEL=a /srv/a xfs nofail", []),
        ("/srv/ab", "/dev/sdb /srv/a xfs", "", []),
        ("/", "/dev/sdb /srv/a xfs", "", []),
        ("/tank/a", "tank/a /tank/a zfs", "", []),
        ("/tmp/a", "tmpfs /tmp tmpfs", "", []),
        ("/home/a", "auto.home /home autofs\nnas:/a /home/a nfs4", "", []),
        ("/srv", "nas:/ /srv nfs4\nnas:/a /srv/a nfs4", "nas:/ /srv nfs4", []),
        ("/var/lib", ":/a /var/lib/docker/volumes/a/_data nfs", "", []),
        ("/data", "nas:/a /data/kubelet/pods/1f/volumes/kubernetes.io~nfs/a nfs4", "", []),
        ("/data", "/dev/sda /data/kubelet/pods/1f/volume-subpaths/a/main/0 ext4", "", []),
        ("/data", "/dev/rbd0 /data/kubelet/plugins/kubernetes.io/csi/rbd/2e/globalmount ext4", "", []),
        ("/srv", "/dev/sdb /var/lib/docker ext4", "", ["/var/lib/docker"]),
    ],
)
def test_which_mounts_of_a_container_will_not_return(bound, mounts, fstab, points):
    config = {"Name": "/llm", "State": {"Running": True}, "MountPoints": {"/a": {"Source": bound}}}
    files = {"/etc/fstab": fstab, "/proc/mounts": f"/dev/sda / ext4\n{mounts}"}
    host = FakeHost({**files, "/var/lib/docker/containers/1/config.v2.json": json.dumps(config)})
    assert find_manual_mounts(host) == {point: ["llm"] for point in points}
