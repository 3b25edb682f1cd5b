# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What the cells of the table do not show: the details of single guards, and how a wait ends."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_files import StateFiles
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.step import Step
from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.libvirt_hook import refusals
from ansible_collections.bettercompute.bcd.plugins.module_utils.maintenance.rollout_state import set_state
from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.diagnostics import info
from ansible_collections.bettercompute.bcd.plugins.module_utils.system.packages.preview import interrupted_services
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants import account
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.services import guard_services
from ansible_collections.bettercompute.bcd.plugins.module_utils.tenants.table import Action
from ansible_collections.bettercompute.bcd.plugins.module_utils.units import registry
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.normalize import normalize_settings
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.fleet.mig_gate import allowed_settings
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.situation import Moment
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.decide.work.change import find_change
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.options import Options
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.model.parse_facts import parse_facts
from ansible_collections.bettercompute.bcd.plugins.plugin_utils.maintenance.stages.assess import rollback_check
from tests.gpu.fake import gpu_host
from tests.gpu.model import Machine
from tests.gpu.nodes import address
from tests.kubelet.pods import Container, Pod
from tests.unit.entry.helper import helped
from tests.unit.fakes import hold_host, kube_passes, promises, sick_host, whole_host
from tests.unit.fakes.container_host import ContainerHost
from tests.unit.fakes.gres_host import Node, gres, offered, unit_pass
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.tenants import CHECKPOINT, POD_CGROUP, UID, Tenants, end_process, start_guest, start_process
from tests.unit.fakes.vfio_host import VfioHost
from tests.unit.maintenance.support.decisions import blocker_after_drain, decide_change, decide_reboot
from tests.unit.maintenance.support.probes import WAITS, probe_result
from tests.unit.maintenance.support.results import DRIVER, INSTALL, options, planned, record, section, unit
from tests.unit.tenants import actions

GIB = 1 << 30


@pytest.fixture
def tenants(tmp_path):
    host = hold_host.hold_host()
    return Tenants(host, host.machine.cards[0], tmp_path)


def reasons(outcome):
    return [wait.reason for wait in outcome.pending]


def set_rollout(host, state, **more):
    params = {"state": state, "drained": False, "reason": "", "check_source": False, "signed_spec": None, **more}
    set_state(params, host, StateFiles(host))


@pytest.mark.slow
def test_a_converged_pass_reads_no_tenants(monkeypatch):
    host = whole_host.WholeHost()
    for name, settings in whole_host.UNITS.items():
        actions.converge(host, name, normalize_settings(name, settings))
    hold = hold_host.hold_host()
    assignment = hold_host.assign("job", hold_host.uuids(hold)[0])
    hold_host.converge_holds(hold, assignment)
    monkeypatch.setattr(account, "Survey", None)
    for name, settings in whole_host.UNITS.items():
        assert actions.converge(host, name, normalize_settings(name, settings)).state == "converged", name
    assert hold_host.converge_holds(hold, assignment).state == "converged"


# -- holds


@pytest.mark.parametrize("check", [True, False])
def test_a_hold_waits_for_a_pod_alone_and_is_bound_after_it(tenants, check):
    host, (first, second) = tenants.host, hold_host.uuids(tenants.host)
    wanted = hold_host.assign("a", first), hold_host.assign("b", second)
    tenants.pod()
    outcome = hold_host.converge_holds(host, *wanted, check=check)
    assert reasons(outcome) == ["Busy"]
    assert outcome.extra_results["held"] == ["b"]
    assert outcome.extra_results["failures"] == []
    hold_host.add_kubelet(host)
    assert hold_host.converge_holds(host, *wanted).extra_results["held"] == ["a", "b"]


