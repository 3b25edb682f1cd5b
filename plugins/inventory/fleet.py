# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The inventory plugin fleet."""

from __future__ import annotations

DOCUMENTATION = r"""
name: fleet
short_description: Build groups and host settings from a FleetConfig
version_added: 0.1.0
description:
  - Reads a FleetConfig, a JSON or YAML document of host pools and profiles. Each pool becomes a group. The settings of
    the pool and its profile become each host's C(bcd_converge_units), which the collection's playbooks apply.
  - The file name must end in C(fleet.yml), C(fleet.yaml) or C(fleet.json). A FleetConfig with another name is an error.
  - A host is in a pool if the pool lists it under C(hosts), if its C(bcd_pool) variable names the pool, or if its
    C(bcd_labels) match the pool's C(select). Hosts of another inventory source join only if that source is read first.
    List it first or, in a directory of sources, give it a name that sorts before the FleetConfig.
  - Creates the groups C(bcd_pool_<name>), C(bcd_site_<site>) and C(bcd_class_<class>), in which characters other than
    letters and digits become C(_). The group C(bcd_mig_gate) has the hosts that take their pool's MIG layout.
  - Sets C(bcd_pool), C(bcd_site), C(bcd_class), C(bcd_pool_config), C(bcd_profile_config), C(bcd_fleet_labels),
    C(bcd_converge_units) and C(bcd_converge_site) for each host of a pool. A host variable overrides any of them.
  - A C(when) in a profile also sees labels that are discovered on the host, such as C(cpu.vendor) and C(gpu.count).
    A typed label wins over a discovered one. C(select) sees only typed labels.
  - A key of C(hosts) may be an Ansible host range, such as C(gpu-[01:04]). Its value holds ordinary host variables.
  - A pool's C(policy) generates units. C(sharing.replicas) defaults to 10 for C(mps) and 4 for C(timeslice).
  - A pool's C(overrides) are merged over its units, then each C(bcd_converge_overrides_*) of a host in the order of
    the names, and its C(bcd_converge_overrides) last.
  - The value of a setting or label may be a template, which is rendered with each host's variables. It cannot be a
    C(!vault) value, because settings appear in plans and reports.
  - An invalid FleetConfig ends the run before any task starts, so that no command runs on a partial or empty inventory.
    Every error is reported with its path in the document.
options:
  plugin:
    description:
      - Marks a C(.yml) or C(.yaml) file as a FleetConfig. Needed only if the plugin is not in C(enable_plugins).
    type: str
    choices: [bettercompute.bcd.fleet]
notes:
  - To read files without O(plugin), list this plugin before C(yaml) in C(enable_plugins), as the collection's
    C(ansible.cfg) does. Otherwise the C(yaml) plugin claims them. A C(.json) file always needs this.
  - Nothing is cached.
  - C(cpu.vendor) is V(intel), V(amd) or V(hygon), or on Arm the designer of the cores, such as V(arm), V(ampere) or
    V(nvidia). C(cpu.arch) is what C(uname -m) prints.
  - C(cpu.count) and C(cpu.isolated) count the online and the isolated CPUs. Do not make the C(cpu) unit depend on the
    latter, which it changes. C(numa.nodes) counts the nodes that have both CPUs and memory.
  - C(os.id) and C(os.version) are C(ID) and C(VERSION_ID) of os-release. C(os.family) is V(debian), V(rhel), V(fedora)
    or V(suse), and is missing for other distributions.
  - C(gpu.count) counts the NVIDIA GPUs on the PCI bus. C(gpu.product) is the name of a data center GPU, such as
    V(NVIDIA-H100-80GB-HBM3), and C(gpu.device) is the PCI device ID, such as V(0x2330). Both are missing without GPUs,
    and unknown if the GPUs differ. Installing a driver, enabling MIG or binding a GPU to vfio-pci changes no label.
  - The role C(bcd_converge) and the playbooks discover labels themselves. Before a task of your own that reads or
    signs C(bcd_converge_units), run M(bettercompute.bcd.host_info) with C(labels=true) and register it as
    C(bcd_discovery). Only a discovery of the same run counts, not one from a fact cache.
  - Connection variables are needed before discovery. Let them read C(bcd_labels), not C(bcd_fleet_labels).
  - A host fails if a C(when) depends on a discoverable label that is neither typed nor discovered, or if a GPU that is
    missing from the PCI bus could be the reason why an applied unit no longer matches.
  - The labels C(pool), C(site) and C(class) always come from the document. The key of a label consists of letters,
    digits, C(.), C(/), C(-) and C(_). Names, whole units, C(when), C(select) and C(from) cannot be templates.
  - A pool's C(overrides) cannot have C(mig-layout), and do not restore a unit that C(when) excludes.
  - A later entry of C(hosts) may repeat a host, and its variables win. A range cannot include a port.
  - C(hostConfig), C(policy), a cluster key or a unit without a value is refused, because the file may be truncated.
    Write C({}) instead. Only C(iommu), C(fabric-manager) and C(container-toolkit) may be null, which means C({}).
  - While a busy GPU keeps a host from its pool's MIG layout, the unit C(mig-layout) waits as C(Busy).
author:
  - bettercompute (@bettercompute)
"""

