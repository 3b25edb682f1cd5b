# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Documentation shared by the modules that can add a package source."""

from __future__ import annotations


class ModuleDocFragment:
    """The option `repository`."""

    DOCUMENTATION = r"""
options:
  repository:
    description:
      - The package source to add if none of the host's own sources offers the packages. Either V(vendor), or a mapping
        with the keys below. V(true) means V(vendor), and V(false) is the same as no value.
      - C(url) is a mirror's V(https://), V(http://) or V(file:///) URL, without a login, a query or variables. Omit it
        to use the vendor's repository with a fingerprint of your own.
      - C(key) is the V(https://) URL or the text of the ASCII-armoured public key. It is required with C(url).
      - C(fingerprint) is the key's full fingerprint, and is required. A key with another fingerprint is refused, and
        further keys in the same file are not installed.
      - C(suite) and C(components) describe an apt repository that is not flat. Other package managers ignore them.
      - If you will add a list of your own for the same flat mirror, set only C(suite), to V(./).
      - If a file on the host already defines the same repository, that file and its key are used instead.
        If that definition is turned off, no source is added, and an installation that needs it waits.
      - A source that was added is updated when the option changes, and removed with the option or the unit.
        If you turn it off, it stays off until its address changes.
      - Its files are named C(bcd-nvidia-driver), C(bcd-nvidia-container-toolkit) or C(bcd-kubernetes). Installed
        packages stay when it is removed, and so does a key that rpm has imported.
      - Through the helper, the option must be part of a signed spec or be allowed by
        O(bettercompute.bcd.host_config#module:allowed_sources).
    type: raw
    version_added: 1.0.0
notes:
  - Package managers and key downloads use C(http_proxy), C(https_proxy) and C(no_proxy) from the task's
    C(environment), and otherwise O(bettercompute.bcd.host_config#module:proxy). The helper uses only the latter.
  - A package manager ignores a task's invalid proxy URL.
    Variables that only the login sets, as from C(/etc/environment), serve only key downloads, unless the task sets one
    of the three too.
"""