@pytest.mark.parametrize(("rival", "state"), [(False, "converged"), (True, "progressing")])
def test_a_hold_waits_for_nvidias_plugin_but_not_for_bcds_under_the_same_name(tenants, rival, state):
    tenants.plugin()
    tenants.host.put("/etc/systemd/system/bcd-device-plugin.service", "    --gpu-resource=nvidia.com/gpu \\\n")
    tenants.host.put(socket := "/var/lib/kubelet/device-plugins/nvidia-gpu.sock", "")
    if rival:
        tenants.host.servers[socket] = lambda _method, _message: b""
    assert hold_host.converge_holds(tenants.host, hold_host.assign("new", tenants.gpu)).state == state
    other = hold_host.assign("other", hold_host.uuids(tenants.host)[1])  # which the plugin does not offer
    assert hold_host.converge_holds(tenants.host, other).state == "converged"


def test_an_existing_hold_stays_when_another_plugin_arrives(tenants):
    hold_host.converge_holds(tenants.host, hold := hold_host.assign("old", tenants.gpu))
    tenants.plugin()
    outcome = hold_host.converge_holds(tenants.host, hold)
    assert outcome.state == "converged"
    assert outcome.changed is False


def test_a_hold_that_waits_keeps_its_place_before_later_ones(tenants):
    tenants.pod()
    wanted = (hold_host.assign("a", tenants.gpu), hold_host.assign("b", tenants.gpu, binding=hold_host.KUBERNETES))
    assert hold_host.converge_holds(tenants.host, *wanted).extra_results["held"] == []


def test_a_privileged_pod_that_computes_keeps_a_hold_waiting(tenants):
    hold_host.add_kubelet(tenants.host)
    start_process(tenants.host, 70, "python3", tenants.node, "/dev/nvidia-uvm", cgroup=POD_CGROUP)
    assert reasons(hold_host.converge_holds(tenants.host, hold_host.assign("a", tenants.gpu))) == ["Busy"]


def test_a_pod_on_another_mig_device_does_not_keep_a_hold_waiting(tenants):
    host, card = tenants.host, tenants.card
    taken, free = hold_host.part(host, 0, "3g.40gb", "3g.40gb")
    uuid = card.device_uuid(*card.devices()[0], host.machine.branch)
    hold_host.add_kubelet(host, Pod(UID, "p", (Container("main", (uuid,), resource="nvidia.com/mig-3g.40gb"),)))
    start_process(host, 70, "python3", tenants.node, "/dev/nvidia-uvm", cgroup=POD_CGROUP)
    assert hold_host.converge_holds(host, hold_host.assign("a", taken), hold_host.assign("b", free)).extra_results[
        "held"
    ] == ["b"]


@pytest.mark.parametrize(
    ("text", "held"),
    [
        ("Name=gpu File={}\n", ["b"]),
        ('NodeName=other Name=gpu File=/dev/nvidia[0-7]\nname=gpu file="{}"\nName=nic File=/dev/x\n', ["b"]),
        ("Name=gpu File={}\nName=gpu File=/dev/by-name/second\n", []),
        ("Name=gpu File={}\nAutoDetect=nvml\n", []),
        ("AutoDetect=nvml\nNodeName=gpu-01 AutoDetect=off Name=gpu File={}\n", ["b"]),
        ("AutoDetect=off\nNodeName=gpu-01 AutoDetect=nvml\nName=gpu File={}\n", []),
    ],
)
def test_a_sites_slurm_jobs_leave_the_gpus_outside_its_gres_conf_free(tenants, text, held):
    tenants.slurm_job()
    tenants.host.put("/etc/slurm/gres.conf", text.format(tenants.node))
    wanted = (hold_host.assign(name, gpu) for name, gpu in zip("ab", hold_host.uuids(tenants.host)))
    assert hold_host.converge_holds(tenants.host, *wanted).extra_results["held"] == held


@pytest.mark.parametrize("edited", ["/etc/slurm/gres.conf", "/etc/slurm/gpus.conf"])
def test_a_gpu_leaves_a_sites_slurm_only_when_slurmd_has_read_the_file_again(tenants, edited):
    host, wanted = tenants.host, hold_host.assign("a", hold_host.uuids(tenants.host)[1], binding=hold_host.KUBERNETES)
    tenants.site_slurm()
    host.put("/etc/slurm/gres.conf", "Include gpus.conf\n")
    host.put("/etc/slurm/gpus.conf", f"Name=gpu File={tenants.node}\n")
    tenants.slurm_node.change(started=1000)
    host.mtimes[edited] = 1001
    assert "restart slurmd" in hold_host.converge_holds(host, wanted).pending[0].message
    tenants.slurm_node.change(started=1002)
    assert hold_host.converge_holds(host, wanted).extra_results["held"] == ["a"]


