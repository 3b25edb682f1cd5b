#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: container_toolkit
short_description: Install the NVIDIA Container Toolkit and configure container runtimes
version_added: 0.1.0
description:
  - Installs C(nvidia-container-toolkit) if C(nvidia-ctk) is missing, or changes it to O(version).
  - Skips a host without a GPU for containers if M(bettercompute.bcd.nvidia_driver) manages that host too.
  - Adds the C(nvidia) runtime to containerd, Docker and CRI-O, and enables the Container Device Interface (CDI). A
    runtime whose effective configuration is already correct is not changed. Podman supports CDI without configuration.
  - Generates the CDI spec C(/etc/cdi/nvidia.json), which names every GPU and MIG device by index and by UUID. This
    waits until the driver is loaded.
  - Restarts Docker only if the running daemon lacks CDI or is older than the toolkit. It is reloaded for the runtime.
  - Restarts the others only if they run and their configuration changed. A configuration that the runtime cannot read
    is refused. If containerd does not respond after the restart, its previous files are restored, and the same change
    is not retried until the next boot.
  - Restarts a running k3s or RKE2 that has no working C(nvidia) runtime, also from drop-ins. Their pods keep running.
  - Waits for a CRI-O that fails to start, unless the host uses another runtime and O(runtimes) is omitted.
  - With O(state=unmanaged), the toolkit, its package locks, the runtime configuration and the CDI spec stay in place.
    Only O(default_runtime) is undone.
