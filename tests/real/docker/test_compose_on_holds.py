# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The manual's Compose file, on a host with Docker and on one with rootless Podman, whose GPUs have other UUIDs."""

from __future__ import annotations

import json

import pytest
import yaml

from tests.gpu.model import Machine
from tests.manual import FILES
from tests.real.busybox import busybox_image
from tests.real.container import Container, root_with, wait_until
from tests.real.docker.host import SERVICE_DEFAULTS
from tests.real.nvidia import container_gpus
from tests.real.patching import CODE, is_patched, patch, publish_update
from tests.real.systemd.playbooks import Login

pytestmark = pytest.mark.matrix

PACKAGES = ("docker.io", "docker-cli", "docker-compose", "uidmap", "libpam-systemd", "dbus-user-session")
TOOLKIT = {"container-toolkit": {}}
[HOLD] = yaml.safe_load(FILES["holds.yml"])["all"]["hosts"]["gpu-01"]["bcd_devices_assignments"]
DOCKER = "groupadd -f docker; systemctl enable --now docker"
# The packages are only unpacked, so this also does what their scripts would.
ROOTLESS = """
rm /usr/sbin/dockerd /usr/lib/systemd/system/docker.*
useradd --create-home --uid 1000 ana
install -d -o ana /home/ana/.config /home/ana/.config/containers
printf '[storage]\\ndriver = "vfs"\\n' >/home/ana/.config/containers/storage.conf  # the root is an overlay
# A user may mount /proc and /sys only if the container has them once without its covers.
mkdir -m 700 /opt/plain; mkdir /opt/plain/proc /opt/plain/sys
printf '\\nmount -t proc proc /opt/plain/proc; mount -t sysfs -o ro sysfs /opt/plain/sys' | tee -a /opt/gpus.sh | sh -e
echo 'session optional pam_systemd.so' >>/etc/pam.d/common-session
systemctl unmask systemd-logind; systemctl daemon-reload; systemctl start systemd-logind
loginctl enable-linger ana; systemctl start user@1000
"""
SESSION = (
    "export XDG_RUNTIME_DIR=/run/user/1000 DOCKER_HOST=unix:///run/user/1000/podman/podman.sock HOME=/home/ana; cd"
)


def compose_file():
    """Only the image and the network differ from the manual."""
    content = yaml.safe_load(FILES["compose.yml"])
    content["services"]["llm"].update(SERVICE_DEFAULTS, container_name="llm", stop_grace_period="0s")
    return json.dumps(content)


@pytest.mark.parametrize("runtime", ["docker", "podman"])
def test_it_runs_through_a_patch_and_gets_a_mig_device_after_one_edit(runtime):
    machine = Machine.from_products(["H100-80GB"] * 2, uvm=True)
    if runtime == "podman":
        for card in machine.cards:
            card.uuid = card.uuid.replace("-4000-", "-4abc-")
    options = container_gpus.options()
    options["binds"].update(CODE)
    with Container(root=root_with("compose", *PACKAGES), cgroup_v2=True, **options) as host:

        def as_owner(command, **more):
            if runtime == "docker":
                return host.run(command, **more).stdout
            return host.run(f"{SESSION}; {command}", user="ana", **more).stdout

        def devices():
            variables = as_owner("docker exec llm /bin/sh -c 'cat /proc/1/environ'", check=False)
            return variables.partition("NVIDIA_VISIBLE_DEVICES=")[2].partition("\0")[0]

        def converge(units, hold):
            return Login(host).play("converge", bcd_converge_units=units, bcd_devices_assignments=[hold])

        container_gpus.plug_in(host, machine)
        host.write("/opt/busybox.tar", busybox_image())
        host.write("/opt/compose.yml", compose_file())
        host.run(DOCKER if runtime == "docker" else ROOTLESS)
        if runtime == "podman":
            as_owner("systemctl --user enable --now podman.socket podman-restart")
        run = converge(TOOLKIT, HOLD)
        assert run.rc == 0, run.messages
        as_owner("docker load --input=/opt/busybox.tar; docker compose -f /opt/compose.yml up --detach")
        assert devices() == machine.cards[0].uuid

        publish_update(host)
        assert patch(host, bcd_patch_verify_gpus=False).rc == 0  # there is no libcuda
        assert is_patched(host)
        wait_until(lambda: devices() == machine.cards[0].uuid, "the server")

        container_gpus.allow_mig(host)
        halves = {**TOOLKIT, "mig-layout": {"layout": "all-3g.40gb"}}
        half = {**HOLD, "devices": [{"count": 1, "profile": "3g.40gb"}]}
        assert "cannot be edited while container llm" in converge(halves, half).messages
        as_owner("docker compose -f /opt/compose.yml stop")
        run = converge(halves, half)
        assert run.rc == 0, run.messages
        as_owner("docker compose -f /opt/compose.yml up --detach")
        assert devices().startswith("MIG-")
        assert as_owner("docker exec llm /bin/sh -c 'ls /dev/nvidia-caps'").split()