@pytest.mark.parametrize("gres", ["gpu:h100:1", ""])
@pytest.mark.parametrize(("edited", "job_started", "held"), [(900, 950, []), (900, 1001, ["a"]), (400, 950, ["a"])])
def test_a_job_keeps_the_gpu_that_a_restarted_slurmd_no_longer_lists(tenants, gres, edited, job_started, held):
    host = tenants.host
    tenants.slurm_job()
    host.put("/proc/stat", "btime 500\n")
    host.put("/proc/1/stat", "1 (systemd) S" + " 0" * 50)
    host.put("/etc/slurm/gres.conf", f"Name=gpu File={tenants.node}\n" if gres else "")
    host.mtimes["/etc/slurm/gres.conf"] = edited
    tenants.slurm_node.change(started=1000, jobs_started=job_started, gres=gres)
    assert hold_host.converge_holds(host, hold_host.assign("a", hold_host.uuids(host)[1])).extra_results["held"] == held


def test_a_drained_slurmd_keeps_the_gpus_of_a_deleted_gres_conf(tenants):
    host, wanted = tenants.host, hold_host.assign("a", tenants.gpu, binding=hold_host.KUBERNETES)
    tenants.site_slurm()
    host.put("/etc/slurm/slurm.conf", "")
    host.mtimes["/etc/slurm"] = 1001
    tenants.slurm_node.change(started=1000, drain=True, reason="new GPUs")
    assert hold_host.converge_holds(host, wanted).extra_results["held"] == []
    tenants.slurm_node.change(started=1002)
    assert hold_host.converge_holds(host, wanted).extra_results["held"] == ["a"]


@pytest.mark.parametrize(("verb", "held"), [("enable", []), ("disable", ["a"])])
def test_a_stopped_scheduler_keeps_its_gpus_if_it_starts_at_the_next_boot(tenants, verb, held):
    host, wanted = tenants.host, hold_host.assign("a", tenants.gpu, binding=hold_host.KUBERNETES)
    for service in ("slurmd.service", "kubelet.service"):
        host.services.add(service, active=False)
        host.ask(("systemctl", verb, service))
    host.put("/etc/slurm/slurm.conf", "")
    host.put("/etc/slurm/gres.conf", f"Name=gpu File={tenants.node}\n")
    assert hold_host.converge_holds(host, wanted).extra_results["held"] == held
    hold_host.converge_holds(host)
    tenants.plugin()
    assert hold_host.converge_holds(host, hold_host.assign("b", tenants.gpu)).extra_results["held"] == ["b"] * len(held)


def test_nvidias_plugin_may_have_any_gpu_while_the_kubelet_lists_none(tenants):
    hold_host.add_kubelet(tenants.host)
    tenants.host.put(socket := "/var/lib/kubelet/device-plugins/nvidia-gpu.sock", "")
    tenants.host.servers[socket] = lambda _method, _message: b""
    assert socket in hold_host.converge_holds(tenants.host, hold_host.assign("a", tenants.gpu)).pending[0].message


@pytest.mark.slow
def test_a_plugin_does_not_keep_slurm_from_the_new_mig_devices_of_its_own_gpu(tenants):
    node = Node(host := tenants.host, tenants.folder)
    unit_pass(host, "mig-layout", {"layout": "3g.40gb:2"})
    node.give()
    tenants.plugin()
    unit_pass(host, "mig-layout", {"layout": "1g.10gb:7"})
    assert len(offered(host.text("/etc/slurm/gres.conf"))) == 14


def test_a_kubernetes_hold_gets_a_gpu_that_slurm_gres_has_just_taken_back(tenants):
    Node(tenants.host, tenants.folder).give()
    gres(tenants.host, state="absent")
    wanted = hold_host.assign("a", tenants.gpu, binding=hold_host.KUBERNETES)
    assert hold_host.converge_holds(tenants.host, wanted).extra_results["held"] == ["a"]


