---
minor_changes:
  - >-
    fleet inventory - ``bcd_fleet_discovery`` makes every host follow its discovered labels, or turns discovery off.
    host_info returns the new fact ``predates_discovery``.
bugfixes:
  - >-
    fleet inventory - a discovered label alone no longer removes or adds a unit on a host that release 0.1.0 set up, and
    a discovered count of 0 is false.
  - >-
    fleet inventory - a host name with brackets that are no range is accepted again if it is an IPv6 address or has an
    ``ansible_host``.
  - >-
    enroll playbook - ``policy.kubernetes.gpu``, which release 0.1.0 ignored, no longer installs the device plugin. It
    upgrades or removes an installed one. Set ``bcd_device_plugin_state`` to install it.
  - >-
    A package manager repeats a failed download without the task's proxy, and ignores an invalid proxy URL of the task.
  - >-
    cdi_holds - an ``env`` value may again end with a backslash or open a quote, and runs as root drop no events on a
    host that release 0.1.0 set up.
  - Playbook flags accept ``n`` and ``f`` for false again.
