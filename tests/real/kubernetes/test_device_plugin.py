# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The device plugin and its reaper with the real kubelet. Each test continues from the one before it."""

from __future__ import annotations

import json

import pytest

from tests.gpu import nodes
from tests.gpu.model import Machine
from tests.real.container import run_playbook, wait_until
from tests.real.kubernetes import gpus
from tests.real.kubernetes.control_plane import IPV4

MACHINE = Machine.from_products(["A100-40GB"] * 4)
WHOLE, PARTED, SHARED, PLAIN = MACHINE.cards
PARTED.mig = PARTED.mig_pending = True
MACHINE.smi(("nvidia-smi", "mig", "-i", "1", "-cgi", "3g.20gb,3g.20gb", "-C"))
(GI, CI), _other = PARTED.devices()
MIG, MIG_UUID = f"{PARTED.uuid}/gi{GI.id}/ci{CI.id}", PARTED.device_uuid(GI, CI, MACHINE.branch)
SLOTS = [f"{SHARED.uuid}/s0", f"{SHARED.uuid}/s1"]
NODES = {WHOLE.uuid: (0,), MIG_UUID: (1, 11), SHARED.uuid: (2,), PLAIN.uuid: (3,)}  # 11 stands for a capability node
RESOURCES = {"whole": "nvidia.com/gpu", "mig": "bcd.dev/mig", "slot": "bcd.dev/gpu-slot"}
ALL = {"whole": 1, "mig": 1, "slot": 2}
NONE = dict.fromkeys(ALL, 0)
UNIT = "/etc/systemd/system/bcd-device-plugin.service"
TOOLKIT = "/etc/nvidia-container-runtime/config.toml"
# A second plugin, which offers GPUs under its own resource name.
RIVAL = """\
import sys, time
sys.path.insert(0, "/usr/lib/bcd/bcd.pyz")
from bcd.entry.device_plugin import offer, protocol, server
from bcd.engine.grpc import unary
server.grant = lambda ids, *_: offer.Grant(tuple(f"nvidia.com/gpu={it}" for it in ids), {})
rival = server.Server(protocol.DIRECTORY + "/" + sys.argv[1], offer.Holds)
rival.publish((offer.Offer(sys.argv[3]),))
rival.start()
unary(protocol.KUBELET_SOCKET, protocol.REGISTER, protocol.register_request(sys.argv[1], sys.argv[2]), 60)
time.sleep(3600)
"""


def assignment(name, device_class, ids, binding="BINDING_KUBERNETES"):
    devices = [{"id": atom, "device_class": device_class} for atom in ids]
    return {"allocation_id": name, "binding": binding, "devices": devices}


HOLDS = {
    "whole": assignment("whole", "gpu", [WHOLE.uuid]),
    "mig": assignment("mig", "gpu.mig", [MIG]),
    "slot": assignment("slot", "gpu.slot", SLOTS),
    "plain": assignment("plain", "gpu", [PLAIN.uuid], "BINDING_HOLD"),
}


def hold(worker, *names):
    return worker.task("cdi_holds", assignments=[HOLDS[name] for name in names], slot_count=2, exclusive=True)


@pytest.fixture(scope="module")
def worker(shared_worker):
    devices = [
        {"name": uuid, "containerEdits": {"deviceNodes": [{"path": f"/dev/nvidia{minor}"} for minor in minors]}}
        for uuid, minors in NODES.items()
    ]
    gpus.plug_in(shared_worker, MACHINE, {**gpus.VENDOR_SPEC, "devices": devices})
    shared_worker.run("for n in 1 2 3 11; do mknod -m 666 /dev/nvidia$n c 195 $n; done")
    shared_worker.run("mount -t tmpfs -o mode=755 tmpfs /sys/bus/pci/devices")
    shared_worker.write(f"/sys/bus/pci/devices/{nodes.address(WHOLE)}/numa_node", "0\n")
    gpus.start_device_plugin(shared_worker, bcd_device_plugin_gpu_resource=RESOURCES["whole"])
    shared_worker.join()
    yield shared_worker
    print(journal(shared_worker))


