# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""When the plugin registers with the kubelet, and what it lists. The real test has the kubelet's side."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin import registration
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.offer import Offer
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.device_plugin.resources import Resources
from tests.unit.fakes.fake_host import FakeHost

GPU = "GPU-00000000-0000-4000-8000-000000000000"
KEPT = (Offer(GPU, problem="Released.", is_kept=True),)


class Server:
    def __init__(self, host, path):
        self.host, self.path = host, path
        self.offers, self.is_watched, self.was_watched = (), False, False

    def publish(self, offers):
        self.offers = offers

    def start(self):
        self.host.put(self.path, "")
        self.is_watched = self.was_watched = True

    def stop(self):
        self.is_watched = False


class Node:
    def __init__(self, monkeypatch):
        self.host, self.kubelet, self.servers, self.registered = FakeHost(), 1, {}, []
        monkeypatch.setattr(registration, "_socket_identity", lambda _path: self.kubelet)
        monkeypatch.setattr(registration.grpc_client, "unary", self._register)
        self.registrar = registration.Registrar(self.host, Resources(gpu="nvidia.com/gpu"), self._new_server)
        self.registrar.listing = registration.Listing((), KEPT)

    def _new_server(self, path):
        return self.servers.setdefault(path.rpartition("/")[2], Server(self.host, path))

    def _register(self, _socket, _method, request, _timeout):
        self.registered.append(next(name for name in self.servers if name.encode() in request))

    def update(self, after=0.0):
        """Return the sockets that one round registers."""
        self.host.now += after
        self.registered = []
        self.registrar.update()
        return self.registered


@pytest.fixture
def node(monkeypatch):
    return Node(monkeypatch)


def test_a_new_kubelet_gets_the_devices_of_its_pods_at_once_and_first(node):
    gpu = node.servers["bcd-gpu.sock"]
    assert len(node.update()) == 3
    assert gpu.offers == ()
    assert node.update() == []
    node.kubelet = None
    assert node.update() == []
    assert node.registrar.interval == registration.FAST_POLL
    node.kubelet = 2
    assert node.update() == ["bcd-gpu.sock"]
    assert gpu.offers == KEPT
    assert node.registrar.interval == registration.POLL
    assert sorted(node.update()) == ["bcd-mig.sock", "bcd-slot.sock"]
    assert node.update(registration.READMISSION) == []
    assert gpu.offers == ()


def test_an_old_name_is_served_only_while_it_is_listed(node):
    node.update()
    old = (Offer(GPU, problem="Renamed.", resource="old.io/gpu"),)
    node.registrar.listing = registration.Listing(old, old)
    (socket,) = node.update()
    assert node.servers[socket].offers == old
    assert node.servers["bcd-gpu.sock"].offers == ()
    node.registrar.listing = registration.Listing()
    assert node.update(1.0) == []
    assert node.servers[socket].is_watched is False


def test_a_retry_that_reaches_a_new_kubelet_is_not_repeated(node, monkeypatch):
    def answer_as_a_new_kubelet(*_):
        node.kubelet = 2

    node.registrar.listing = registration.Listing(has_foreign_plugin=True)
    node.update()
    node.registrar.listing = registration.Listing((), KEPT)
    with monkeypatch.context() as patch:
        patch.setattr(registration.grpc_client, "unary", answer_as_a_new_kubelet)
        node.update(registration.RETRY)
    assert "bcd-gpu.sock" not in node.update()


def test_a_dropped_resource_is_registered_again_after_a_pause(node):
    node.update()
    node.servers["bcd-mig.sock"].is_watched = False
    assert [node.update(), node.update(), node.update(registration.SETTLE)] == [[], [], ["bcd-mig.sock"]]


def test_a_name_that_another_plugin_may_have_is_not_registered(node):
    node.registrar.listing = registration.Listing(has_foreign_plugin=True)
    assert sorted(node.update()) == ["bcd-mig.sock", "bcd-slot.sock"]