def test_a_drained_node_of_a_sites_slurm_may_be_repartitioned(request):
    steps = actions.repartition(request)
    tenants = next(steps)
    tenants.site_slurm()
    tenants.slurm_node.change(drain=True, reason="MIG")
    assert next(steps)[0]


def test_a_host_whose_rollout_failed_keeps_its_holds_and_takes_no_new_one(tenants):
    host, (first, second) = tenants.host, hold_host.uuids(tenants.host)
    wanted = hold_host.assign("old", first), hold_host.assign("new", second)
    hold_host.converge_holds(host, wanted[0])
    set_rollout(host, "applying")
    set_rollout(host, "failed", reason="CUDA failed.")
    outcome = hold_host.converge_holds(host, *wanted)
    assert outcome.extra_results["held"] == ["old"]
    assert hold_host.reasons(outcome) == {
        "new": ("device-unhealthy", "a failed rollout took this host out of service: CUDA failed.")
    }
    set_rollout(host, "rolled_back")
    assert hold_host.converge_holds(host, *wanted).extra_results["held"] == ["new", "old"]


# -- the kubelet


def test_a_stopped_kubelet_blocks_only_through_its_checkpoint(tenants):
    host = tenants.host
    host.services.add("kubelet.service")
    tenants.pod()
    del host.servers[hold_host.SOCKET]
    outcome = actions.converge(host, "mig-layout", {"layout": "3g.40gb:2"})
    assert reasons(outcome) == ["Busy"]
    assert [card.mig for card in host.machine.cards] == [False, True]


def test_a_leftover_kubelet_directory_blocks_nothing(tenants):
    tenants.host.put(f"{hold_host.KUBELET}/cpu_manager_state", "")
    assert account.read_tenants(tenants.host) == ()


@pytest.mark.slow
def test_the_kubelet_is_restarted_once_the_pod_has_gone(request):
    host = actions.worker(request)
    Tenants(host, host.machine.cards[0], None).init_pod()
    settings = host.settings(nodeIp="192.0.2.10")
    assert reasons(promises.converge_unit(registry.unit("k8s-join"), host, settings, check=True)) == ["Busy"]
    assert reasons(actions.converge(host, "k8s-join", settings)) == ["Busy"]
    assert reasons(actions.converge(host, "k8s-join", settings)) == ["Busy"]
    hold_host.add_kubelet(host)
    assert actions.attempt(host, "k8s-join", settings, "restart kubelet")[0]


@pytest.mark.slow
def test_a_worker_without_gpus_leaves_although_its_checkpoint_is_damaged(cluster):
    host = KubeHost(cluster)
    assert kube_passes.passed(host).state == "converged"
    host.put(CHECKPOINT, "{")
    assert actions.attempt(host, "k8s-join", None, "kubeadm reset")[0]


@pytest.mark.safeguard
@pytest.mark.parametrize("hides_processes", [False, True])
def test_a_gpu_worker_is_reset_again_for_a_pod_that_survived_unless_its_processes_are_hidden(request, hides_processes):
    host = actions.worker(request)
    host.run_pod("agent", owner="DaemonSet")
    hold_host.add_kubelet(host, Pod(UID, "agent", ()))
    host.worker.remove_pods = lambda: None
    assert "Stop the pods still running" in actions.attempt(host, "k8s-join", None, "kubeadm reset")[1]
    del host.worker.remove_pods
    if hides_processes:
        start_process(host, 66, "python3")
        host.unreadable.add("/proc/66/fd")
    actions.attempt(host, "k8s-join", None, "kubeadm reset")
    assert host.runs_pods() is hides_processes