def journal(worker):
    return worker.run("journalctl --unit=bcd-device-plugin --output=short-precise --no-hostname").stdout


def wait_for_offer(worker, counts):
    """Wait until the kubelet has this many healthy devices. The Node shows them only seconds later."""

    def matches():
        healthy = gpus.healthy_devices(worker)
        return healthy is not None and {kind: len(healthy.get(name, ())) for kind, name in RESOURCES.items()} == counts

    wait_until(matches, f"the kubelet to have {counts}")


def conditions(worker):
    status = json.loads(worker.run("/usr/local/sbin/bcd status --json", check=False).stdout)
    return {(it["type"], it["reason"]): it["message"] for it in status["devices"]["conditions"]}


def start_pod(worker, kind):
    spec = worker.pod_spec({"resources": {"limits": {RESOURCES[kind]: 1}}})
    worker.deploy("Deployment", kind, spec)


def running(worker):
    return {kind: worker.wait_for_pod(kind)["metadata"]["uid"] for kind in RESOURCES}


def place_pod(worker, name, resource, init=False):
    """Start a pod without the scheduler, which learns of a device only seconds after the kubelet."""
    spec = worker.pod_spec({"resources": {"limits": {resource: 1}}}, nodeName=worker.name, restartPolicy="Never")
    if init:
        spec["initContainers"] = [{**spec["containers"][0], "name": "init", "command": ["/bin/sh", "-c", "true"]}]
    metadata = {"name": name, "namespace": worker.name, "labels": {"app": name}}
    worker.cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    return worker.wait_for_pod(name)


def delete_pod(worker, name):
    worker.cluster.kubectl("delete", f"--namespace={worker.name}", f"pod/{name}")


def container(worker, kind):
    [pod] = worker.pods(kind)
    assert pod["status"]["phase"] != "Failed", pod["status"]
    return pod["status"]["containerStatuses"][0]


def crash(worker, kind):
    """Kill a pod's container, and return its id."""
    killed = container(worker, kind)["containerID"]
    worker.run("ctr", "-n", "k8s.io", "tasks", "kill", "-s", "KILL", killed.rpartition("/")[2])
    return killed


def wait_for_restart(worker, kind, former):
    def has_restarted():
        status = container(worker, kind)
        return "running" in status["state"] and status["containerID"] != former

    wait_until(has_restarted, f"a new container of {kind}")


def wait_for_condition(worker, *key):
    """Return a condition's message from the plugin's own file, which is quicker than `bcd status`."""

    def find():
        rows = json.loads(worker.read("/run/bcd-device-plugin/status.json"))["conditions"]
        return next((message for kind, _status, reason, message in rows if (kind, reason) == key), None)

    return wait_until(find, f"the condition {key}")


def events(worker):
    return worker.run("ls /var/lib/bcd-hostconfig/events").stdout


def test_exactly_the_kubernetes_holds_are_allocatable(worker):
    assert hold(worker, *HOLDS)["bound"] == sorted(HOLDS)
    expected = {RESOURCES[kind]: str(count) for kind, count in ALL.items()}
    wait_until(lambda: worker.node()["status"]["allocatable"].items() >= expected.items(), "the Node's resources")
    for kind in RESOURCES:  # first, or a failure below would make each later test wait for these pods
        start_pod(worker, kind)
    assert gpus.healthy_devices(worker) == dict(zip(RESOURCES.values(), ([WHOLE.uuid], [MIG], SLOTS)))


