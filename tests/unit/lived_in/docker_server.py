# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""A Docker server with containers from --gpus, from Compose and from a CDI name. All of them start at boot.

Sources: daemon/nvidia_linux.go of moby/moby turns a device request into NVIDIA_VISIBLE_DEVICES and adds NVIDIA's hook.
From 29.2, daemon/devices_nvidia_linux.go tries CDI first.
The runtime in daemon.json is as in tests/captures, from `nvidia-ctk runtime configure`.
"""

from __future__ import annotations

import hashlib
import json
from dataclasses import dataclass, field
from math import inf

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.unit.fakes.container_host import CONFIG, DAEMON
from tests.unit.fakes.tenants import start_container, start_process

from . import toolkit
from .host import SECRET, LivedInHost

DAEMON_JSON = {
    "features": {"cdi": True},
    "log-driver": "splunk",
    "log-opts": {"splunk-token": f"DummySplunk{SECRET}", "splunk-url": "https://logs.example:8088"},
    "proxies": {"https-proxy": f"http://site:DummyDockerProxy{SECRET}@proxy.example:3128"},
    "runtimes": {"nvidia": {"args": [], "path": "nvidia-container-runtime"}},
}
EXPORTER = "dcgm-exporter"  # its README runs it with --gpus all --cap-add SYS_ADMIN
SCOPE = "[Scope]\nDevicePolicy=strict\nDeviceAllow=/dev/char/1:3 rwm\n"


@dataclass
class Container:
    """`driver` is that of its device request: "" from --gpus, "nvidia" from Compose, or "cdi".

    The `kind` of a held device is bcd.dev/gpu. A container without a `device` requests no GPU.
    """

    name: str
    program: str
    driver: str
    device: str
    computes: bool = False
    restart: str = "unless-stopped"
    is_stopped: bool = False
    has_gpu: bool = False
    library: str = ""  # the version of the driver's libraries that were mounted at its start
    kind: str = "nvidia.com/gpu"
    is_removed_on_exit: bool = False
    health_check: tuple = ()
    is_crashing: bool = False
    lifetime: float = inf  # the seconds after each start at which it exits with an error
    healthy_after: float = 0
    start_period: int = 0
    started_at: float = 0
    exit_code: int = 0
    restarts: int = 0
    project: str = ""
    labels: dict = field(default_factory=dict)
    addresses: dict = field(default_factory=dict)  # by network
    binds: tuple = ()

    @property
    def id(self):
        return hashlib.sha256(self.name.encode()).hexdigest()

    @property
    def starts_with_docker(self):
        return self.restart == "always" or (self.restart == "unless-stopped" and not self.is_stopped)

    @property
    def request(self):
        if self.driver == "cdi":
            names = [f"{self.kind}={device}" for device in self.device.split(",")]
            return {"Driver": "cdi", "Count": 0, "DeviceIDs": names, "Capabilities": None}
        count = {"all": -1, "0": 1}.get(self.device, 0)
        ids = None if count else [self.device]
        return {"Driver": self.driver, "Count": count, "DeviceIDs": ids, "Capabilities": [["gpu"]]}


class DockerServer(LivedInHost):
    """It works if each container has its GPU, and gets it again at a restart."""

    data_root = "/var/lib/docker"

    def __init__(self):
        super().__init__({"docker": "26.1.5", "containerd": "1.7.24"})
        self.move_in()
        self.put(CONFIG, 'disabled_plugins = ["cri"]\n')
        self.put(DAEMON, json.dumps(DAEMON_JSON, indent=4))
        self.containers = [
            Container("notebook", "jupyter", "", "all"),
            Container("llm-serve-1", "vllm", "nvidia", "0", computes=True),
            Container("transcoder", "ffmpeg", "cdi", "0"),
            Container("gpu-metrics", EXPORTER, "", "all", restart="always"),
        ]
        self.programs["docker"] = self._docker
        self.add_daemon("docker.service", self._run_dockerd)
        # Docker waits for the network, so the spec is there first.
        unit = "/usr/lib/systemd/system/docker.service"
        self.put(unit, f"[Unit]\nAfter=nvidia-cdi-refresh.service\n{self.text(unit)}")
        self.boot()

    def run_container(self, *fields, **options):
        """Add a container that has no restart policy, as is the default of Docker and Compose."""
        container = Container(*fields, **{"restart": "no", **options})
        self.containers.append(container)
        self.start(container)
        return container

    def move_to_snap(self):
        """Use the paths of bin/dockerd-wrapper in canonical/docker-snap. /snap/bin is not on bcd's PATH."""
        for path in [path for path in self.files if path.startswith(self.data_root)]:
            del self.files[path]
        self.data_root = "/var/snap/docker/common/var-lib-docker"
        self.put("/snap/bin/docker", "")
        del self.programs["dockerd"]
        self.boot()
        self.interrupted.clear()

    def _docker(self, _host, argv):
        if argv[1] in ("stop", "start", "update"):
            return self._control(argv[1], argv[2:-1], argv[-1])
        if argv[1] == "ps":
            ready = (it for it in self.containers if self.now - it.started_at >= it.healthy_after)
            return Answer(0, "".join(f"{it.id}\n" for it in ready if it.health_check and it.program in self.pids))
        folders = ["/etc/cdi", "/var/run/cdi"] if self.has_cdi else []
        answers = {"LiveRestoreEnabled": "false", "CDISpecDirs": json.dumps(folders), "Runtimes": "nvidia runc "}
        answers["ServerVersion"] = self.versions["docker"]
        return Answer(0, next(f"{text}\n" for key, text in answers.items() if f".{key}" in argv[-1]))

    def _control(self, verb, options, name):
        container = next((it for it in self.containers if it.name == name or it.id.startswith(name)), None)
        if container is None:
            return Answer(1, "", f"Error response from daemon: No such container: {name}\n")
        if verb == "update":
            [option] = options
            container.restart = option.removeprefix("--restart=")
            self._save(container)
        elif verb == "stop":
            container.is_stopped = True
            self._halt(container)
        elif container.program not in self.pids:
            self.start(container)
            if container.device and not container.has_gpu:
                return Answer(1, "", f"Error: failed to start containers: {name}\n")
        return Answer(0, f"{name}\n")

    def _run_dockerd(self, runs):
        self.has_cdi = json.loads(self.text(DAEMON)).get("features", {}).get("cdi", False)
        self.end("dockerd")
        if runs:
            self.put("/run/docker.pid", str(self.spawn("dockerd")))
        for container in self.containers:
            self._halt(container)
            if runs and container.starts_with_docker:
                self.start(container)

    def settle(self):
        for container in self.containers:
            if container.program in self.pids and self.now - container.started_at >= container.lifetime:
                container.exit_code = 1
                self._halt(container)
                if container.restart != "no":
                    container.restarts += 1
                    self.start(container)

    def owner_of(self, program):
        return next((it.name for it in self.containers if it.program == program), program)

    def _gpus_for(self, container):
        if self.versions["docker"] >= "29.2" and self.has_cdi and (cards := toolkit.by_cdi(self, container.device)):
            return cards
        if container.driver != "cdi":
            return toolkit.by_variable(self, container.device, is_privileged=container.program == EXPORTER)
        found = [toolkit.by_cdi(self, device, container.kind) for device in container.device.split(",")]
        return [card for cards in found for card in cards] if self.has_cdi and all(found) else []

    def start(self, container):
        self._halt(container)
        cards, scope = self._gpus_for(container) if container.device else [], f"docker-{container.id}.scope"
        container.is_stopped, container.has_gpu = False, bool(cards)
        container.library, container.started_at, container.exit_code = self.machine.library, self.now, 0
        if container.device and not cards:
            return
        nodes = ["/dev/nvidiactl", *(f"/dev/nvidia{card.minor}" for card in cards)] if cards else []
        if container.program == EXPORTER:
            self.open_gpus(EXPORTER)
        else:
            self.spawn(container.program)
        if cards and container.program != EXPORTER:
            self.working.add(container.program)
        pid = self.pids[container.program]
        start_container(self, pid, *nodes, program=container.program, cgroup=f"/system.slice/{scope}")
        shim = ("-namespace", "moby", "-id", container.id)
        start_process(self, self.spawn(f"shim of {container.name}"), "containerd-shim-runc-v2", argv=shim)
        allowed = [f"DeviceAllow={node} rwm\n" for node in nodes if container.driver == "cdi"]
        self.put(f"/run/systemd/transient/{scope}", SCOPE + "".join(allowed))
        if container.computes:
            instance = cards[0].devices()[0][0].id if cards[0].mig else None
            self.machine.occupy(self.machine.cards.index(cards[0]), pid, container.program, instance)
        self._save(container)

    def _halt(self, container):
        self.end(container.program)
        for program, pid in list(self.pids.items()):
            if container.id in (self.text(f"/proc/{pid}/cgroup") or ""):
                self.end(program)
        self.end(f"shim of {container.name}")
        self.files.pop(f"/run/systemd/transient/docker-{container.id}.scope", None)
        container.has_gpu = False
        self._save(container)

    def _save(self, container):
        config = {
            "ID": container.id,
            "Name": f"/{container.name}",
            "State": {"Running": container.program in self.pids, "Pid": self.pids.get(container.program, 0)},
            "Config": {"Env": [f"HF_TOKEN=DummyHub{SECRET}", "NVIDIA_VISIBLE_DEVICES=all"]},  # as in CUDA's images
            "HasBeenManuallyStopped": container.is_stopped,
            "RestartCount": container.restarts,
        }
        config["State"]["ExitCode"] = container.exit_code
        config["Config"]["Labels"] = dict(container.labels)
        if container.project:
            config["Config"]["Labels"]["com.docker.compose.project.working_dir"] = container.project
        config["NetworkSettings"] = {"Networks": {name: {"IPAddress": ip} for name, ip in container.addresses.items()}}
        config["MountPoints"] = {path: {"Type": "bind", "Source": path} for path in container.binds}
        if container.is_crashing:
            config["State"].update(Restarting=True, ExitCode=1, Pid=0)
            self.end(container.program)
        if container.health_check:
            config["Config"]["Healthcheck"] = {
                "Test": container.health_check,
                "StartPeriod": container.start_period * 10**9,
            }
        host_config = {
            "DeviceRequests": [container.request] if container.device else None,
            "AutoRemove": container.is_removed_on_exit,
            "Runtime": "runc",
            "Privileged": False,
            "CapAdd": ["SYS_ADMIN"] if container.program == EXPORTER else None,
            "RestartPolicy": {"Name": container.restart, "MaximumRetryCount": 0},
            "LogConfig": {"Type": "splunk", "Config": DAEMON_JSON["log-opts"]},
        }
        self.put(f"{self.data_root}/containers/{container.id}/config.v2.json", json.dumps(config))
        self.put(f"{self.data_root}/containers/{container.id}/hostconfig.json", json.dumps(host_config))

    def _watch_runtimes(self, host, argv):
        """A reload applies each scope's device rules again, and those lack what the hook added."""
        if "daemon-reload" in argv:
            for container in self.containers:
                container.has_gpu = container.has_gpu and container.driver == "cdi"
        return super()._watch_runtimes(host, argv)

    def site_state(self):
        return {**super().site_state(), **{it.name: (it.restart, it.is_stopped) for it in self.containers}}

    def workload_faults(self):
        if self.version_of("libnvidia-encode") != self.machine.loaded:
            yield "the transcoder has no NVENC"
        for container in self.containers:
            if not container.device:
                continue
            if not container.has_gpu:
                yield f"{container.name} has no GPU"
            elif container.library != self.machine.loaded:
                yield f"{container.name} has the libraries of another driver"
            elif not self._gpus_for(container):
                yield f"{container.name} would restart without a GPU"

    def follow(self, advice):
        yield from super().follow(advice)
        for container in self.containers:
            if container.name in advice and "--device nvidia.com/gpu=" in advice and container.driver != "cdi":
                container.driver = "cdi"
                self.start(container)
                yield f"recreate {container.name} with CDI"
            is_named = container.id[:12] in advice or f" {container.name} (" in advice
            if not is_named or container.is_stopped:
                continue
            if "such as 0:0" in advice and container.device == "0":
                container.device = "0:0"
            container.is_stopped = True
            self._halt(container)
            self.paused.append(lambda container=container: self.start(container))
            yield f"stop {container.name}"