def test_a_running_kubelet_must_answer_once_it_has_pods(tenants):
    host = tenants.host
    hold_host.add_kubelet(host)
    del host.servers[hold_host.SOCKET]
    start_process(host, 50, "kubelet")
    host.put("/var/lib/kubelet/device-plugins/kubelet.sock", "")
    host.put("/proc/50/status", "State:\tS\nUid:\t0\t0\t0\t0\nNSpid:\t50\n")
    assert account.read_tenants(host) == ()
    host.put("/sys/fs/cgroup/kubepods.slice/cgroup.events", "populated 1\n")
    assert [tenant.unreadable for tenant in account.read_tenants(host)] == [True]


def test_containerd_is_not_restarted_if_that_would_restart_the_kubelet():
    """EKS's kubelet.service requires containerd."""
    host = ContainerHost(Machine.from_products([hold_host.H100]), {"containerd": "1.7.24"})
    host.services.add("kubelet.service", active=True)
    Tenants(host, host.machine.cards[0], None).init_pod()
    answer_dependents(host, Answer(0, "kubelet.service\n\n\n"))
    assert reasons(actions.converge(host, "container-toolkit", {})) == ["Busy"]
    assert host.restarts == []


def answer_dependents(host, answer):
    systemctl = host.programs["systemctl"]
    host.programs["systemctl"] = lambda it, argv: answer if "RequiredBy" in str(argv) else systemctl(it, argv)


# -- Docker


def docker_host():
    host = ContainerHost(Machine.from_products([hold_host.H100]), {"containerd": "1.7.24", "docker": "27.5.1"})
    Tenants(host, host.machine.cards[0], None).container()
    return host


def test_docker_restarts_under_containers_with_live_restore():
    host = docker_host()
    host.programs["docker"] = lambda _host, _argv: Answer(0, "true\n")
    assert actions.converge(host, "container-toolkit", {}).state == "converged"
    assert "docker" in host.restarts


def test_docker_is_restarted_once_its_containers_have_stopped():
    host = docker_host()
    assert reasons(actions.converge(host, "container-toolkit", {"runtimes": ["docker"]})) == ["Busy"]
    end_process(host, 62)
    assert actions.converge(host, "container-toolkit", {"runtimes": ["docker"]}).state == "converged"
    assert host.restarts == ["docker"]


@pytest.mark.parametrize(
    ("dependents", "restarts"),
    [(Answer(0, "\n\n\n"), ["containerd"]), (Answer(0, "docker.service\n\n\n"), []), (Answer(1, ""), [])],
)
def test_containerd_is_not_restarted_if_that_would_restart_docker(dependents, restarts):
    host = docker_host()
    answer_dependents(host, dependents)
    actions.converge(host, "container-toolkit", {"runtimes": ["containerd"]})
    assert host.restarts == restarts


# -- MIG


def test_no_service_is_stopped_for_the_reset_of_a_gpu_that_a_pod_has():
    host = gpu_host(Machine.from_products(["A100-40GB"]))
    host.services.add("nvidia-persistenced.service", active=True)
    host.machine.cards[0].mig_pending = True
    Tenants(host, host.machine.cards[0], None).pod()
    assert not actions.attempt(host, "mig-layout", {"layout": "7g.40gb"}, "systemctl stop")[0]


def test_a_pod_closes_the_mig_gate(tenants):
    def allowed():
        gpus = info.inventory(tenants.host, StateFiles(tenants.host))["gpus"]
        return allowed_settings({"layout": "3g.40gb:2"}, gpus)

    assert allowed() == {"layout": "3g.40gb:2"}
    tenants.pod()
    assert allowed() == {"layout": "off"}


# -- the driver


@pytest.mark.slow
def test_a_postponed_driver_change_leaves_the_package_locks(request):
    steps = actions.stop_fabric_manager(request)
    tenants = next(steps)
    tenants.process()
    assert not next(steps)[0]
    assert actions.FABRIC_MANAGER in tenants.host.shelf.held
    tenants.card.processes.clear()
    assert actions.attempt(tenants.host, "nvidia-driver", {"branch": "580"}, "apt-mark unhold")[0]


def test_the_package_of_a_running_imex_is_not_replaced_under_a_job(tenants):
    step = Step("run", "Install nvidia-imex", interrupts=interrupted_services(["nvidia-imex-580"]))
    tenants.host.services.add("nvidia-imex.service", active=True)
    assert not guard_services(tenants.host, step)
    tenants.process()
    assert "4242" in guard_services(tenants.host, step).message


