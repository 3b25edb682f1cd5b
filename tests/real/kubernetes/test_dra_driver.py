# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The DRA driver with the real kubelet and scheduler. Each test continues from the one before it."""

from __future__ import annotations

import json

import pytest

from tests.gpu.model import Machine
from tests.real.container import CHECKOUT, run_playbook, wait_until
from tests.real.kubernetes import gpus
from tests.real.kubernetes.test_device_plugin import (
    UNIT,
    assignment,
    container,
    crash,
    delete_pod,
    events,
    journal,
    place_pod,
    set_cdi,
    wait_for_condition,
    wait_for_restart,
)

DRIVER = "gpu.bcd.dev"
CLASSES = CHECKOUT / "roles/bcd_device_plugin/files/device-classes.yml"
PROFILES = {3: "3g.20gb", 2: "2g.10gb", 1: "1g.5gb"}
UNPARTED, MACHINE = (Machine.from_products(["A100-40GB"] * 8) for _each in range(2))
WHOLE, PARTED, SHARED, *_others = MACHINE.cards
PARTED.mig = PARTED.mig_pending = True
MACHINE.smi(("nvidia-smi", "mig", "-i", "1", "-cgi", ",".join(PROFILES.values()), "-C"))
MIG = {
    PROFILES[ci.slices]: (f"{PARTED.uuid}/gi{gi.id}/ci{ci.id}", PARTED.device_uuid(gi, ci, MACHINE.branch))
    for gi, ci in PARTED.devices()
}
MINORS = {
    uuid: minor for minor, uuid in enumerate([*(it.uuid for it in MACHINE.cards), *(it for _id, it in MIG.values())])
}
SLOTS = [f"{SHARED.uuid}/s0", f"{SHARED.uuid}/s1"]
LONG_NAME = "w" * 80
HOLDS = {
    LONG_NAME: assignment(LONG_NAME, "gpu", [WHOLE.uuid]),
    "mig": assignment("mig", "gpu.mig", [atom for atom, _uuid in MIG.values()]),
    "first": assignment("first", "gpu.slot", SLOTS[:1]),
    "second": assignment("second", "gpu.slot", SLOTS[1:]),
}
ALL = {device["id"] for it in HOLDS.values() for device in it["devices"]}


def vendor_spec(without=""):
    nodes = {uuid: [{"path": f"/dev/nvidia{minor}"}] for uuid, minor in MINORS.items() if uuid != without}
    return {**gpus.VENDOR_SPEC, "devices": [{"name": it, "containerEdits": {"deviceNodes": nodes[it]}} for it in nodes]}


@pytest.fixture(scope="module")
def worker(shared_worker):
    gpus.plug_in(shared_worker, MACHINE, vendor_spec())
    shared_worker.run("for n in $(seq 10); do mknod -m 666 /dev/nvidia$n c 195 $n; done")
    shared_worker.run("mount -t tmpfs -o mode=755 tmpfs /sys/bus/pci/devices")
    shared_worker.write(f"/sys/bus/pci/devices/{PARTED.pci[4:].lower()}/numa_node", "1\n")
    shared_worker.join()
    gpus.start_device_plugin(shared_worker, bcd_device_plugin_api="dra")
    shared_worker.cluster.kubectl("apply", "--filename=-", stdin=CLASSES.read_text())
    hold(shared_worker, *HOLDS)
    yield shared_worker
    print(journal(shared_worker))


def hold(worker, *names):
    return worker.task("cdi_holds", assignments=[HOLDS[name] for name in names], slot_count=48, exclusive=True)


def slices(worker):
    return worker.cluster.get("resourceslices", f"--field-selector=spec.nodeName={worker.name}")["items"]


def wait_for_slices(worker, atoms):
    """Wait until exactly these are published, and return the devices by atom id."""

    def find():
        devices = [device for it in slices(worker) for device in it["spec"]["devices"]]
        found = {device["attributes"]["id"]["string"]: device for device in devices}
        return len(devices) == len(atoms) and found.keys() == set(atoms) and [found]

    return wait_until(find, f"slices with {len(atoms)} devices")[0]