@pytest.mark.parametrize(
    ("kind", "uuid", "atoms"),
    [("whole", WHOLE.uuid, [WHOLE.uuid]), ("mig", MIG_UUID, [MIG]), ("slot", SHARED.uuid, SLOTS)],
)
def test_a_pod_gets_exactly_its_nodes_and_variables(worker, kind, uuid, atoms):
    name = worker.wait_for_pod(kind)["metadata"]["name"]
    script = "ls -1 /dev/nvidia*; env | grep -e ^NVIDIA -e ^BCD -e ^CUDA"
    worker.cluster.kubectl(
        "wait", "--timeout=300s", "--for=condition=Ready", f"--namespace={worker.name}", f"pod/{name}"
    )
    shown = set(
        worker.cluster.kubectl("exec", f"--namespace={worker.name}", name, "--", "/bin/sh", "-c", script).split()
    )
    expected = {"/dev/nvidiactl", *(f"/dev/nvidia{minor}" for minor in NODES[uuid])}
    expected |= {f"NVIDIA_VISIBLE_DEVICES={uuid}", f"BCD_ALLOCATION_ID={kind}"}
    assert shown in [{*expected, f"BCD_DEVICE_ID={atom}"} for atom in atoms]


def test_the_kubelet_knows_the_numa_node(worker):
    checkpoint = json.loads(worker.read("/var/lib/kubelet/device-plugins/kubelet_internal_checkpoint"))
    by_resource = {entry["ResourceName"]: entry["DeviceIDs"] for entry in checkpoint["Data"]["PodDeviceEntries"]}
    assert by_resource["nvidia.com/gpu"] == {"0": [WHOLE.uuid]}
    assert by_resource["bcd.dev/mig"] == {"-1": [MIG]}


@pytest.mark.parametrize("command", ["restart kubelet", "kill -s KILL bcd-device-plugin"])
def test_a_restart_loses_nothing(worker, command):
    before = running(worker)
    registrations = journal(worker).count("Registered ")
    worker.run(f"systemctl {command}")
    wait_until(lambda: journal(worker).count("Registered ") >= registrations + len(RESOURCES), "new registrations")
    wait_for_offer(worker, ALL)
    assert running(worker) == before


@pytest.mark.matrix
def test_a_damaged_spec_is_skipped_and_reported_and_evicts_nothing(worker):
    before, path = running(worker), "/etc/cdi/bcd-mig.json"
    text = worker.read(path)
    worker.write(path, text[:40])
    wait_for_offer(worker, {**ALL, "mig": 0})
    found = wait_until(lambda: conditions(worker), "the condition")
    assert path in found["KubernetesDevicesUnavailable", "HoldUnreadable"]
    worker.write(path, text)
    wait_for_offer(worker, ALL)
    assert running(worker) == before


@pytest.mark.matrix
def test_a_permissive_toolkit_withdraws_every_device(worker):
    hold(worker, *HOLDS)
    wait_for_offer(worker, ALL)
    worker.write(TOOLKIT, "#accept-nvidia-visible-devices-envvar-when-unprivileged = true\n")
    wait_for_offer(worker, NONE)
    wait_for_condition(worker, "ForeignGpuExposure", "PermissiveToolkit")
    assert (
        "ForeignGpuExposure (PermissiveToolkit): Any pod"
        in worker.run("/usr/local/sbin/bcd status", check=False).stdout
    )
    worker.write(TOOLKIT, "accept-nvidia-visible-devices-envvar-when-unprivileged = false\n")
    wait_for_offer(worker, ALL)


def start_rival(worker, socket, resource, gpu):
    worker.write("/opt/rival.py", RIVAL)
    worker.run("systemd-run", "--collect", "--unit=rival", "python3", "/opt/rival.py", socket, resource, gpu)
    wait_for_condition(worker, "ForeignGpuExposure", "ForeignDevicePlugin")


@pytest.mark.matrix
def test_another_plugin_with_the_same_resource_name_withdraws_every_device_and_keeps_a_new_hold_waiting(worker):
    hold(worker, *ALL)
    start_rival(worker, "nvidia-gpu.sock", "nvidia.com/gpu", PLAIN.uuid)
    assert "device plugin" in hold(worker, *HOLDS)["pending"][0]["message"]
    worker.run("systemctl stop rival")
    wait_for_offer(worker, ALL)
    assert "plain" in hold(worker, *HOLDS)["bound"]


