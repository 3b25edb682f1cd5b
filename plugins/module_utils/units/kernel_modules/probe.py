# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Read the state and parameters of kernel modules from /sys/module."""

from __future__ import annotations

from ...engine.host import Host
from ...engine.plan import History
from ...engine.predicted_host import deferred, is_known
from ...errors import NotKnownYet, StepFailed
from ...nvidia.driver import is_selected_file
from ...system.kernel import bridge_filter
from ...system.kernel.initramfs import probe_initramfs
from ...system.kernel.modprobe import MANAGED_CONF, command_line_options, other_directives
from ...system.kernel.modules import NVIDIA_PARAMS, is_builtin, kernel_name, parse_nvidia_params, refcnt
from . import driver_modules
from .plan import RECORD_DIRECTORY, Module, State, needs_no_unloading, record_path
from .settings import LOAD, Settings, named, parameters_of

# Every use of NV_DEFINE_PARAMS_TABLE_ENTRY_CUSTOM_NAME in the driver's nv-reg.h, from branch 515 to 595.
REPORTED_AS = {"NVreg_RestrictProfilingToAdminUsers": "RmProfilingAdminOnly"}
COMMON_PARAMETERS = ("async_probe", "dyndbg")  # the kernel accepts these for every module


def probe(host: Host, settings: Settings | None, history: History) -> State:
    """Read the drop-ins and every module named in the settings or a state file.

    The modules' users are read only if a module may have to be unloaded.
    """
    if settings is None:
        return _read_state(host, Settings(load=(), options={}, blacklist=()))
    observed = _read_state(host, settings)
    if settings.options:
        observed = observed._replace(overrides=(*observed.overrides, *command_line_options(host)))
        ignored = driver_modules.find_ignored_options(host, settings.options, history)
        observed = observed._replace(ignored_by_driver=ignored)
    if bridge_filter.MODULE in settings.load:
        module = observed.modules[bridge_filter.MODULE]
        if not (module.loaded or module.builtin):
            observed = observed._replace(cut_off_guests=bridge_filter.describe_cut_off_guests(host))
    if any(name in driver_modules.MODULES and not observed.modules[name].loaded for name in settings.load):
        observed = observed._replace(driver=deferred(driver_modules.probe_driver, host))
    if deferred(needs_no_unloading, settings, observed, history) is True:
        return observed
    return observed._replace(modules={name: with_users(host, current) for name, current in observed.modules.items()})


def _read_state(host: Host, settings: Settings) -> State:
    """Read the modules and the files, which every plan needs."""
    requested = named(settings)
    names = sorted({*requested, *host.names(RECORD_DIRECTORY)})
    modules = {name: read_module(host, name, parameters_of(settings, name)) for name in names}
    for name in settings.load:
        modules[name] = resolve_alias(host, modules[name])
    for name in {*settings.load, *settings.options}:
        if is_selected_file(host, name):
            modules[name] = _first_present(host, modules[name], [kernel_name(name)])
    for name in settings.options:
        modules[name] = modules[name]._replace(unknown=_unknown_parameters(host, modules[name]))
    return State(
        load_file=host.file(LOAD),
        probe_file=host.file(MANAGED_CONF),
        modules=modules,
        initramfs=probe_initramfs(host, MANAGED_CONF),
        overrides=other_directives(host, frozenset(requested)),
    )


def read_module(host: Host, name: str, parameters: tuple[str, ...]) -> Module:
    """Read one module and the named parameters, without its users."""
    sysfs_name = name.replace("-", "_")
    folder = f"/sys/module/{sysfs_name}"
    loaded = host.exists(f"{folder}/refcnt")  # a built-in module has no refcnt
    return Module(
        name=sysfs_name,
        loaded=loaded,
        builtin=not loaded and (host.exists(folder) or is_builtin(host, sysfs_name)),
        parameters={key: deferred(_read_parameter, host, sysfs_name, key) for key in parameters},
        record=host.file(record_path(sysfs_name)),
    )


def _read_parameter(host: Host, name: str, key: str) -> str | None:
    """Return a module parameter, or None if it is not exposed. The NVIDIA driver exposes its own in /proc."""
    text = host.read(f"/sys/module/{name}/parameters/{key}")
    if text is None and name == "nvidia" and key.startswith("NVreg_"):
        return parse_nvidia_params(host.read(NVIDIA_PARAMS) or "").get(REPORTED_AS.get(key, key[len("NVreg_") :]))
    return None if text is None else text.strip()


def _unknown_parameters(host: Host, module: Module) -> tuple[str, ...]:
    """Return the parameters that a loaded module neither exposes nor declares. Each list alone is incomplete."""
    hidden = [key for key, value in module.parameters.items() if is_known(value) and value is None]
    if not (module.loaded and hidden):
        return ()
    try:
        answer = host.ask(("modinfo", "-F", "parm", module.name))
    except (NotKnownYet, StepFailed):
        return ()
    if answer.rc != 0 or not answer.out:
        return ()
    declared = {line.partition(":")[0].replace("-", "_") for line in answer.out.splitlines()}
    return tuple(key for key in hidden if key not in declared and key not in COMMON_PARAMETERS)


def resolve_alias(host: Host, current: Module) -> Module:
    """Return the state of the module that an absent name is an alias of, if that module is loaded or built in."""
    if current.loaded or current.builtin:
        return current
    answer = host.ask(("modprobe", "--dry-run", "--resolve-alias", "--", current.name))
    current = current._replace(missing=answer.rc != 0 and f"Module {current.name} not found" in answer.err)
    return _first_present(host, current, answer.out.split() if answer.rc == 0 else [])


def _first_present(host: Host, current: Module, names: list[str]) -> Module:
    for name in names:
        target = read_module(host, name, tuple(current.parameters))
        if target.loaded or target.builtin:
            return target._replace(name=current.name, record=current.record, target=target.name)
    return current


def with_users(host: Host, current: Module) -> Module:
    """Return the module with its reference count and holders."""
    name = current.target or current.name
    return current._replace(refcnt=refcnt(host, name) or 0, holders=host.names(f"/sys/module/{name}/holders"))