def test_fabric_manager_is_not_stopped_for_an_unload_under_a_guest(tmp_path):
    host = actions.with_driver(switched=True)
    host.machine.flavour = "open"
    Tenants(host, host.machine.cards[0], tmp_path).guest()
    stopped, text = actions.attempt(host, "nvidia-driver", {"branch": "550"}, "stop nvidia-fabricmanager")
    assert stopped is False
    assert "vm7" in text


@pytest.mark.parametrize(
    ("states", "installs"),
    [
        ([("applying", True)], True),
        ([("applying", False)], False),
        ([("applying", True), ("failed", True)], False),
        ([("applying", True), ("draining", True)], False),
    ],
)
def test_only_a_rollout_that_ignores_processes_installs_under_them(request, states, installs):
    steps = actions.stop_fabric_manager(request)
    tenants = next(steps)
    tenants.process()
    tenants.pod()
    for state, is_drained in states:
        set_rollout(tenants.host, state, drained=is_drained, ignore_processes=True)
    assert next(steps)[0] == installs


# -- virtual machines


def test_a_guest_of_any_hypervisor_is_a_tenant():
    host = VfioHost(2)
    start_process(host, 77, "cloud-hypervisor", "/dev/vfio/vfio", "/dev/vfio/11")
    [guest] = account.read_tenants(host)
    assert guest.description == f"virtual machine process 77 (cloud-hypervisor) has GPU {list(host.cards)[1]}"


def test_the_hook_protects_a_held_gpu_whose_uuid_no_driver_reports():
    host = VfioHost(1, driver=False)
    Tenants(host, host.machine.cards[0], None).hold()
    source = f"<source><address bus='0x{next(iter(host.cards))[5:7]}'/></source>"
    assert refusals(host, f"<domain><devices><hostdev type='pci'>{source}</hostdev></devices></domain>".encode())


def test_a_reset_names_the_guest_of_a_gpu_that_nvidia_smi_no_longer_lists(monkeypatch):
    host = helped.stand_in(monkeypatch, VfioHost(2))
    pci = next(iter(host.cards))
    actions.converge(host, "vfio", {"gpus": [{"select": {"pci": pci}}]})
    assert "passed through to a virtual machine" in sick_host.reset(pci)["msg"]


def domain(gib, backing=""):
    return f"<domain><memory unit='KiB'>{gib << 20}</memory>{backing}</domain>".encode()


def test_a_guest_does_not_get_the_memory_that_holds_have_booked(tenants):
    """Of 64 GiB, the host keeps 1. A guest costs a 32nd more than its memory, and 256 MiB."""
    host = tenants.host
    assert refusals(host, domain(100)) == []
    hold_host.converge_holds(host, hold_host.assign("job", tenants.gpu, limits={"memory_bytes": 32 * GIB}))
    assert refusals(host, domain(29)) == []
    [refusal] = refusals(host, domain(30))
    assert refusal.startswith("ResourcesExhausted: 31936 MiB of memory needed, 31744 MiB left on this host.")
    start_guest(host, 70, "running", "", "16G")
    assert len(refusals(host, domain(14))) == 1
    assert len(refusals(host, domain(13))) == 0


@pytest.mark.parametrize("page", ["", "<page size='2048' unit='KiB'/>"])
def test_a_guest_does_not_get_the_huge_pages_that_holds_have_booked(tenants, page):
    host, backing = tenants.host, f"<memoryBacking><hugepages>{page}</hugepages></memoryBacking>"
    host.put("/sys/kernel/mm/hugepages/hugepages-2048kB/free_hugepages", "2048\n")
    hold_host.converge_holds(host, hold_host.assign("job", tenants.gpu, limits={"hugepages_2mi": 1024}))
    assert refusals(host, domain(2, backing)) == []
    assert refusals(host, domain(3, backing))[0].startswith(
        "ResourcesExhausted: 1536 hugepages of 2048 KiB needed, 1024"
    )
    assert refusals(host, domain(100)) == []