def claim(worker, name, device_class, attribute, value):
    """Create a Deployment whose pod selects its device by an attribute."""
    selector = {"cel": {"expression": f'device.attributes["{DRIVER}"].{attribute} == {json.dumps(value)}'}}
    request = {"name": "gpu", "exactly": {"deviceClassName": device_class, "selectors": [selector]}}
    worker.create(
        "resource.k8s.io/v1", "ResourceClaimTemplate", name, spec={"spec": {"devices": {"requests": [request]}}}
    )
    claims = [{"name": "gpu", "resourceClaimTemplateName": name}]
    worker.deploy(
        "Deployment", name, worker.pod_spec({"resources": {"claims": [{"name": "gpu"}]}}, resourceClaims=claims)
    )


def uid(worker, app):
    return worker.wait_for_pod(app)["metadata"]["uid"]


def switch(worker, api):
    option = " --api=dra" if api == "dra" else ""
    worker.run(f"sed -i -E 's,(--slot-resource=[^ ]+).*,\\1{option},' {UNIT}")
    worker.run("systemctl daemon-reload; systemctl restart bcd-device-plugin")


def registered(worker):
    """Return the healthy devices that the kubelet has from device plugins."""
    return {atom for atoms in gpus.healthy_devices(worker).values() for atom in atoms}


@pytest.fixture
def restore_dra(worker):
    """Leave the later tests a DRA driver and a free GPU, also after a failure."""
    yield
    print(journal(worker))
    worker.cluster.kubectl(
        "delete", f"--namespace={worker.name}", "--ignore-not-found", "pod/classic", "deployment/first"
    )
    if "--api=dra" not in worker.read(UNIT):
        switch(worker, "dra")


def test_exactly_the_kubernetes_holds_are_published_with_their_traits(worker):
    devices = wait_for_slices(worker, ALL)
    atom = MIG["2g.10gb"][0]
    assert {name: next(iter(it.values())) for name, it in devices[atom]["attributes"].items()} == {
        "id": atom,
        "type": "mig",
        "hold": "mig",
        "gpu": PARTED.uuid,
        "product": "NVIDIA A100-SXM4-40GB",
        "migProfile": "2g.10gb",
        "numaNode": 1,
    }
    assert [devices[it]["capacity"]["memory"]["value"] for it in (atom, WHOLE.uuid)] == ["9984Mi", "40Gi"]
    assert registered(worker) == set()


def test_a_pod_selects_a_mig_profile_and_gets_exactly_that_device(worker):
    [pool] = (it["spec"]["pool"] for it in slices(worker))  # the holds may have been published in several steps
    claim(worker, "mig", "mig.bcd.dev", "migProfile", "2g.10gb")
    claim(worker, "first", "gpu-slot.bcd.dev", "hold", "first")
    pod, (atom, uuid) = worker.wait_for_pod("mig")["metadata"]["name"], MIG["2g.10gb"]
    script = "ls -1 /dev/nvidia*; env | grep ^BCD"
    shown = worker.cluster.kubectl("exec", f"--namespace={worker.name}", pod, "--", "/bin/sh", "-c", script).split()
    assert set(shown) == {
        "/dev/nvidiactl",
        f"/dev/nvidia{MINORS[uuid]}",
        "BCD_ALLOCATION_ID=mig",
        f"BCD_DEVICE_ID={atom}",
    }
    worker.wait_for_pod("first")
    assert [it["spec"]["pool"] for it in slices(worker)] == [pool]  # a device in use stays published


