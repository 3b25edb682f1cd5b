# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The rollout or reboot that converge or the doctor advises ends the wait."""

from __future__ import annotations

import re

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import REBOOTS
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics.doctor.run import doctor_result
from tests.unit.fakes.kube_host import allowed, modprobe
from tests.unit.fakes.kube_passes import passed
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.lived_in.administrator import Administrator, printed
from tests.unit.lived_in.docker_server import DockerServer
from tests.unit.lived_in.host import MONITOR, NAME
from tests.unit.lived_in.kube_worker import KubeWorker
from tests.unit.lived_in.maintenance import assert_done
from tests.unit.lived_in.playbooks import Site
from tests.unit.lived_in.sections import HALVES, SECOND_GPU, TOOLKIT, apply, assert_converged, on
from tests.unit.lived_in.test_gpu_units import generate_spec
from tests.unit.lived_in.test_waiting_changes import NEW, run_agent_in_a_drain

pytestmark = [pytest.mark.slow, pytest.mark.sampled]
UVM_OPTION = {"kernel-modules": {"options": {"nvidia_uvm": "uvm_disable_hmm=1"}}}
SECOND_TO_VFIO = {**TOOLKIT, "vfio": {"gpus": [{"index": 1}]}}
DAY = 86400


def run_as_advised(site, advice, section):
    """Run the first playbook that the text names, with every variable that it names."""
    playbook = re.search(r"bettercompute\.bcd\.(\w+)|(\w+) playbook", advice)
    assert playbook, advice
    return site.run(
        playbook[1] or playbook[2],
        section=section,
        **dict(re.findall(r"(?:-e|variables?|and) (bcd_\w+)=(\S*\w)", advice)),
    )


def fabric_manager_of_another_branch(host, _admin):
    host.apt.set_up([[f"nvidia-fabricmanager={host.next_version}-1"]])
    return {"fabric-manager": {}}


def option_of_a_module_in_use(_host, _admin):
    return UVM_OPTION


def option_of_a_module_that_no_pod_has_opened(host, _admin):
    host.finish("python3")
    return UVM_OPTION


def allow_cluster(host):
    for path, text in allowed(host.cluster).items():
        host.put(path, text)
    modprobe(host, ("modprobe", "overlay", "br_netfilter"))


def node_address_under_an_init_container(host, admin):
    allow_cluster(host)
    apply(admin, {"k8s-join": host.settings()})
    host.programs["ip"] = lambda _host, _argv: Answer(0, "3: eth1    inet 10.0.0.5/24 scope global eth1\n")
    [pod] = host.gpu_pods
    [main] = pod.containers
    host.gpu_pods = [pod._replace(containers=(main._replace(name="warm-up", kind="init"), main))]
    host._checkpoint()
    return {"k8s-join": host.settings(nodeIp="10.0.0.5")}


def iommu_passthrough(host, _admin):
    host.put("/sys/kernel/iommu_groups/0/type", "DMA-FQ\n")
    return {"iommu": {"passthrough": True}}


def iommu_passthrough_after_the_pods_work(host, admin):
    assert "Once that work has ended, run again" in printed(admin.converge(iommu_passthrough(host, admin)))
    host.drain_pods()
    return iommu_passthrough(host, admin)


def end_of_iommu_passthrough(host, admin):
    apply(admin, {"iommu": {"passthrough": True}})
    host.boot()
    return {"iommu": {"passthrough": False}}


@pytest.mark.parametrize(
    ("host", "prepare", "playbook"),
    [
        ("slurm", fabric_manager_of_another_branch, "rollout"),
        ("kubernetes", option_of_a_module_that_no_pod_has_opened, "rollout"),
        ("kubernetes", node_address_under_an_init_container, "rollout"),
        ("docker", option_of_a_module_in_use, "reboot"),
        ("kubernetes", iommu_passthrough_after_the_pods_work, "reboot"),
        ("docker", iommu_passthrough, "reboot"),
        ("slurm", end_of_iommu_passthrough, "reboot"),
    ],
    indirect=["host"],
)
def test_the_playbook_that_converge_names_ends_the_wait(host, admin, site, prepare, playbook):
    section = prepare(host, admin)

    run = run_as_advised(site, printed(admin.converge(section)), section)

    assert run.playbook == playbook
    assert_done(run)
    assert_converged(host, admin, section)
    assert "playbook" not in printed(admin.converge(section))