# -- rollout and reboot


def rollout_blocker(probe, **chosen):
    return decide_change(probe, planned(unit(DRIVER, INSTALL)), options(**chosen)).blocker


def reboot_blocker(probe, **chosen):
    return decide_reboot(probe, Options("reboot", chosen), Moment.START).blocker


def test_a_rollout_drains_a_host_whose_guest_the_drain_may_move(tenants):
    tenants.guest()
    probe = actions.host_info(tenants.host)
    assert rollout_blocker(probe, drain_tasks="migrate.yml") is None
    assert "vm7" in blocker_after_drain(probe, options(drain_tasks="migrate.yml", ignore_processes=True)).message
    tenants.host.put("/proc/61/cgroup", f"0::{POD_CGROUP}\n")  # KubeVirt
    probe = actions.host_info(tenants.host)
    assert rollout_blocker(probe) is None
    assert "vm7" in rollout_blocker(probe, kubernetes="cordon").message


def test_the_way_back_is_checked_for_a_driver_that_waits_for_a_pod():
    plan = planned(unit(DRIVER, waits=["Busy"]))
    facts, chosen = parse_facts(probe_result()), options(rollback=True)
    assert rollback_check(facts, find_change(facts, chosen, plan).change, chosen)["check_source"]


def test_reboot_treats_a_guest_as_a_hold(tenants):
    start_guest(tenants.host, 60, "without-gpu", "")
    assert reboot_blocker(actions.host_info(tenants.host, reboot_reasons={"cpu": WAITS})) is None
    start_guest(tenants.host, 61, "vm7", address(tenants.card))
    probe = actions.host_info(tenants.host, reboot_reasons={"cpu": WAITS})
    assert "bcd_reboot_with_holds" in reboot_blocker(probe).message
    assert reboot_blocker(probe, with_holds=True) is None


@pytest.mark.parametrize("moment", [Moment.DRAINED, Moment.MID_CHANGE])
def test_unlisted_processes_stop_a_change_that_escalated_to_a_drain(tenants, moment):
    """The record of such a host says "applying" and "drained" while its drain has only begun."""
    tenants.unlisted()
    probe = actions.host_info(tenants.host, rollout=record("applying"))
    assert "cannot be determined" in blocker_after_drain(probe, options(), moment, start=probe_result()).message
    assert blocker_after_drain(probe, options(ignore_processes=True), moment) is None


def test_a_half_changed_host_is_retried_without_nvidia_smi_unless_a_process_has_a_gpu_open(tenants):
    tenants.unlisted()
    before = probe_result(rollout=record("failed"))
    assert (
        blocker_after_drain(actions.host_info(tenants.host, rollout=record("applying")), options(), start=before)
        is None
    )
    tenants.process()
    probe = actions.host_info(tenants.host, rollout=record("applying"))
    assert "process 4242" in blocker_after_drain(probe, options(), start=before).message


def test_a_host_with_a_new_library_reboots_although_nvidia_smi_fails(tenants):
    tenants.host.machine.library = "595.58.03"
    probe = actions.host_info(tenants.host, rollout=record("applying"))
    assert blocker_after_drain(probe, options(), Moment.MID_CHANGE) is None
    assert blocker_after_drain(probe, options()) is None


def test_a_rollout_says_that_the_operators_driver_container_has_nvidia_smi(tenants):
    del tenants.host.programs["nvidia-smi"]
    for path in ("/run/nvidia/validations/driver-ready", "/run/nvidia/nvidia-driver.pid"):
        tenants.host.put(path, "")
    assert "Operator's driver container" in blocker_after_drain(actions.host_info(tenants.host), options()).message


def test_an_unreadable_account_or_slurm_node_is_an_obstacle():
    probe = probe_result(tenants=None, unreadable=["tenants: Cannot read /proc/1/fd."], reboot_reasons={"cpu": WAITS})
    assert all("/proc/1/fd" in text for text in (rollout_blocker(probe).message, reboot_blocker(probe).message))
    probe = probe_result(tenants=[], slurm_node=None, unreadable=["slurm_node: Cannot reach slurmctld."])
    assert "slurmctld" in blocker_after_drain(probe, options()).message
    assert blocker_after_drain(probe, options(slurm=False)) is None


