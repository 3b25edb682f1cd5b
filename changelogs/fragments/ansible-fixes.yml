# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
security_fixes:
  - >-
    All modules remove private keys, bootstrap tokens and URL credentials from their results and from the system log,
    whichever option has them. Before, ``sign_spec`` could print a key given in ``certificates``, and a key given as
    ``signing_key`` was quoted in the error. Filters and the inventory plugin remove them from their errors.
  - On ansible-core 2.22, registered results and cached facts no longer contain the values of ``no_log`` options.
  - bcd_config role - refuse a private key in ``bcd_config_authorized_keys`` instead of writing it to the host.
  - bcd_devices role - never log the request to ``bcd_devices_events_url``, because the URL can hold a token.
  - awx_setup playbook - verbose runs no longer show ``bcd_awx_project_url`` and ``bcd_awx_extra_vars``.
bugfixes:
  - host_section, host_plan - the MIG gate now runs under Mitogen. It was skipped, so free GPUs changed before busy
    ones.
  - The collection causes no deprecation warning on ansible-core 2.22.
  - >-
    The example rulebook limits the doctor job to the alert's ``node`` label instead of its ``instance`` label.
    The documentation now asks for AWX 21.2 or newer.
