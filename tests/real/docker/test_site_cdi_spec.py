# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Docker and Podman find their devices, whoever else writes a CDI spec. The tests run in their order."""

from __future__ import annotations

import pytest

from tests.real.nvidia.container_gpus import MACHINE
from tests.real.systemd import podman
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix
UNITS = {"container-toolkit": {"cdiOnly": False}}
GPU = MACHINE.cards[1].uuid
HOLD = {"allocation_id": "serve", "binding": "BINDING_HOLD", "devices": [GPU]}
GENERATE = "nvidia-ctk cdi generate --format=json"
SITE_SERVICE = f"""\
[Unit]
{{order}}
[Service]
Type=oneshot
ExecStart={GENERATE} --output=/etc/cdi/nvidia.yaml
ExecStart=chmod 644 /etc/cdi/nvidia.yaml
[Install]
WantedBy=multi-user.target
"""


@pytest.fixture(scope="module", autouse=True)
def _containers(host):
    host.run("sed -i '1i mknod /dev/nvidia-modeset c 195 254' /opt/gpus.sh")  # as nvidia-cdi-refresh does at boot
    assert Login(host).converge(UNITS).state == "CONVERGED"
    assert Login(host).hold([HOLD], 1)["bound"] == ["serve"]
    host.docker_run("index", "--restart=always", "--stop-timeout=0", "--device=nvidia.com/gpu=0")
    host.docker_run("held", "--restart=always", "--stop-timeout=0", f"--device=bcd.dev/gpu={GPU}")


def use_default_spec(host):
    """Leave no trace of the site's writer in /etc/cdi, as release 1.2.0 did."""
    host.run("rm -f /etc/cdi/*.yaml")
    assert Login(host).converge(UNITS).state == "CONVERGED"
    assert host.exists("/etc/cdi/nvidia.json")


def assert_works(host, name):
    host.run("sleep 2; while systemctl list-jobs | grep -q cdi; do sleep 0.2; done", timeout=120)
    assert host.run("ls /etc/cdi | grep -v '^bcd[-.]'").stdout.split() == [name]
    assert sorted(host.run("docker ps --format={{.Names}}").stdout.split()) == ["held", "index"]
    host.run("docker restart index held")
    assert "/dev/nvidia1" in podman.inspect(host, f"nvidia.com/gpu={GPU}").nodes
    assert "cdi" not in host.run("systemctl --failed").stdout
    assert "ordering cycle" not in host.run("journalctl -b").stdout


def assert_no_drift(host):
    run = Login(host).converge(UNITS)
    assert run.steps == {}
    assert run.state == "CONVERGED"


def test_a_boot_that_creates_another_device_node_is_no_drift(host):
    host.reboot()
    assert_works(host, "nvidia.json")
    assert_no_drift(host)


@pytest.mark.parametrize("order", ["", "After=bcd-cdi.service bcd-holds.service\nBefore=docker.service"])
def test_a_service_that_no_pass_has_seen_writes_its_spec_at_boot(host, order):
    use_default_spec(host)
    host.write("/etc/systemd/system/site-cdi.service", SITE_SERVICE.format(order=order))
    host.run("systemctl --root=/ enable site-cdi")
    for _boot in range(2):
        host.reboot()
        assert_works(host, "nvidia.yaml")
    assert_no_drift(host)


def test_an_administrator_writes_a_spec_with_fewer_names_to_another_file(host):
    use_default_spec(host)
    host.run(f"{GENERATE} --device-name-strategy=uuid >/etc/cdi/gpus.yaml")
    assert_works(host, "gpus.yaml")
    assert_no_drift(host)


def test_a_pass_repairs_a_host_that_has_both_specs(host):
    use_default_spec(host)
    host.run("systemctl disable --now bcd-cdi-watch.path; rm /etc/systemd/system/bcd-cdi-watch.*")
    host.reboot()
    with pytest.raises(RuntimeError, match="unresolvable CDI devices"):
        podman.inspect(host, "nvidia.com/gpu=0")
    assert "/etc/cdi/nvidia.json, /etc/cdi/nvidia.yaml" in str(Login(host).play("doctor").tasks)
    assert Login(host).converge(UNITS).state == "CONVERGED"
    host.run("docker start index")
    assert_works(host, "nvidia.yaml")


def test_the_spec_that_a_removed_unit_leaves_gives_way_too(host):
    use_default_spec(host)
    assert Login(host).converge({"container-toolkit": "unmanaged"}).state == "CONVERGED"
    host.reboot()
    assert_works(host, "nvidia.yaml")