@pytest.mark.matrix
def test_the_slots_of_a_gpu_are_withheld_while_another_plugins_pod_has_it(worker):
    start_rival(worker, "other.sock", "example.com/gpu", SHARED.uuid)
    wait_for_offer(worker, NONE)
    place_pod(worker, "foreign", "example.com/gpu")
    worker.run("systemctl stop rival")
    wait_for_offer(worker, {**ALL, "slot": 0})
    assert "/foreign uses" in wait_for_condition(worker, "KubernetesDevicesUnavailable", "DeviceInUse")
    delete_pod(worker, "foreign")
    wait_for_offer(worker, ALL)


@pytest.mark.matrix
def test_a_renamed_resource_does_not_offer_the_devices_of_running_pods(worker):
    def rename(old, new):
        worker.run(f"sed -i 's,--mig-resource={old},--mig-resource={new},' {UNIT}")
        worker.run("systemctl daemon-reload; systemctl restart bcd-device-plugin")

    rename(RESOURCES["mig"], RESOURCES["whole"])
    assert MIG in wait_for_condition(worker, "KubernetesDevicesUnavailable", "DeviceInUse")
    wait_for_offer(worker, {**ALL, "mig": 0})
    wait_for_restart(worker, "mig", crash(worker, "mig"))
    rename(RESOURCES["whole"], RESOURCES["mig"])
    wait_for_offer(worker, ALL)


def set_cdi(worker, value):
    worker.run(f"grep -rl enable_cdi /etc/containerd | xargs sed -i 's/enable_cdi = .*/enable_cdi = {value}/'")
    worker.run("systemctl restart containerd")


@pytest.mark.matrix
def test_no_container_starts_while_the_runtime_has_cdi_off(worker):
    set_cdi(worker, "false")
    assert "has CDI turned off" in wait_for_condition(worker, "KubernetesDevicesUnavailable", "RuntimeWithoutCdi")
    wait_for_offer(worker, NONE)
    crash(worker, "mig")
    wait_until(lambda: "has CDI turned off" in json.dumps(container(worker, "mig")["state"]), "a refused start")
    set_cdi(worker, "true")
    wait_for_offer(worker, ALL)


@pytest.mark.matrix
def test_pods_come_back_after_a_boot(worker):
    """A kubelet knows a boot only by its stopped containers. One hold's devices are not ready at this one.

    The load of the test machine must not decide the race to register, so the API server is cut off until then.
    """
    before, path = running(worker), "/etc/cdi/bcd-mig.json"
    former, registrations = container(worker, "slot")["containerID"], journal(worker).count("Registered ")
    worker.run("systemctl stop kubelet bcd-device-plugin")
    worker.run("for task in $(ctr -n k8s.io tasks ls -q); do ctr -n k8s.io tasks kill -s KILL $task || :; done")
    wait_until(lambda: not worker.pod_processes(), "the containers to end")
    worker.run(f"systemctl stop containerd; mv {path} /opt; ip route add prohibit {IPV4}")
    worker.run("systemctl start multi-user.target")
    kubelet = int(worker.run("systemctl show --value --property=ExecMainStartTimestampMonotonic kubelet").stdout)
    ready = int(worker.run("systemctl show --value --property=ActiveEnterTimestampMonotonic bcd-device-plugin").stdout)
    assert 0 < ready < kubelet
    wait_until(lambda: journal(worker).count("Registered ") >= registrations + len(RESOURCES), "new registrations")
    worker.run(f"ip route delete prohibit {IPV4}")
    wait_for_restart(worker, "slot", former)
    worker.run(f"mv /opt/bcd-mig.json {path}")
    assert {kind: [pod["metadata"]["uid"] for pod in worker.pods(kind)] for kind in before} == {
        kind: [uid] for kind, uid in before.items()
    }
    assert running(worker) == before