class JoinedWorker(KubeWorker):
    """bcd resets only a worker that it has joined."""

    def join_by_hand(self):
        allow_cluster(self)
        self.cluster.token()
        assert passed(self).state == "converged"
        return Answer(0, "")


def test_the_printed_rollout_takes_a_busy_worker_out_of_its_cluster(cluster, monkeypatch, tmp_path):
    host = JoinedWorker(cluster)
    admin = Administrator(host, monkeypatch)
    apply(admin, {"k8s-join": host.settings()})
    section = {"k8s-join": "absent"}
    advice = printed(admin.converge(section))

    assert_done(run_as_advised(Site(host, admin, tmp_path), advice, section))
    assert not host.exists("/etc/kubernetes/kubelet.conf")


@on("kubernetes")
def test_the_rollout_that_the_agent_names_changes_the_layout(host, admin, site):
    host.mig_strategy = "mixed"
    host.boot()
    admin.converge(HALVES)
    host.pause(MONITOR)
    advice = run_agent_in_a_drain(host)

    assert_done(run_as_advised(site, advice, HALVES))
    assert_converged(host, admin, HALVES)


@on("docker")
def test_no_rollout_is_offered_for_a_layout_that_outdates_the_sites_cdi_spec(host, admin, site):
    generate_spec(host)

    assert "rollout" not in printed(admin.converge(SECOND_GPU))
    assert site.run("rollout", section=SECOND_GPU).stats["left_out"]


@on("docker")
@pytest.mark.parametrize("change", [SECOND_GPU, NEW], ids=["layout", "driver"])
def test_the_toolkit_settings_that_a_skipped_rollout_names_let_it_finish(host, admin, site, change):
    generate_spec(host)
    advice = site.run("rollout", section=change).summary
    settings = {name: value == "true" for name, value in re.findall(r"(cdi\w*): (true|false)", advice)}
    section = {**change, "container-toolkit": settings}

    assert_done(run_as_advised(site, printed(admin.converge(section)), section))
    assert_converged(host, admin, section)


def doctor_on_reboots():
    return " ".join(finding["message"] for finding in doctor_result()["findings"] if finding["check"] == "reboot")


@on("docker", "slurm")
def test_the_playbook_that_the_doctor_names_ends_an_old_wait_for_a_reboot(host, admin, site):
    section = {"kernel-arguments": {"arguments": ["nosmt"]}}
    admin.converge(section)
    modified, stat = Answer(0, f"{host.unix - 4 * DAY}\n"), host.programs["stat"]
    host.programs["stat"] = lambda _host, argv: modified if REBOOTS.path in argv else stat(host, argv)

    assert_done(run_as_advised(site, doctor_on_reboots(), None))
    assert "pending" not in doctor_on_reboots()
    assert_converged(host, admin, section)


class PassthroughServer(DockerServer, VfioHost):
    def __init__(self):
        self.cards, self.bound, self.dynamic_ids, self.serials = {}, {}, set(), {}
        super().__init__()
        self.add_bus()

    def boot(self):
        """Do what bcd-vfio.service does."""
        if script := self.text("/etc/bcd-vfio.sh"):
            self.bound.update(re.findall(r"(?m)^    bind (\S+) (\S+)", script))
            self.machine.cards = [card for gpu, card in self.cards.items() if gpu not in self.bound]
        super().boot()


@pytest.fixture
def passthrough(monkeypatch, tmp_path):
    host = PassthroughServer()
    site = Site(host, Administrator(host, monkeypatch), tmp_path)
    apply(site.admin, TOOLKIT)
    return site


def test_the_printed_rollout_moves_a_monitored_gpu_to_vfio(passthrough):
    host, admin = passthrough.host, passthrough.admin
    remove_container(host, "notebook")

    assert_done(run_as_advised(passthrough, printed(admin.converge(SECOND_TO_VFIO)), SECOND_TO_VFIO))
    assert_converged(host, admin, SECOND_TO_VFIO)


def test_a_rollout_moves_the_gpu_with_the_console_at_its_reboot(passthrough):
    host = passthrough.host
    remove_container(host, "notebook")
    host.put("/sys/bus/pci/devices/0000:28:00.0/boot_vga", "1\n")
    host.put("/sys/class/vtconsole/vtcon1/name", "(M) frame buffer device\n")
    host.put("/sys/class/vtconsole/vtcon1/bind", "1\n")
    boots = host.boots

    assert_done(passthrough.run("rollout", section=SECOND_TO_VFIO))
    assert host.boots == boots + 1
    assert host.driver("0000:28:00.0") == "vfio-pci"


