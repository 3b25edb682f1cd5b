---
minor_changes:
  - >-
    host_section, host_plan, host_info, cdi_holds, and the modules of units - go through the program ``bcd`` where
    it is installed on the host, by one command; elsewhere the same code is carried to the host's Python. Neither takes
    a module, and the results are the same; the variable ``bcd_program_pass`` says which hosts are asked, and has
    modules run everywhere.
  - >-
    host_section, host_plan, the modules of units, bcd agent - a unit that had nothing to do is known again by what it
    asked then, as long as the host answers the same; what was asked is kept in ``/run/bcd-hostconfig`` until the next
    boot.
  - >-
    where the program ``bcd`` is not installed, a host compiles what is carried to it once in a boot, and keeps that in
    ``/run/bcd-hostconfig/bytecode``.
  - >-
    ``bcd_converge_reboot_required`` of a run's statistics names only the hosts that wait for a reboot.
  - >-
    host_doctor - tells of an installed program whose folder is gone.
bugfixes:
  - >-
    k8s_join - a cluster whose authority is an intermediate one is believed on every Python, not only from 3.13 on.
