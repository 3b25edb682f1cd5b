# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The paths, names and version of bcd's installation on an enrolled host."""

from __future__ import annotations

PROXY_CONFIG = "/etc/bcd/proxy.env"  # separate from config.toml, which the bcd group can read: it may hold a password
TASK_SETS_PROXY = "BCD_TASK_SETS_PROXY"  # in a module's environment if its proxy variables are not just the login's
TASK_HOST = "BCD_TASK_HOST"  # in a module's environment: the inventory name with which its warnings begin
TASK_IS_ASYNC = "BCD_TASK_IS_ASYNC"  # likewise, if no action will see the module's result
TASK_IS_PRIVATE = "BCD_TASK_IS_PRIVATE"  # likewise, if the collection itself calls it, and may set private options
CONFIG = "/etc/bcd/config.toml"  # root's policy: trusted signers, allowed clusters, whether bcd may manage units
STATE_DIRECTORY = "/var/lib/bcd-hostconfig"

SCRIPT = "/usr/local/sbin/bcd"  # the launcher of the bcd program
# The launcher's second line. A file at that path without it belongs to another program.
SCRIPT_MARKER = "# Made by bcd install: local edits are replaced."
PROGRAMS = "/usr/lib/bcd"  # holds one directory of code for each version
DIGEST_FILE = "program.sha256"  # in each of those directories: the digest of the zip that it was unpacked from
REQUEST = "request"  # the subcommand with which Ansible runs a pass
EXIT_WRONG_VERSION = 69  # the exit status of a program whose code is not the requested version
EXIT_START_REFUSED = 77  # the exit status with which `bcd libvirt-hook` refuses a virtual machine

SOCKET = "/run/bcd/helper.sock"  # of the helper, the privileged service for non-root accounts
GROUP = "bcd"  # its members may use the helper and read config.toml

HELPER_SOCKET = "bcd-helper.socket"
HELPER_SERVICE = "bcd-helper.service"
AGENT_TIMER = "bcd-agent.timer"
AGENT_SERVICE = "bcd-agent.service"
FABRIC_REPAIR_SERVICE = "bcd-fabric-manager.service"
HOLDS_SERVICE = "bcd-holds.service"
RESUME_SERVICE = "bcd-resume.service"

VERSION = "3.0.0"  # as in galaxy.yml
PROTOCOL = 3  # the major release whose defaults this code has; the helper and its clients must agree on it
SCRIPT_PROTOCOL = f"# protocol: {PROTOCOL}"  # a line of the launcher
VERSION_MISMATCH_FIX = "run the playbook bettercompute.bcd.enroll as root, which installs the collection's bcd program"