@pytest.mark.matrix
def test_a_new_program_takes_over_without_a_restart(worker):
    def show(name):
        return worker.run(f"systemctl show --value --property={name} bcd-device-plugin").stdout

    pid, invocation, registrations = show("MainPID"), show("InvocationID"), journal(worker).count("Registered ")
    worker.run("echo '# another version' >>/usr/local/sbin/bcd")
    wait_until(lambda: journal(worker).count("Registered ") >= registrations + len(RESOURCES), "new registrations")
    wait_for_offer(worker, ALL)
    assert show("MainPID") != pid
    assert show("InvocationID") == invocation


@pytest.mark.matrix
def test_a_new_node_ip_waits_for_a_pod_whose_init_container_had_a_device(worker):
    place_pod(worker, "with-init", RESOURCES["slot"], init=True)
    started = worker.start_times()
    address = worker.run("ip -o -6 address show eth0 scope global").stdout.split()[3].partition("/")[0]
    [wait] = worker.join(node_ip=address)["pending"]
    assert wait["reason"] == "Busy"
    assert "/with-init" in wait["message"]
    assert worker.start_times() == started
    assert "running" in container(worker, "with-init")["state"]


def test_a_release_evicts_within_the_budget_and_is_then_reported(worker):
    before = running(worker)
    budget = {"minAvailable": 1, "selector": {"matchLabels": {"app": "whole"}}}
    worker.create("policy/v1", "PodDisruptionBudget", "whole", spec=budget)
    assert hold(worker, "mig", "slot", "plain")["releasing"] == ["whole"]
    wait_for_offer(worker, {**ALL, "whole": 0})
    wait_until(lambda: "running" in container(worker, "whole")["state"], "the container")
    wait_for_restart(worker, "whole", crash(worker, "whole"))
    wait_until(lambda: "disruption budget" in journal(worker), "a refused eviction")
    assert running(worker) == before
    assert "released-whole" not in events(worker)
    wait_until(lambda: worker.node()["status"]["allocatable"]["nvidia.com/gpu"] == "0", "the Node's resources")

    worker.cluster.kubectl("delete", f"--namespace={worker.name}", "poddisruptionbudget/whole")
    wait_until(lambda: "released-whole" in events(worker), "AllocationReleased")  # this host has no agent
    assert not worker.run(f"grep -ls {before['whole'].replace('-', '.')} /proc/[0-9]*/cgroup", check=False).stdout
    wait_until(lambda: [pod["spec"].get("nodeName") for pod in worker.pods("whole")] == [None], "a pending replacement")
    assert all(worker.wait_for_pod(kind)["metadata"]["uid"] == before[kind] for kind in ("mig", "slot"))
    assert "Evicted pod" in journal(worker)
    assert not worker.exists("/var/lib/bcd-hostconfig/agent.json")


@pytest.mark.matrix
def test_enroll_removes_the_service(worker):
    variables = {"bcd_device_plugin_state": "absent", "bcd_enroll_helper": False, "bcd_enroll_agent": False}
    run_playbook("bettercompute.bcd.enroll", worker, variables=variables)
    wait_for_offer(worker, NONE)
    assert not worker.exists("/run/bcd-device-plugin")
    worker.wait_for_pod("mig")


@pytest.mark.parametrize(
    ("user", "variables", "message"),
    [
        ("bcd", {}, "Only root can install"),
        ("root", {"bcd_device_plugin_mig_resource": "mig"}, "Invalid resource name"),
        ("root", {"bcd_device_plugin_api": "v1"}, "use device-plugin or dra"),
        ("root", {"bcd_program_python": "/bin/false", "bcd_device_plugin_grpcio_package": "python3"}, "needs grpcio"),
    ],
)
@pytest.mark.matrix
def test_the_role_names_what_is_wrong_and_installs_nothing(worker, user, variables, message):
    done = run_playbook([gpus.PLUGIN_PLAY], worker, variables=variables, user=user, check=False)
    assert done.returncode == 2, done.stdout
    assert message in done.stdout, done.stdout
    assert not worker.exists(UNIT)