def test_no_rollout_is_offered_that_takes_the_gpu_of_a_container_for_vfio(passthrough):
    passthrough.host.run_container("embedder", "tei", "cdi", "1", restart="always")
    advice = printed(passthrough.admin.converge(SECOND_TO_VFIO))

    assert "embedder" in advice
    assert "rollout" not in advice


@pytest.mark.quick
def test_a_rollout_waits_until_the_container_on_the_gpu_for_vfio_is_removed(passthrough):
    host = passthrough.host
    remove_container(host, "notebook")
    host.run_container("embedder", "tei", "cdi", "1", restart="always")
    settings = {"section": SECOND_TO_VFIO}

    run = passthrough.run("rollout", **settings)

    assert run.stats["reasons"] == {NAME: "DevicesWouldBeLost"}, run.summary
    assert "vfio-pci: embedder. Remove them" in run.summary
    assert host.faults() == []
    remove_container(host, "embedder")
    assert_done(passthrough.run("rollout", **settings))


def test_the_printed_override_moves_the_gpu_of_a_container_that_takes_any(passthrough):
    host = passthrough.host
    remove_container(host, "notebook")
    container = host.run_container("embedder", "tei", "cdi", "1", restart="always")
    container.device = "0"  # at its next start, as with --gpus 1
    settings = {"section": SECOND_TO_VFIO}

    [(name, kind)] = re.findall(r"set (\w+): \[(\w+)\]", passthrough.run("rollout", **settings).last_screen)

    assert_done(passthrough.run("rollout", **settings, **{name: [kind]}))
    assert_converged(host, passthrough.admin, SECOND_TO_VFIO)


@pytest.mark.quick
@pytest.mark.parametrize(("request_", "moves"), [("0,1", 1), ("1", 0)], ids=["one of two", "a later index"])
def test_a_rollout_waits_for_a_container_whose_request_the_move_to_vfio_would_break(passthrough, request_, moves):
    host = passthrough.host
    for name in ("notebook", "llm-serve-1", "transcoder"):
        remove_container(host, name)
    host.run_container("embedder", "tei", "cdi", request_, restart="always")
    settings = {"section": {**SECOND_TO_VFIO, "vfio": {"gpus": [moves]}}}

    assert "embedder" in printed(passthrough.admin.converge(settings["section"]))
    run = passthrough.run("rollout", **settings)

    assert run.stats["reasons"] == {NAME: "DevicesWouldBeLost"}, run.summary
    assert "embedder" in run.summary
    assert "vfio-pci" not in host.bound.values()
    assert host.faults() == []


def test_a_container_that_takes_all_gpus_does_not_keep_one_from_vfio(passthrough):
    run = passthrough.run("rollout", section=SECOND_TO_VFIO)

    assert_done(run)
    assert "vfio-pci" in passthrough.host.bound.values()


def test_a_stopped_container_that_requests_the_gpu_for_vfio_gets_a_warning(passthrough):
    host = passthrough.host
    remove_container(host, "notebook")
    host.run_container("embedder", "tei", "cdi", "1", restart="unless-stopped")
    host.play(("docker", "stop", "embedder"))

    warned = printed(passthrough.admin.converge(SECOND_TO_VFIO))

    assert "stopped containers will not start, or will get another GPU: embedder" in warned
    assert_done(passthrough.run("rollout", section=SECOND_TO_VFIO))


def remove_container(host, name):
    [container] = (it for it in host.containers if it.name == name)
    host.play(("docker", "stop", name))
    host.containers.remove(container)
    host.play(("rm", "-rf", f"{host.data_root}/containers/{container.id}"))
    return container


@on("docker")
@pytest.mark.parametrize("is_stopped", [False, True])
def test_containers_that_are_recreated_as_advised_get_a_mig_device(host, admin, is_stopped):
    host.pause(MONITOR)
    for container in host.containers if is_stopped else ():
        host.play(("docker", "stop", container.name))
    advice = printed(admin.converge(HALVES))
    device = re.search(r"MIG device, such as (\d+:\d+)", advice)[1]

    removed = [remove_container(host, it.name) for it in list(host.containers) if it.name in advice]
    apply(admin, HALVES)
    for container in removed:
        host.run_container(container.name, container.program, container.driver, device, restart=container.restart)
    for container in host.containers:
        host.play(("docker", "start", container.name))
    host.resume()

    assert removed
    assert_converged(host, admin, HALVES)
    host.boot()
    assert host.faults() == []