@pytest.mark.matrix
def test_restarts_of_the_kubelet_and_the_driver_lose_nothing(worker):
    before, [former] = uid(worker, "mig"), slices(worker)
    worker.run("systemctl restart kubelet")
    wait_until(lambda: {it["metadata"]["uid"] for it in slices(worker)} - {former["metadata"]["uid"]}, "a new slice")
    worker.run("systemctl kill -s KILL bcd-device-plugin")
    wait_for_restart(worker, "mig", crash(worker, "mig"))
    wait_for_slices(worker, ALL)
    assert uid(worker, "mig") == before


@pytest.mark.matrix
def test_a_pod_comes_back_after_a_boot(worker):
    before, former = uid(worker, "mig"), container(worker, "mig")["containerID"]
    worker.run("systemctl stop kubelet bcd-device-plugin")
    worker.run("for task in $(ctr -n k8s.io tasks ls -q); do ctr -n k8s.io tasks kill -s KILL $task || :; done")
    wait_until(lambda: not worker.pod_processes(), "the containers to end")
    worker.run("systemctl stop containerd; systemctl start multi-user.target")
    wait_for_restart(worker, "mig", former)
    wait_for_slices(worker, ALL)
    assert uid(worker, "mig") == before


@pytest.mark.matrix
def test_an_unusable_device_is_withdrawn_and_returns(worker):
    worker.write("/etc/cdi/nvidia.json", json.dumps(vendor_spec(without=WHOLE.uuid)))
    wait_for_slices(worker, ALL - {WHOLE.uuid})
    assert WHOLE.uuid in wait_for_condition(worker, "KubernetesDevicesUnavailable", "DeviceUnhealthy")
    worker.write("/etc/cdi/nvidia.json", json.dumps(vendor_spec()))
    wait_for_slices(worker, ALL)


@pytest.mark.matrix
def test_a_container_that_restarted_while_cdi_was_off_is_named_until_it_has_its_device(worker):
    def reported():
        return " ".join(it["message"] for it in hold(worker, *HOLDS)["conditions"])

    set_cdi(worker, "false")
    wait_for_slices(worker, [])
    wait_for_restart(worker, "first", crash(worker, "first"))
    set_cdi(worker, "true")
    wait_for_slices(worker, ALL)
    wait_until(lambda: "has no GPU" in reported(), "the container's name")
    pod = worker.wait_for_pod("first")["metadata"]["name"]
    assert reported().count("has no GPU") == 1
    assert f"pod {worker.name}/{pod} started" in reported()
    worker.cluster.kubectl("delete", f"--namespace={worker.name}", f"pod/{pod}")
    worker.wait_for_pod("first")
    wait_until(lambda: not reported(), "the condition to end")


@pytest.mark.matrix
def test_maintenance_sees_the_published_devices_as_usable(worker):
    probed = worker.task("_maintenance", request="probe", arguments={"health": True})
    assert probed["ansible_facts"]["bcd"]["unusable"] == {}


@pytest.mark.matrix
def test_the_service_is_not_removed_under_its_pods(worker):
    done = run_playbook([gpus.PLUGIN_PLAY], worker, variables={"bcd_device_plugin_state": "absent"}, check=False)
    assert done.returncode == 2, done.stdout
    assert "Pods have claims" in done.stdout, done.stdout
    assert worker.exists(UNIT), done.stdout


@pytest.mark.matrix
def test_a_release_evicts_and_completes_also_for_a_pod_that_is_not_prepared_yet(worker):
    kept = uid(worker, "first")  # its slot is on the same GPU as the released one
    worker.run("systemctl kill -s STOP bcd-device-plugin")
    claim(worker, "second", "gpu-slot.bcd.dev", "hold", "second")
    wait_until(lambda: any(pod["spec"].get("nodeName") for pod in worker.pods("second")), "an allocation")
    assert hold(worker, LONG_NAME, "first")["releasing"] == ["mig", "second"]
    worker.run("systemctl kill -s CONT bcd-device-plugin")
    wait_for_slices(worker, [WHOLE.uuid, SLOTS[0]])
    wait_until(lambda: all(f"released-{it}" in events(worker) for it in ("mig", "second")), "AllocationReleased", 180)
    for app in ("mig", "second"):
        wait_until(lambda app=app: [it["spec"].get("nodeName") for it in worker.pods(app)] == [None], "a replacement")
        worker.cluster.kubectl("delete", f"--namespace={worker.name}", f"deployment/{app}")
    assert uid(worker, "first") == kept