EXAMPLES = r"""
# fleet.yml: two pools; the first selects its hosts from another inventory source
version: 1
profiles:
  - name: deploy
    hostConfig:
      nvidia-driver: {branch: "580", open: true}
      mig-layout: {from: pool}
pools:
  - name: gpu-fra
    site: fra
    class: gpu-host
    profile: deploy
    select: gpu.model == 'h100' and rack in ['r1', 'r2']
    policy:
      migLayout: all-1g.10gb
  - name: sandbox-fra
    site: fra
    class: vps-host
    hosts:
      node-1: {ansible_host: 10.0.0.11}
      node-2: {ansible_host: 10.0.0.12}
    policy:
      hugepages: {size: 1Gi, count: 64, perNuma: true}
      cpu: {governor: performance, isolate: 4-63}
"""

import os
from typing import Any

from ansible import context
from ansible.errors import AnsibleError, AnsibleParserError
from ansible.inventory.helpers import get_group_vars
from ansible.plugins.inventory import BaseInventoryPlugin
from ansible.utils.vars import combine_vars
from ansible.vars.plugins import get_vars_from_inventory_sources

from ..module_utils.formats.text import join_first
from ..plugin_utils.ansible_internals.values import read_decrypted
from ..plugin_utils.fleet import inventory as fleet_inventory
from ..plugin_utils.fleet.config import LABELS, host_limit_errors, validate_fleet
from ..plugin_utils.fleet.document import MAX_BYTES, TOO_LARGE, decode, text_errors
from ..plugin_utils.fleet.errors import InputError, InvalidInput, child_path, format_error
from ..plugin_utils.fleet.host_variables import TEMPLATES
from ..plugin_utils.fleet.inventory import InventoryHost
from ..plugin_utils.fleet.sources import EXPORT, READ, RENAME, has_fleet_name, looks_like_fleet, read_paths
from ..plugin_utils.templates import as_template, is_plain

MAX_PRINTED_ERRORS = 100  # further errors are only counted
PARSER_ERROR = 4  # Ansible's exit status for input that it cannot parse


