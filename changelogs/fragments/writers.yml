---
breaking_changes:
  - >-
    03. If the helper refuses every request after the upgrade, or the agent still repairs a dropped unit, the host has
    the program of 2.0.0. Run ``enroll`` again.
  - >-
    04. If the agent no longer repairs a unit, or ``patch`` no longer updates a driver, its writer has dropped it, and
    ``converge`` names it. List the unit in the inventory again.
  - >-
    05. If a key or a hold that you delete now stays, its variable comes from ``set_fact`` or ``include_vars``, which
    only add. Pass it in the ``vars`` of the role's call, beside a name in ``bcd_writer``.
  - >-
    06. If a run now removes a key that another writer has set, ``bcd_converge_units`` or an override has null for it,
    or ``gpus`` is ``[]``. To leave it alone, delete that line.
  - >-
    07. If a setting that two writers list leaves the host when one deletes it, that writer had listed it last. Run
    the other writer again.
  - >-
    08. If a task with ``state: absent``, ``exclusive: false`` and no settings now removes its unit, it used to do
    nothing. Delete the task, or list the settings to remove.
  - >-
    09. If a variable of your own is now merged over the units, its name begins with ``bcd_converge_overrides_``.
    Rename it.
minor_changes:
  - >-
    Writers - ``bcd_writer`` names an inventory or a role. It then removes its own settings and holds when it no longer
    lists them, and leaves those of other writers alone.
  - >-
    Overrides - every ``bcd_converge_overrides_*`` variable is a layer. The layers merge in the order of their names,
    and ``bcd_converge_overrides`` last. With a signed spec, ``bcd_converge_overrides: {}`` excludes them all.
  - >-
    Writers - a literal null in ``bcd_converge_units`` removes a key, whoever set it, unless a NodeSpec did.
  - >-
    Writers - a run names each setting that it removes.
  - >-
    plan and status playbooks - they show the settings of other writers, and who set each.
bugfixes:
  - >-
    Writers - a setting that a play or a task had once set, such as ``mitigations=off``, survived its deletion from the
    inventory. A setting now belongs to the writer that listed it last. A claim that a task stored under 2.0.0 ends when
    another writer lists the key, or sets it to null.
  - >-
    Writers - a GPU that a task had given to ``vfio`` stayed there, even with ``gpus: []``. That now removes every
    entry, in a module too.
  - >-
    Writers - ``layout: "off"`` passed with MIG on if a task had split one GPU, and warned only once. Every run now
    names that entry, its writer and ``gpus: []``.
  - >-
    Writers - a task's key that could no longer be set, as for an interface that had gone, failed every ``converge``
    without a way out. The error now names its writer, and how to remove it.
  - >-
    Writers - units or assignments from ``set_fact`` or ``include_vars`` removed the inventory's settings, and released
    its idle holds. They now only add.
  - >-
    Writers - two teams' inventories removed each other's settings and holds. Give each a name in ``bcd_writer``.
  - >-
    Overrides - null or a shorter list removed nothing if a play passed the units.
  - >-
    Overrides - a host's ``bcd_converge_overrides`` hid those of its group in the manual's cluster. The group now has a
    layer of its own.
  - >-
    Agent - it reinstalled a driver that had been deleted from the inventory. A dropped unit now stays on the host, and
    nothing enforces it until an input lists it again.
  - >-
    converge playbook - it said nothing about a unit that had been deleted from the inventory. It now names the unit,
    and how to remove it.
  - >-
    Unit modules - ``state: absent`` with ``exclusive: false`` and no settings removed nothing. It now removes the unit.
  - >-
    Unit modules - a failed task also took back settings that were in effect. It now takes back only the others.
  - >-
    Unit modules - after a task was killed or met a full disk, a later pass carried it out.
  - >-
    Signed specs - the play in ``SECURITY.md`` replaced a driver under a running job. Add
    ``bcd_converge_spare_driver: true`` to your copy.