options:
  cdi:
    description:
      - Whether containers get GPUs through CDI. Defaults to V(true).
      - If V(false), the module only adds the C(nvidia) runtime, and neither creates nor removes a CDI spec.
    type: bool
  cdi_only:
    description:
      - Whether CDI is the only way for an unprivileged container to get a GPU, so that it cannot take another
        tenant's. If it is omitted, the toolkit's policy stays as it is, and a new toolkit allows C(docker run --gpus).
      - With O(cdi=true), it defaults to V(true) in a NodeSpec or FleetConfig, on a host with bcd's device plugin, and
        through the helper unless root has set O(bettercompute.bcd.host_config#module:allow_non_cdi).
      - If V(true), NVIDIA's device plugin gives no GPU, nor does C(docker run --gpus) before Docker 29.2. The step
        has the disruption V(service), and comes last. It waits until the running runtimes have CDI, and while a
        container, pod, service or device plugin requests GPUs in another way. Stopped Docker containers count.
      - V(false) keeps C(NVIDIA_VISIBLE_DEVICES) working beside CDI, or allows it again. Through the helper it needs a
        signed spec or O(bettercompute.bcd.host_config#module:allow_non_cdi). bcd's own device plugin then offers no
        device. The unit waits while the toolkit's C(mode) makes C(docker run --gpus) fail.
      - Other settings in C(/etc/nvidia-container-runtime/config.toml) are preserved.
    type: bool
    aliases: [cdiOnly]
    version_added: 1.2.0
  force_cdi_only:
    description:
      - If V(true), implies O(cdi_only=true), and does not wait. Containers that do not use CDI get no GPU at their next
        start.
    type: bool
    aliases: [forceCdiOnly]
    version_added: 1.2.0
  runtimes:
    description:
      - The runtimes to configure, any of V(containerd), V(docker), V(crio) and V(podman). Defaults to those that are
        installed.
      - V(containerd) includes that of k3s and RKE2.
      - The unit waits for a listed runtime that is not installed, or cannot read the CDI spec.
    type: list
    elements: str
  default_runtime:
    description:
      - If V(true), C(nvidia) becomes the default runtime of Docker, containerd and CRI-O, for containers and pods that
        are created afterwards. Docker is reloaded for that, and the others are restarted.
      - It does not reach Podman, or the containerd of k3s, RKE2, k0s or MicroK8s. For those four, the unit names their
        own setting and waits for it. It also waits for Docker's snap, and if it configures no runtime with a default.
      - Unless only CDI is allowed, any image that sets C(NVIDIA_VISIBLE_DEVICES=all) then gets every GPU, even a held
        one.
      - If it is V(false) or unset on the host, the site's own default applies, even if that is C(nvidia). A default
        that bcd has replaced is restored.
    type: bool
    aliases: [defaultRuntime]
    version_added: 1.4.0
  version:
    description:
      - The version of all packages of the toolkit and of C(libnvidia-container), such as V(1.18.1) or V(1.18.1-1). They
        are upgraded or downgraded together, and locked as with O(hold=true).
      - If no source has it after a refresh of the index, the unit fails before it changes a package, lock or runtime.
      - If the host has no such setting, the installed version stays. So do earlier locks, until you set
        O(hold=false).
    type: str
    version_added: 1.4.0
  hold:
    description:
      - If V(true), locks the packages of the toolkit and of C(libnvidia-container) at the installed version, so that a
        system update does not replace them.
      - V(false) lifts the locks that bcd set. If the option is omitted, existing locks stay.
    type: bool
    version_added: 1.1.0
extends_documentation_fragment:
  - bettercompute.bcd.unit
  - bettercompute.bcd.repository
notes:
  - containerd and CRI-O get a drop-in file, and Docker gets a few keys in C(daemon.json). All other settings
    are preserved. The containerd drop-in, C(/etc/containerd/conf.d/99-zz-bcd.toml), is shared with
    M(bettercompute.bcd.k8s_join).
  - Two keys in C(/etc/nvidia-container-runtime/config.toml) are set where containers would not start without them.
    Those are C(no-cgroups) in a user namespace, such as an unprivileged LXC guest, and C(runtimes) if CRI-O has the
    only crun or runc.
  - If another task removes bcd's keys from C(daemon.json), a warning prints them for that task. Containers whose
    restart policy failed for lack of them are started once Docker has them again.
  - containerd 1.x reads each plugin's whole table from the last file that has it. The drop-in therefore repeats the
    existing table, is regenerated on each run, and is checked with C(containerd config dump) before it is written.
  - If C(/etc/containerd/config.toml) is missing, it is created from containerd's defaults, with the systemd cgroup
    driver on systemd hosts, unless a kubelet runs with cgroupfs.
  - Every NVIDIA device node gets a link in C(/dev/char), which C(/etc/udev/rules.d/72-bcd-nvidia-dev-char.rules)
    restores at boot. Without the links, C(systemctl daemon-reload) revokes GPU access from running containers whose
    cgroups systemd manages.
  - The CDI spec is regenerated if one of its paths is missing, or after a change to the driver, its libraries, the
    devices, the device nodes, the toolkit, its C(config.toml), or an C(NVIDIA_CTK_*) variable in
    C(nvidia-cdi-refresh.env). A new spec is validated before it replaces the old one.
  - Runtimes drop a device that two files in one directory define. So if C(/etc/cdi) has your own spec of all GPUs, such
    as C(nvidia.yaml), that file is kept current instead of C(nvidia.json). A warning lists any device name that
    disappears. C(bcd-cdi-watch.path) switches to a file that appears later, also after the unit's removal.
  - If a runtime such as Podman 4.9 cannot read the groups that toolkit 1.19 adds to the spec, the feature flag
    C(no-additional-gids-for-device-nodes) is set in C(nvidia-cdi-refresh.env).
  - C(bcd-cdi.service) generates the spec again at every boot, before the runtimes start. That needs toolkit 1.15. The
    service stays when the unit is removed; O(cdi=false) removes it.
  - C(nvidia-cdi-refresh), which newer toolkits run at boot, is configured to write the same file. Its default output in
    C(/var/run/cdi) would take precedence. RV(notes) reports invalid third-party specs in both directories.
  - While a GPU is lost, C(nvidia-smi -L) is incomplete, so the old spec is kept. The unit fails with the GPU's PCI
    address until you reset the GPU or reboot the node.
seealso:
  - module: bettercompute.bcd.nvidia_driver
  - module: bettercompute.bcd.cdi_holds
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Configure all installed runtimes for CDI
  bettercompute.bcd.container_toolkit:

- name: Let unprivileged containers request GPUs only through CDI
  bettercompute.bcd.container_toolkit:
    cdi_only: true

- name: Change to one version, and make nvidia the default runtime
  bettercompute.bcd.container_toolkit:
    version: 1.18.1
    default_runtime: true

- name: Install the toolkit from a mirror
  bettercompute.bcd.container_toolkit:
    repository:
      url: https://mirror.example.com/libnvidia-container/stable/deb/amd64
      key: https://mirror.example.com/libnvidia-container/gpgkey
      fingerprint: C95B321B61E88C1809C4F759DDCAE044F796ECB0

- name: Configure only Docker, without restarting it
  bettercompute.bcd.container_toolkit:
    runtimes: [docker]
    max_disruption: none

- name: Stop managing the toolkit and leave it in place
  bettercompute.bcd.container_toolkit:
    state: unmanaged
"""

RETURN = r"""
gathered:
  description: The current settings, as options of this module. Null if the host has none that the unit can take over.
  returned: with O(state=gathered)
  type: dict
  version_added: 1.0.0
non_cdi_users:
  description: The containers, pods, services and device plugins that request GPUs in another way than CDI.
  returned: while O(cdi_only) waits for them
  type: list
  elements: str
  version_added: 1.2.0
unit:
  description: The name of the unit, as used in a section.
  returned: always
  type: str
  sample: container-toolkit
state:
  description:
    - The state of the unit. V(converged) if the host matches the settings, V(progressing) if the unit is waiting or a
      retry may help, otherwise V(failed).
  returned: always
  type: str
  sample: converged
absent:
  description: Whether the unit is being removed.
  returned: always
  type: bool
removal:
  description:
    - The progress of the removal. One of V(done), V(planned) in check mode, V(waiting) (see RV(pending)) or V(failed).
      A removal that is V(done) may still need a reboot.
    - Null if the unit is not being removed or was not present.
  returned: always
  type: str
pending:
  description:
    - The reasons why the unit is waiting. Each entry has a C(message) and a C(reason), which is V(RebootRequired),
      V(Busy), V(NotReady) or V(HeldBack).
    - An entry may have C(details), its message after the cause, and C(drainable) if a rollout can end it.
  returned: always
  type: list
  elements: dict
reboot_required:
  description: Whether RV(pending) has an entry with the reason V(RebootRequired).
  returned: always
  type: bool
reboot_now:
  description:
    - Whether to reboot now. Unlike RV(reboot_required), it is false if the next boot is broken, if the last reboot had
      no effect, while steps are held back, or while a reboot would end running work, which C(running_work) in
      RV(pending) names.
  returned: always
  type: bool
  version_added: 1.7.0
conditions:
  description:
    - Problems for an operator or a control plane to act on. Each entry has a C(type), C(status), C(reason) and
      C(message).
  returned: always
  type: list
  elements: dict
steps:
  description:
    - The steps that were run or planned, in order. Each entry has an C(action), its C(disruption) level and a C(done)
      flag.
    - In check mode, a step that cannot be predicted also has C(known_after), the event that it depends on.
  returned: always
  type: list
  elements: dict
removed_settings:
  description: The names of the settings that this run removed from the unit, or would remove in check mode.
  returned: if there are any; for a whole unit, only those of other writers
  type: list
  elements: str
  version_added: 3.0.0
notes:
  description: Informational messages that do not affect RV(state), such as files that a removal leaves in place.
  returned: always
  type: list
  elements: str
deferred:
  description: The work that is left to the image's boot, or to the first run after it. None of it has been verified.
  returned: with O(target=image)
  type: list
  elements: str
  version_added: 1.2.0
advice:
  description: The RV(notes) that need attention, which are printed as warnings.
  returned: when there are any, but a mere caveat only until the host has converged
  type: list
  elements: str
  version_added: 1.2.0
reason:
  description: V(Refused) if nothing was written and a retry cannot help, otherwise V(StepFailed).
  returned: failure
  type: str
refused_by_config:
  description: V(true) if root's C(/etc/bcd/config.toml) forbids the request or is invalid.
  returned: when that is the cause of a refusal
  type: bool
  version_added: 1.1.0
retryable:
  description: Whether a retry may succeed.
  returned: failure
  type: bool
"""

from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.python_version import require_supported_python

require_supported_python()

from ansible_collections.bettercompute.bcd.plugins.module_utils.converge.module_options import unit_options
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.settings import FIELDS

OPTIONS = unit_options(FIELDS)


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
