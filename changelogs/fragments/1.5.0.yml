---
release_summary: >-
  The new playbook ``patch`` updates a server or a fleet, and a host counts as patched only if it has its updates.
  Release 1.4.0 counted some hosts wrongly, so read the porting guide. After the upgrade, run ``enroll`` on enrolled
  hosts, and then ``doctor``.

major_changes:
  - >-
    The playbook ``patch`` previews and installs updates, and needs no variable. It removes old kernels, and leaves a
    host in service if it needs no update or reboot. Its optional settings are ``bcd_patch_every``,
    ``bcd_patch_since`` and ``bcd_patch_exclude``.

minor_changes:
  - The lists of servers and jobs take pods as ``namespace/name``, and pods take the label ``bcd.dev/workload``.
  - Updates are downloaded before the drain, and the report shows what each host's last patch changed.
  - Without the callback, ``converge`` names each host's changed units and new holds.
  - A first ``converge`` is faster. On Debian and Ubuntu, bcd no longer rebuilds an initramfs without nouveau.
  - The example AWX project spares running jobs. Add the settings of its ``spare_jobs.yml`` to your copy.

breaking_changes:
  - >-
    **If 1.4.0 has patched your hosts**, some may lack updates although ``status`` shows them as patched. Follow "Find
    hosts that 1.4.0 wrongly counted as patched" in ``docs/upgrading.md``. A host now becomes overdue if a conflict,
    bcd's lock on the kernel, a boot into an old kernel or an update of only the driver leaves it without updates.
  - >-
    **If a timer or an AWX schedule patches with** ``reboot``, it keeps working.
    Before you use ``patch``, follow "Move a timer
    to patch" in ``docs/upgrading.md``, or hosts may reboot twice. An AWX project needs ``docs/awx-project/patch.yml``.
  - >-
    **If a timer's failure alerts you**, expect one when a host has been drained and idle for a day. A mirror's outage
    fails the run only after a day. A failed host is tested again daily and after a boot, instead of in every run.
  - >-
    **If an Ubuntu host has Fabric Manager** and the driver has ``hold: false``, the next ``converge`` unlocks the
    driver, the kernel and Ubuntu's Fabric Manager. Set ``hold: true`` to keep them locked.
  - >-
    **If you copied the example** ``gpu_server.yml``, replace it, because it could reboot a busy host. It now takes its
    units from the inventory, so move yours to ``gpus.yml``, including the toolkit's ``defaultRuntime: true``.
  - >-
    **If you keep variables beside a playbook that imports bcd's**, move ``group_vars`` and ``host_vars`` beside the
    inventory. A run that would miss a ``bcd_`` variable now stops, unless you set ``bcd_ignore_project_vars``.
  - >-
    **If you exclude a host whose patch has failed**, name it in ``bcd_reboot_ignore_failed``. It now stops its pool
    even from outside ``--limit``.
  - >-
    **If your controller is one of the hosts**, reboot it yourself. No playbook does so any more, even over SSH.
  - >-
    **New checks can fail a host after maintenance.** Its mounts and RDMA ports must return, and under ``patch`` its
    virtual machines. To accept a loss, list ``mounts``, ``rdma`` or ``guests`` in ``bcd_maintenance_ignore_lost``.
    After ``reboot``, a host must also meet the expectations in ``bcd_verify_*`` that it met before.
  - >-
    **New checks can prevent a reboot.** A declared job blocks it even without a GPU, unless you set
    ``bcd_maintenance_ignore_declared_jobs``. So does a new kernel that lacks a loaded module such as ZFS, unless you
    set ``bcd_reboot_ignore_next_boot``.
  - >-
    **Packages now restart their own services during the system update**, which follows the drain.

bugfixes:
  - >-
    Canaries - a new kernel or driver goes to one host first, even in the middle of a run, and stops spreading once
    half of its hosts are sick. A failure prints the way back to the old kernel.
  - >-
    Control planes - a complete spec with a newer generation and only ``acknowledge`` is ``PROGRESSING``, with the
    reason ``OnlyAcknowledged``, while the node keeps its units or holds. A new hold waits for the MIG layout, vfio
    device or huge pages that it needs, instead of emitting ``AllocationFailed``.
  - >-
    Drains - a patch that finishes a host also ends another request's drain. A sick host gets the next free place in
    the budget, and an unattended run does not repeat the soak.
  - >-
    Ignored input - a run says so if it cannot obey a unit's tag, if ``defaultRuntime`` has no effect, as on k3s, or if
    package locks outlast their setting. Maintenance and ``health`` accept a list as ``bcd_hosts``.
  - >-
    Output - printed commands keep the login and vault options, and advise ``rollout`` for a busy host's new driver.
    ``Next:`` no longer calls unfinished work done. A plain reboot is not shown as a patch, nor a program that started
    over as restored.
  - >-
    Reboots - a race in creating a directory no longer fails a rebooted host with "File exists". The pause after the
    boot waits for a ``docker compose up`` that has yet to start its first container.
  - >-
    Updates - omitted updates, failed rpm scriptlets and a newer release of Amazon Linux are named. An update stops
    with advice if apt would remove a manually installed package, or if a killed dnf has left duplicates. An expired
    repository key that bcd installed is fetched again, and must have the same fingerprint.