class InventoryModule(BaseInventoryPlugin):
    """Reads a FleetConfig."""

    NAME = "bettercompute.bcd.fleet"

    def verify_file(self, path: str) -> bool:
        """Return whether the file has the name or the keys of a FleetConfig."""
        return bool(super().verify_file(path)) and (has_fleet_name(path) or looks_like_fleet(path))

    def parse(self, inventory: Any, loader: Any, path: str, cache: bool = True) -> None:
        """Add the groups and hosts of a FleetConfig, or end the run if it is invalid."""
        super().parse(inventory, loader, path, cache)
        document, errors = self._read(path)
        if not has_fleet_name(path):
            if isinstance(document, dict) and any(isinstance(document.get(key), list) for key in ("pools", "profiles")):
                self._abort(path, [InputError("$", RENAME)])
            raise AnsibleParserError(f"{path} is not named as a FleetConfig. {RENAME}")
        if not fleet_inventory.is_fleet(document):
            raise AnsibleParserError(f"{path} is not a FleetConfig: it has no version, pools or profiles key.")
        try:
            self._populate(path, document, errors)
        except Exception as error:  # noqa: BLE001  # see _abort
            self._abort(path, [*errors, InputError("$", f"{type(error).__name__}: {error}")])

    def _populate(self, path: str, document: Any, errors: list[InputError]) -> None:
        """Validate a FleetConfig and add it to the inventory."""
        if not errors or document is not None:
            errors += validate_fleet(document)
        earlier = frozenset(self.inventory.hosts)
        self._add_hosts(document)
        hosts = {name: self._describe_host(name, earlier, errors) for name in self.inventory.hosts}
        before = self._earlier_pools()
        known = {"", *(pool.name for pool in fleet_inventory.pools_of(document)), *before}
        all_pools_known = all(host.pool in known for host in hosts.values() if isinstance(host.pool, str))
        placed, misplaced = fleet_inventory.assign_hosts(
            document, hosts, before, {} if all_pools_known else self._sibling_pools(path)
        )
        errors += misplaced
        if errors:
            self._abort(path, errors)
        self._add_groups(path, fleet_inventory.build_fleet(document, hosts, placed))
        if context.CLIARGS.get("export"):
            self._describe_export()

    def _describe_export(self) -> None:
        """Record what an AWX job cannot see: the hosts of other slices, and which variables are the project's.

        Without --export, ansible-inventory would print the record once for each host.
        """
        everyone = self.inventory.groups["all"]
        sources = [*self.inventory.processed_sources, self.inventory.current_source]
        names = {*everyone.vars, *get_vars_from_inventory_sources(self.loader, sources, [everyone], "all")} - {EXPORT}
        record = {
            "hosts": as_template(",".join(filter(is_plain, self.inventory.hosts))),
            "variables": [as_template(name) for name in sorted(map(str, names)) if is_plain(name)],
        }
        self.inventory.set_variable("all", EXPORT, record)

    def _read(self, path: str) -> tuple[Any, list[InputError]]:
        """Return the document as Ansible loads it, or None if it cannot be loaded, and the errors in its text."""
        try:
            if os.path.getsize(path) > MAX_BYTES:
                return None, [InputError("$", TOO_LARGE)]
            content, is_plaintext = read_decrypted(self.loader, path)
            text = decode(content)
            errors = text_errors(text)
            if any(each.path == "$" for each in errors):
                return None, errors  # the text is not safe to pass to Ansible's loader
            document = self.loader.load(as_template(text), file_name=path, show_content=is_plaintext)
        except InvalidInput as error:
            return None, list(error.errors)
        except Exception as error:  # noqa: BLE001  # see _abort
            return None, [InputError("$", str(error))]
        pools = fleet_inventory.pools_of(document)
        too_many = host_limit_errors({child_path(pool.path, "hosts"): pool.config.get("hosts") for pool in pools})
        return (None, too_many) if too_many else (document, errors)

    def _abort(self, path: str, errors: list[InputError]) -> None:
        """Print the errors and end the run.

        Ansible would turn an exception into a warning and try its yaml plugin, which skips unknown keys and
        succeeds. A play or an AWX import would then continue with an inventory that has no hosts.
        """
        lines = join_first(map(format_error, dict.fromkeys(errors)), MAX_PRINTED_ERRORS, "\n", "\nand {} more")
        self.display.error(f"{path} is not a valid FleetConfig:\n{lines}", wrap_text=False)
        raise SystemExit(PARSER_ERROR)

    def _add_hosts(self, document: Any) -> None:
        """Add the hosts that the document names, with their variables."""
        for pool in fleet_inventory.pools_of(document):
            for name, entry in fleet_inventory.hosts_of(pool).items():
                self.inventory.add_host(name)
                for key, value in entry.variables.items():
                    self.inventory.set_variable(name, key, value)

    def _describe_host(self, name: str, earlier: frozenset[str], errors: list[InputError]) -> InventoryHost:
        """Describe a host by its variables so far, including host_vars and group_vars beside the sources."""
        host = self.inventory.hosts[name]
        own = self._variables(host)
        self.templar.available_variables = own
        rendered: dict[str, Any] = {}
        for key in ("bcd_pool", LABELS):
            try:
                rendered[key] = self.templar.template(own[key]) if key in own else None
            except AnsibleError as error:
                text = f"Cannot render {key} of host {name} while the inventory is read ({error}). Use a plain value."
                errors.append(InputError("$.pools", text))
        groups = frozenset(group.name for group in host.get_groups())
        return InventoryHost(name in earlier, rendered.get("bcd_pool"), rendered.get(LABELS), groups)

    def _variables(self, host: Any) -> dict[str, Any]:
        sources = [*self.inventory.processed_sources, self.inventory.current_source]
        groups = host.get_groups()
        variables = get_group_vars(groups)
        for more in (
            get_vars_from_inventory_sources(self.loader, sources, groups, "all"),
            host.get_vars(),
            get_vars_from_inventory_sources(self.loader, sources, [host], "all"),
        ):
            variables = combine_vars(variables, more)
        return dict(variables)

    def _earlier_pools(self) -> dict[str, str]:
        """Return the pools of the FleetConfigs that were read earlier."""
        return {
            group.vars["bcd_pool"]: "an earlier FleetConfig"
            for group in self.inventory.groups.values()
            if "bcd_pool_config" in group.vars
        }

    def _sibling_pools(self, path: str) -> dict[str, str]:
        """Return the pools of the other FleetConfigs in the directory.

        The files may be large, so call this only if needed.
        """
        folder, own = os.path.split(path)
        pools: dict[str, str] = {}
        for name in sorted(os.listdir(folder or ".")):
            if name != own and has_fleet_name(name):
                document, _errors = self._read(os.path.join(folder, name))  # reported when it is a source
                pools.update({pool.name: name for pool in fleet_inventory.pools_of(document)})
        return pools

    def _add_groups(self, path: str, fleet: fleet_inventory.Fleet) -> None:
        for group, hosts in fleet.members.items():
            self.inventory.add_group(group)
            for host in hosts:
                self.inventory.add_host(host, group=group)
        for group, variables in fleet.variables.items():
            for key, value in variables.items():
                self.inventory.set_variable(group, key, value)
            for key, text in TEMPLATES.items():
                self.inventory.set_variable(group, key, as_template(text))
        read = self.inventory.groups["all"].vars.get(READ, [])
        self.inventory.set_variable("all", READ, [*read, as_template(os.path.realpath(path))])
        read_paths.add(os.path.realpath(path))
        if fleet.empty:
            self.display.warning(f"{path}: No hosts in {', '.join(fleet.empty)}. {fleet_inventory.SOURCE_ORDER_HINT}")