# -- hosts that someone else set up


@pytest.mark.parametrize("suffix", ["-3", "-_-0"])
def test_a_share_of_a_scheduler_may_be_on_any_gpu(tenants, suffix):
    container = Container("main", (tenants.gpu + suffix,), resource="example.com/vgpu")
    hold_host.add_kubelet(tenants.host, Pod(UID, "train", (container,)))
    assert [tenant.devices for tenant in account.read_tenants(tenants.host)] == [None]


def test_the_files_of_an_uninstalled_kubelet_are_no_pods(tenants):
    host = tenants.host
    tenants.pod()
    host.put("/sys/fs/cgroup/kubepods.slice/cgroup.events", "populated 0\n")
    assert account.read_tenants(host)
    del host.servers[hold_host.SOCKET]
    assert account.read_tenants(host) == ()
    host.put("/sys/fs/cgroup/kubepods.slice/cgroup.events", "populated 1\n")
    assert account.read_tenants(host)


def test_pods_of_a_stopped_kubelet_with_another_root_directory_are_unreadable(tenants):
    host = tenants.host
    tenants.pod()
    host.remove(f"{hold_host.KUBELET}/pods/{UID}/etc-hosts")
    host.services.add("kubelet.service", active=False)
    host.put("/sys/fs/cgroup/kubepods.slice/cgroup.events", "populated 1\n")
    assert "bcd_config_kubelet_root_dir" in account.read_tenants(host)[0].description


def test_an_mps_server_in_a_pod_is_no_workload(tenants):
    hold_host.add_kubelet(tenants.host)
    start_process(tenants.host, 70, "nvidia-cuda-mps-server", tenants.node, "/dev/nvidia-uvm", cgroup=POD_CGROUP)
    assert blocker_after_drain(actions.host_info(tenants.host), options()) is None


def test_a_guest_starts_on_vfio_pci_whatever_the_other_gpus_do(tmp_path):
    host = VfioHost(2)
    assert actions.converge(host, "vfio", {"gpus": [{"select": {"index": 0}}]}).state == "converged"
    Tenants(host, host.machine.cards[0], tmp_path).silent_kubelet()
    domain = "<domain><devices><hostdev type='pci'><source><address bus='0x{}'/></source></hostdev></devices></domain>"
    assert [bool(refusals(host, domain.format(pci[5:7]).encode())) for pci in host.cards] == [False, True]


def test_a_rollout_without_slurm_changes_the_driver_but_gives_no_gpu_away(request):
    steps = actions.stop_fabric_manager(request)
    tenants = next(steps)
    tenants.silent_slurmctld()
    set_rollout(tenants.host, "draining")
    set_rollout(tenants.host, "applying", drained=True, ignore_slurm=True)
    assert account.read_tenants(tenants.host, Action.BIND)
    assert next(steps)[0]


def test_a_rollout_skips_a_host_whose_containers_keep_docker_from_restarting(tenants):
    tenants.container()
    probe = actions.host_info(tenants.host)
    assert (
        "live-restore"
        in blocker_after_drain(
            probe, options(section(only=None)), plan=planned(unit("container-toolkit", waits=["Busy"]))
        ).message
    )
    assert blocker_after_drain(probe, options(), plan=planned(unit(DRIVER, waits=["Busy"]))) is None


def test_a_rollout_without_a_cordon_skips_a_driver_change_beside_nvidias_plugin(tenants):
    start_process(tenants.host, 70, "nvidia-device-plugin", tenants.node)
    plan, probe = planned(unit(DRIVER, waits=["Busy"])), actions.host_info(tenants.host)
    assert "cordoned" in blocker_after_drain(probe, options(kubernetes="ignore"), plan=plan).message
    probe["ansible_facts"]["bcd"]["node"] = {"cordoned_by": "others"}
    assert blocker_after_drain(probe, options(kubernetes="ignore"), plan=plan) is None
