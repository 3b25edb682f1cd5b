#!/usr/bin/python
# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

DOCUMENTATION = r"""
---
module: nvidia_driver
short_description: Install and load the NVIDIA driver
version_added: 0.1.0
description:
  - Installs a driver branch or an exact version from the host's configured package repositories, and loads it. The
    driver is converged when the loaded module, the module file for the running kernel, the library and the packages all
    have the same full version.
  - Does nothing if the PCI bus has no NVIDIA GPU, or if all GPUs are bound to C(vfio-pci), so it is safe to use on a
    mixed pool. The other GPU modules then skip that host too.
  - Replaces a loaded driver if nothing uses it. The services of C(nvidia-persistenced), Fabric Manager, IMEX, DCGM, its
    exporter and C(bcd-mps) are stopped and restarted for this, and dependent kernel modules are reloaded. A masked
    service is not started.
  - Moves every installed package of the driver to the new version, including video, graphics and 32-bit libraries,
    metapackages and NVIDIA's pinning package. If the host would lose a component, no package is changed.
  - Keeps an installed Fabric Manager and IMEX at the driver's version, and upgrades C(nvlsm) with Fabric Manager. If
    the host needs one of them and no repository has it at that version, the driver is not changed.
  - C(nvlsm) is not downgraded, because NVIDIA sets only a minimum version for each driver.
  - Leaves a working driver alone while a job, server, container or pod uses it. See O(spare_driver).
  - If only a display, a monitor or another kernel module keeps the driver loaded, installs the packages and reports
    that a reboot is required. Until then C(nvidia-smi) and new GPU programs fail. Set O(max_disruption=service) to
    postpone the change.
  - Installs nothing while a hold, a pod or a Slurm job has a GPU, or while running work needs the Fabric Manager or
    IMEX that would be replaced.
  - Blacklists nouveau in C(/etc/modprobe.d/bcd-nouveau.conf), and rebuilds the initramfs if that may contain nouveau.
    If nouveau is loaded, a reboot is required.
  - Creates missing device nodes, and enables and starts C(nvidia-persistenced) if it is installed.
  - With O(state=unmanaged), the driver, its package locks and the nouveau blacklist stay in place. The files for
    O(persistence_mode) are removed. A lock on the kernel (see O(hold_kernel)) stays too, with a warning.
options:
  branch:
    description:
      - The driver branch, such as V(580), or V(auto).
      - With V(auto), a host that has a driver keeps its branch and, unless O(open) is given, its flavor. Any other gets
        the newest supported production or long-term branch that its package sources offer for its GPUs, if possible
        with six months left. If they have none, O(repository) is added. A feature branch or an ended one is the last
        resort. An image without a driver is refused. V(auto) cannot be combined with O(version).
      - With any branch, an old card for the console may stay without a driver beside newer GPUs.
      - A host needs this option or O(version), from this task or an earlier one.
    type: str
  open:
    description:
      - Whether to install the open kernel modules (V(true)) or the proprietary ones (V(false)).
      - If omitted, a host keeps its flavor, also in a change of branch, unless the branch or a GPU needs the other.
      - A first driver gets the flavor that the GPUs need. Blackwell and later, and Grace Hopper, need the open modules.
        GPUs before Turing need the proprietary ones. All others get the open modules from branch 560 on.
      - Branches after 610 have no proprietary modules, so V(false) is refused there.
    type: bool
  version:
    description:
      - An exact driver version, such as V(580.95.05), which also determines the branch. The packages are locked at this
        version.
      - It replaces an earlier task's O(branch), and a later O(branch) replaces it. The packages then stay locked.
    type: str
  packager:
    description:
      - Whose packages provide the driver. V(ubuntu-server) and V(ubuntu-desktop) are Ubuntu's two series, with and
        without C(-server) in their names. V(distribution) is either of them, Debian's packages, or AlmaLinux's with its
        signed module. V(nvidia) is NVIDIA's repository, which O(repository=vendor) then adds even if the distribution
        offers a driver.
      - If omitted, a host keeps its packager. A first driver comes from the one with the highest priority in apt, or
        from NVIDIA if its pinning package is installed. Among equals, Ubuntu gets its server series, and Debian gets
        NVIDIA's packages.
      - Another packager is a driver change, even at the same version. Fabric Manager and IMEX change with it.
      - C(/etc/apt/preferences.d/bcd-driver-packager.pref) keeps apt's upgrades with the named packager.
      - A host with a GPU is refused if its distribution has no such packages, or if no source offers them.
    type: str
    choices: [ubuntu-server, ubuntu-desktop, distribution, nvidia]
    version_added: 2.0.0
  hold:
    description:
      - If V(true), locks the driver's packages at the installed version, so that a system update cannot replace the
        libraries under the loaded module. Changing O(branch) or O(version) still changes the driver.
      - If DKMS builds the module, V(true) makes the task fail if a newer kernel cannot get its headers. If the module
        is prebuilt, see O(hold_kernel).
      - V(false) lifts the locks that bcd set, unless only they keep the branch, as on RHEL 10, Fedora and SUSE. It
        cannot be combined with O(version). If the option is omitted, existing locks stay.
      - V(false) also unlocks Ubuntu's Fabric Manager, which apt updates with the driver. NVIDIA's stays locked, and
        follows the driver at the next boot.
      - V(false) also replaces the C(nvidia-driver-pinning) package that bcd installed for O(version) with the branch's.
        For one that bcd has not recorded as its own, it prints the command.
    type: bool
    version_added: 1.0.0
  hold_kernel:
    description:
      - V(true) locks the kernel once the driver is installed, and warns whenever a newer one waits. With a prebuilt
        module, it needs O(hold) or O(version), and the playbook C(patch) updates the kernel with the driver. With any
        other, as from DKMS, the kernel stays until you set V(false).
      - If omitted, the kernel is locked only while bcd locks a driver with a prebuilt module, or its Fabric Manager,
        because a new kernel's module may need a newer driver.
      - V(false) lifts the lock. With a prebuilt module, a system update can then install a kernel that has no driver.
    type: bool
    aliases: [holdKernel]
    version_added: 1.3.0
  allow_new_kernel:
    description:
      - What to do if only a newer kernel can have the driver, because the repositories no longer offer a signed module
        or the headers for the running one. V(true) installs that kernel with its modules and the driver, and reports
        that a reboot is required. Otherwise the task fails and names the kernel.
      - A loaded driver is replaced on disk, so C(nvidia-smi) and new GPU programs fail until the reboot.
      - On Debian, the headers' metapackage can bring a newer kernel with the host's first driver or with O(hold=true),
        even if this option is omitted. V(false) prevents that too.
    type: bool
    aliases: [allowNewKernel]
    version_added: 1.1.0
  persistence_mode:
    description:
      - Whether the GPUs stay initialized while they are idle. Without this mode, an idle GPU loses its power limit.
      - If omitted, the mode is on, unless C(nvidia-persistenced.service) is masked or the host's own unit file or
        drop-in passes C(--no-persistence-mode).
      - The mode is set with C(nvidia-smi) and verified. A drop-in corrects the packaged service if needed, as on
        Ubuntu. The daemon is not restarted. If it cannot set the mode at boot, C(bcd-persistence.service) does.
      - systemd is reloaded for the drop-in only once no container, hold or CUDA process is found. Until then,
        C(systemctl) warns that the service has changed on disk.
      - Turning the mode off has the disruption V(gpu).
    type: bool
    aliases: [persistenceMode]
    version_added: 1.1.0
  components:
    description:
      - Parts of the driver to install in addition to CUDA and the tools. V(video) is NVENC and NVDEC. V(graphics) is
        OpenGL, EGL and Vulkan. V(display) is V(graphics) and the X driver, which brings an X server.
      - They are added to an installed driver at its version, without a reload. Taking one off the list removes nothing.
      - If C(doctor) reports a component as removed, reinstall its 32-bit libraries yourself.
      - If this is omitted, a desktop gets V(display). That is a host that boots into a display manager, has its monitor
        on an NVIDIA GPU, and has no console on a BMC. An empty list turns that off.
    type: list
    elements: str
    choices: [video, graphics, display]
    version_added: 1.2.0
  spare_driver:
    description:
      - Whether a working driver stays while a job, server, container or pod uses it. The task then fails, and names
        them. A display or a monitor does not count.
      - If omitted, it is V(true), except with O(signed_spec).
      - V(false) installs the packages under them, and reports that a reboot is required. Until then C(nvidia-smi) and
        new GPU programs fail.
    type: bool
    version_added: 2.0.0
extends_documentation_fragment:
  - bettercompute.bcd.unit
  - bettercompute.bcd.repository
notes:
  - A branch or flavor that one of the GPUs cannot run is refused before any package changes. So is a host whose GPUs
    need different flavors.
  - The module does not upgrade within a branch just because a newer version is available. It does switch to a version
    that something else has installed beside the loaded one.
  - If NVIDIA's packages need a newer C(dkms), as on Debian 12 and Ubuntu 22.04 and 24.04, it is upgraded, and a
    rollback keeps it. Ubuntu's signed modules stay if the new driver has them. NVIDIA's pinning package changes only
    once the driver is downloaded.
  - From branch 620, the daemons of Fabric Manager and IMEX change within a branch only if their dependencies require
    it. After a return to an earlier branch, rpm systems may keep their unused libraries.
  - If an interrupted upgrade left driver packages at mixed versions, they are aligned to O(version) if given, otherwise
    to the version of a locked package, otherwise to the newest installed version.
  - If the kernel requires signed modules, modules signed by the distribution are preferred. An unsigned module is
    reported and not loaded. On Ubuntu, the metapackage for future kernels is also installed if the kernel's own
    metapackage is installed, current and not held.
  - A first driver follows the host's apt preferences, version locks, pinning package and enabled stream. A named driver
    replaces only the last two, with a warning.
  - A vGPU guest without a driver is refused. An LXC guest gets only the libraries of the hypervisor's version,
    locked unless O(hold=false).
  - A driver from a C(.run) file, from NVIDIA vGPU software, from RPM Fusion or of unknown origin is accepted if it
    matches the settings. Otherwise the task is refused, and no package is installed over it. A setting that such a
    driver does not need gets a warning. The unit waits if the driver lacks one of the O(components). bcd cannot lock
    another packager's rpms, so with them O(hold) and O(hold_kernel) wait too.
  - If there is no module for the running kernel, the kernel headers are installed, including for flavors such as
    C(+64k), and DKMS builds it. On rpm systems that kernel's modules packages come too. Headers are never locked.
  - With DKMS, newer kernels get their headers and the module too. With apt, a metapackage such as
    C(linux-headers-amd64) brings those of future kernels.
  - Package locks that bcd sets (apt holds, dnf versionlocks, zypper locks) are tracked in
    C(/var/lib/bcd-hostconfig/package-locks.json) and lifted temporarily for a driver change. If any other lock blocks
    the change, the task fails and shows the command that removes it. On a host managed by release 0.1.0, all existing
    locks on driver packages count as set by bcd.
  - With Secure Boot, a driver is refused if it has no signed module for a newer installed kernel that has one. So is a
    DKMS build without an enrolled key while a driver is loaded.
  - If the driver came from another apt source than O(repository), C(/etc/apt/preferences.d/bcd-nvidia-driver.pref)
    keeps the added source from upgrading it.
  - From NVIDIA's Ubuntu repository, branch 590 and later are installed without an X server.
  - Without O(packager), a host changes its packager only if another one alone offers the requested driver, and warns.
    Leaving NVIDIA's packages that way requires O(version). In any change of packager, the old one's firmware is
    removed, and dpkg lets the new packages take over shared files.
  - A packaged driver without C(nvidia-smi), as C(ubuntu-drivers install --gpgpu) leaves it, gets that at its version.
  - Debian's own packages can have both flavors installed. If the alternative C(nvidia) selects the wrong one, its
    packages are removed. Options in C(/etc/modprobe.d/nvidia-options.conf) do not follow that change; set them for
    C(nvidia) with M(bettercompute.bcd.kernel_modules) instead.
  - After a failed transaction, the locks are set again. RV(notes) names packages that it removed or left unconfigured,
    which have no lock until a run succeeds.
seealso:
  - module: bettercompute.bcd.fabric_manager
  - module: bettercompute.bcd.container_toolkit
  - module: bettercompute.bcd.gpu_settings
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
- name: Keep the host's driver, or install the newest for its GPUs
  bettercompute.bcd.nvidia_driver:
    branch: auto

- name: Install branch 580 in the flavor that the GPUs need
  bettercompute.bcd.nvidia_driver:
    branch: "580"

- name: Add NVIDIA's repository if needed, and keep system updates off the driver
  bettercompute.bcd.nvidia_driver:
    branch: "580"
    repository: vendor
    hold: true

- name: Use NVIDIA's packages, also where the distribution has its own
  bettercompute.bcd.nvidia_driver:
    branch: "580"
    packager: nvidia
    repository: vendor

- name: Install and lock an exact version
  bettercompute.bcd.nvidia_driver:
    version: 580.95.05
    open: true

- name: Install the driver only if none is loaded
  bettercompute.bcd.nvidia_driver:
    branch: "580"
    max_disruption: none
"""

RETURN = r"""
branch:
  description: The branch that V(auto) has kept or chosen. RV(notes) says why. Null if none is offered yet.
  returned: with O(branch=auto), on a host with a GPU
  type: str
  sample: "580"
  version_added: 1.7.0
gathered:
  description: The current settings, as options of this module. Null if the host has none that the unit can take over.
  returned: with O(state=gathered)
  type: dict
  version_added: 1.0.0
unit:
  description: The name of the unit, as used in a section.
  returned: always
  type: str
  sample: nvidia-driver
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
from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.settings import FIELDS

OPTIONS = {**unit_options(FIELDS), "spare_driver": {"type": "bool"}}


def main() -> None:
    from ansible_collections.bettercompute.bcd.plugins.module_utils.entry.ansible_module import run_unit
    from ansible_collections.bettercompute.bcd.plugins.module_utils.units.nvidia_driver.unit import UNIT

    run_unit(UNIT, OPTIONS)


if __name__ == "__main__":
    main()