@pytest.mark.usefixtures("restore_dra")
@pytest.mark.matrix
def test_a_switch_of_the_api_never_offers_a_device_twice_and_lets_old_pods_end(worker):
    switch(worker, "device-plugin")
    wait_until(lambda: registered(worker) == {WHOLE.uuid}, "the GPU that no pod has")
    assert slices(worker) == []
    place_pod(worker, "classic", gpus.RESOURCE)
    worker.cluster.kubectl("delete", f"--namespace={worker.name}", "--cascade=foreground", "deployment/first")
    wait_until(lambda: registered(worker) == {WHOLE.uuid, SLOTS[0]}, "the slot")
    wait_until(lambda: not worker.exists(f"/var/lib/kubelet/plugins/{DRIVER}"), "the driver's end")

    switch(worker, "dra")
    wait_for_slices(worker, SLOTS[:1])
    assert registered(worker) == set()
    delete_pod(worker, "classic")
    wait_for_slices(worker, [WHOLE.uuid, SLOTS[0]])


@pytest.mark.matrix
def test_a_release_under_a_named_claim_waits_for_a_cordon(worker):
    """Without one, each replacement would join the claim and be evicted in turn."""
    request = {"name": "gpu", "exactly": {"deviceClassName": "gpu.bcd.dev"}}
    worker.create("resource.k8s.io/v1", "ResourceClaim", "named", spec={"devices": {"requests": [request]}})
    claims = [{"name": "gpu", "resourceClaimName": "named"}]
    worker.deploy(
        "Deployment", "named", worker.pod_spec({"resources": {"claims": [{"name": "gpu"}]}}, resourceClaims=claims)
    )
    before = uid(worker, "named")
    assert hold(worker, "first")["releasing"] == [LONG_NAME]
    wait_until(lambda: "through ResourceClaim named (cordon the Node" in journal(worker), "the advice")
    assert uid(worker, "named") == before
    worker.cluster.kubectl("cordon", worker.name)
    wait_until(lambda: f"released-{LONG_NAME}" in events(worker), "AllocationReleased")
    worker.cluster.kubectl("uncordon", worker.name)
    assert [pod["spec"].get("nodeName") for pod in worker.live_pods("named")] == [None]


@pytest.mark.matrix
def test_a_stopped_service_leaves_no_slice_and_is_reported(worker):
    def reports():
        findings = worker.task("host_doctor", fail_on="never")["findings"]
        conditions = worker.task("host_status")["devices"]["conditions"]
        return [it["level"] for it in findings if it["check"] == "device-plugin"], [it["reason"] for it in conditions]

    worker.run("systemctl stop bcd-device-plugin")
    assert slices(worker) == []
    assert reports() == (["failure"], ["NotRunning"])
    worker.run("systemctl start bcd-device-plugin")
    assert reports() == ([], [])


@pytest.mark.matrix
def test_384_slots_are_published(worker):
    hold(worker)
    worker.write("/opt/gpus.json", UNPARTED.dump())
    atoms = [f"{card.uuid}/s{number}" for card in UNPARTED.cards for number in range(48)]
    holds = [assignment("all", "gpu.slot", atoms)]
    assert worker.task("cdi_holds", assignments=holds, slot_count=48, exclusive=True)["bound"] == ["all"]
    wait_for_slices(worker, atoms)
    assert [it["spec"]["pool"]["resourceSliceCount"] for it in slices(worker)] == [3, 3, 3]
    claim(worker, "last", "gpu-slot.bcd.dev", "id", atoms[-1])
    worker.wait_for_pod("last")
