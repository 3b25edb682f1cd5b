# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
---
argument_specs:
  main:
    short_description: Install the bcd command-line program
    version_added: 0.1.0
    author:
      - bettercompute (@bettercompute)
    description:
      - Installs the collection's code under C(/usr/lib/bcd), with the launcher C(/usr/local/sbin/bcd). The C(bcd_agent)
        and C(bcd_helper) roles include this role.
      - The upgrade is atomic. The previous version is kept for passes that are still running, and older versions are
        removed.
      - Registers C(bcd_program_installed), which is changed if the program changed.
      - An unrelated file in the launcher's place is not overwritten. On a read-only C(/usr), as with ostree, the role
        reports that and changes nothing.
      - The unit modules, C(host_section), C(host_plan), C(host_info), C(host_status), C(host_doctor),
        C(rollout_state), C(cdi_holds) and C(gpu_verify) run through the installed program, or through a copy that the
        host caches. The cache keeps three versions, and this role empties it.
      - They run as ordinary modules if the host variable C(bcd_program_pass) is V(false), or the program cannot start.
        They also do with C(async), C(environment), Mitogen, C(ANSIBLE_KEEP_REMOTE_FILES) or
        C(ANSIBLE_DISPLAY_TRACEBACK), and where a command gets no standard input, as with C(requiretty), C(ssh -tt),
        C(su), or a become method other than C(sudo) without pipelining.
      - Unlike a module, the program runs isolated (C(python -I)) and does not log its options to the journal. Ansible
        discovers the host's interpreter only if the program has to be sent. If the program is killed, the task fails.
        This role repairs a damaged installation.
    options:
      bcd_program_python:
        description:
          - The Python interpreter that runs the program, version 3.9 or later. If the system Python is older, as on
            RHEL 8 and SLES 15, use a newer one such as V(/usr/bin/python3.11).
          - The interpreter and every directory in its path must be owned by root and writable only by root. The path
            can have up to 120 characters.
          - Signed specs require the C(cryptography) package for this interpreter.
        type: path
        default: /usr/bin/python3
