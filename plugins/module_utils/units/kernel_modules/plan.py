# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Plan the modprobe.d and modules-load.d drop-ins, and the loading and unloading of modules."""

from __future__ import annotations

from collections.abc import Mapping
from posixpath import basename
from typing import NamedTuple

from ...engine.codes import Disruption
from ...engine.file_steps import HEADER, ensure_absent, ensure_file, file_matches
from ...engine.observations import File
from ...engine.plan import History, Plan, PlanBuilder, follow_up
from ...engine.predicted_host import deferred
from ...engine.state_format import STATE, VISIBLE_NAMES, StateFile
from ...engine.step import Effect, Step, fail, remove, run
from ...engine.unit_names import KERNEL_ARGUMENTS
from ...engine.unit_names import KERNEL_MODULES as UNIT
from ...errors import Refused
from ...nvidia.gsp_firmware import IgnoredOption
from ...system.kernel import bridge_filter, initramfs
from ...system.kernel.initramfs import Initramfs, contains_any, missing_tool_note, plan_rebuild
from ...system.kernel.modprobe import (
    COMMAND_LINE,
    MANAGED_CONF,
    Directive,
    is_switch,
    options_in,
    parse_options,
    same_value,
)
from ...tenants.services import DRIVER
from . import driver_modules
from .driver_modules import Driver
from .settings import LOAD, Settings, named

RECORD_DIRECTORY = f"{STATE}/modules"
NO_MODESET = "modeset=0"  # disables a graphics driver too, so guides pair it with the blacklist of nouveau


class Module(NamedTuple):
    """The observed state of a module. A parameter that the kernel does not expose is None.

    `refcnt` and `holders` are read only if a module may have to be unloaded. `record` is its LoadedWith state file.
    If `name` is an alias, `target` is the loaded or built-in module behind it. `missing` means that modprobe does not
    know the name. `unknown` has the requested parameters that the loaded module does not have.
    """

    name: str
    loaded: bool
    builtin: bool = False
    refcnt: int = 0
    holders: tuple[str, ...] = ()
    parameters: Mapping[str, str | None] = {}
    record: File | None = None
    target: str = ""
    missing: bool = False
    unknown: tuple[str, ...] = ()


class State(NamedTuple):
    """The observed state of the kernel-modules unit. `overrides` are other modprobe.d lines about the same modules.

    `driver` is read only if one of its modules is to be loaded, and may raise when used.
    """

    load_file: File | None
    probe_file: File | None
    modules: Mapping[str, Module]
    initramfs: Initramfs
    overrides: tuple[Directive, ...] = ()
    driver: Driver = Driver()
    cut_off_guests: str = ""  # a message if loading br_netfilter would harm virtual machines
    ignored_by_driver: IgnoredOption = IgnoredOption()


class LoadedWith(NamedTuple):
    """The options ("" for none) that a running module was loaded with, for those that the kernel does not expose.

    This state file is written before the options of a loaded module change. It is valid during the boot that it
    names, until the module is unloaded. The field names are its keys.
    """

    boot_id: str
    options: str


RECORD_FILES = StateFile(
    RECORD_DIRECTORY,
    names=VISIBLE_NAMES,
    shape={"boot_id": str, "options": str},
    decode=lambda fields: LoadedWith(fields["boot_id"], fields["options"]),
    encode=LoadedWith._asdict,
    mode=0o644,
)


def plan(settings: Settings, observed: State, history: History) -> Plan:
    """Plan the drop-ins, the initramfs if they affect it, and then each module in its own step group.

    Loaded modules come first, because loading another module on top of one would prevent its reload.
    """
    builder = PlanBuilder()
    _refuse_built_in(settings, observed)
    if observed.cut_off_guests:
        builder.wait_for_site(f"{UNIT}: {observed.cut_off_guests}", in_spec="progressing")
        settings = settings._replace(load=tuple(name for name in settings.load if name != bridge_filter.MODULE))
    stale = {name: _stale_hidden_options(name, settings, observed, history) for name in settings.options}
    for name, differing in stale.items():
        if differing:
            ensure_file(
                builder,
                record_path(name),
                _render_current_record(name, observed, history),
                observed.modules[name].record,
            )
    _plan_modprobe_file(
        builder, render_modprobe(settings) if settings.options or settings.blacklist else "", observed, history
    )
    if settings.load:
        ensure_file(builder, LOAD, render_load(settings), observed.load_file, group=LOAD)
    else:
        ensure_absent(builder, LOAD, observed.load_file, group=LOAD)
    unloaded: set[str] = set()
    for name in settings.blacklist:
        with builder.group(name):
            _plan_unload(builder, observed, name, history, unloaded)
    requested = {*settings.load, *settings.options} - {*settings.blacklist}
    for name in sorted(requested, key=lambda name: (not observed.modules[name].loaded, name)):
        with builder.group(name):
            _plan_module(builder, name, settings, observed, history, stale.get(name, []))
    for name in sorted(observed.modules.keys() - {*named(settings)}):
        with builder.group(name):
            _plan_record_removal(builder, observed.modules[name], history)
    if history.is_image and (settings.options or settings.blacklist):
        builder.defer(f"Put {MANAGED_CONF} into effect")
    _report_ignored_options(builder, settings, observed, history)
    _report_other_files(builder, settings, observed)
    return builder.plan()


def absent(observed: State, history: History) -> Plan:
    """Remove the drop-ins and state files. Loaded modules stay loaded."""
    builder = PlanBuilder()
    _plan_modprobe_file(builder, "", observed, history)
    ensure_absent(builder, LOAD, observed.load_file, group=LOAD)
    for name, module in sorted(observed.modules.items()):
        ensure_absent(builder, record_path(name), module.record, group=name)
    builder.advise("Loaded modules stay loaded until the next reboot.")
    return builder.plan()


def _refuse_built_in(settings: Settings, observed: State) -> None:
    for name in settings.blacklist:
        if observed.modules[name].builtin:
            raise Refused(
                f"{UNIT}: {name} is built into this kernel and cannot be blacklisted. Remove it from blacklist. To "
                "disable it, add initcall_blacklist=FUNCTION to the kernel-arguments unit, and reboot. FUNCTION is the "
                f"one that its source passes to module_init, often {name}_init. Check the name in /proc/kallsyms."
            )
    for name in settings.options:
        module = observed.modules[name]
        differing = _differing_options(settings.options[name], module) if module.builtin else []
        if differing:
            raise Refused(
                f"{UNIT}: {name} is built into this kernel, so modprobe.d options do not apply. Set "
                f"{name}.{differing[0]} on the kernel command line and remove the module from options."
            )


def _differing_options(line: str, module: Module) -> list[str]:
    """Return the requested options for which the module exposes another value."""
    exposed = module.parameters
    return [
        f"{key}={value}"
        for key, value in parse_options(line)
        if exposed.get(key) is not None and not same_value(value, exposed[key] or "")
    ]


def _stale_hidden_options(name: str, settings: Settings, observed: State, history: History) -> list[str]:
    """Return the requested options that the kernel does not expose and that the module was not loaded with."""
    module = observed.modules[name]
    if not module.loaded or name in settings.blacklist:
        return []
    given = dict(parse_options(_loaded_with(name, observed, history)))
    return [
        f"{key}={value}"
        for key, value in parse_options(settings.options[name])
        if module.parameters.get(key) is None
        and key not in module.unknown
        and not (key in given and same_value(value, given[key]))
    ]


def _loaded_with(name: str, observed: State, history: History) -> str:
    """Return the options that the module was loaded with: from this boot's state file, or else from the drop-in."""
    record = _current_record(observed.modules[name], history)
    if record:
        return record.options
    return options_in(observed.probe_file.text if observed.probe_file else "", name)


def _current_record(module: Module, history: History) -> LoadedWith | None:
    """Return the module's state file if it was written during this boot."""
    record = RECORD_FILES.at(record_path(module.name)).parse(module.record.text) if module.record else None
    return record if record and record.boot_id == history.boot_id else None


def record_path(module: str) -> str:
    """Return the path of the module's state file."""
    return f"{RECORD_DIRECTORY}/{module}"


def _render_current_record(name: str, observed: State, history: History) -> str:
    return RECORD_FILES.render(LoadedWith(history.boot_id, _loaded_with(name, observed, history)))


def _plan_modprobe_file(builder: PlanBuilder, text: str, observed: State, history: History) -> None:
    """Plan the modprobe.d file outside any step group, so that no module is loaded without its options."""
    needs_rebuild: bool = deferred(_rebuild_is_due, text, observed, history)
    known = isinstance(needs_rebuild, bool)
    schedules = (initramfs.FOLLOW_UP,) if known and needs_rebuild else ()
    if text:
        ensure_file(builder, MANAGED_CONF, text, observed.probe_file, schedules=schedules)
    else:
        ensure_absent(builder, MANAGED_CONF, observed.probe_file, schedules=schedules)
    if not observed.initramfs.is_known:
        if needs_rebuild or text:
            builder.advise(missing_tool_note(MANAGED_CONF))
        return
    with builder.group(initramfs.FOLLOW_UP):
        was_left_out = initramfs.plan_inclusion(builder, observed.initramfs, MANAGED_CONF, text, history)
        if needs_rebuild or was_left_out:  # raises if the value is not known yet
            plan_rebuild(builder, observed.initramfs, MANAGED_CONF, text, history)


def _rebuild_is_due(text: str, observed: State, history: History) -> bool:
    """Return whether the change affects the initramfs, or an interrupted pass left a rebuild pending."""
    if initramfs.FOLLOW_UP in history.follow_ups:
        return True
    differs = not file_matches(observed.probe_file, text) if text else observed.probe_file is not None
    if not differs:
        return False

    blacklist_changed, modules = _changed_directives(observed.probe_file, text)
    return blacklist_changed or contains_any(observed.initramfs, modules, history)


def _changed_directives(before: File | None, after: str) -> tuple[bool, tuple[str, ...]]:
    """Return whether the blacklist changes, and the modules whose options change."""
    changed = _directives(before.text if before else "") ^ _directives(after)
    blacklist_changed = any(line.startswith(("blacklist ", "install ")) for line in changed)
    modules = {line.split()[1] for line in changed if line.startswith("options ") and len(line.split()) > 1}
    return blacklist_changed, tuple(sorted(modules))


def _directives(text: str) -> frozenset[str]:
    return frozenset(line.strip() for line in text.splitlines() if line.strip() and not line.startswith("#"))


def render_modprobe(settings: Settings) -> str:
    """Return the modprobe.d file. The `install` lines also block an explicit modprobe of a blacklisted module."""
    lines = [f"options {name} {line}" for name, line in sorted(settings.options.items())]
    for name in settings.blacklist:
        lines += [f"blacklist {name}", f"install {name} /bin/false"]
    return HEADER + "".join(f"{line}\n" for line in lines)


def render_load(settings: Settings) -> str:
    """Return the modules-load.d file."""
    return HEADER + "".join(f"{name}\n" for name in settings.load)


def _plan_unload(builder: PlanBuilder, observed: State, name: str, history: History, unloaded: set[str]) -> None:
    """Unload a blacklisted module. `unloaded` collects the modules that this plan unloads."""
    module = observed.modules[name]
    if not module.loaded:
        _plan_record_removal(builder, module, history)
        return

    if _unload_if_unused(builder, module, observed, unloaded):
        _plan_record_removal(builder, module, history)


def _plan_record_removal(builder: PlanBuilder, module: Module, history: History) -> None:
    """Remove the module's state file. One from an earlier boot has no effect and stays."""
    if _current_record(module, history):
        builder.add(_remove_record_step(module.name))


def _remove_record_step(name: str) -> Step:
    return remove(record_path(name), f"Remove {record_path(name)}")


def _unload_if_unused(builder: PlanBuilder, module: Module, observed: State, unloaded: set[str]) -> bool:
    """Unload a blacklisted module unless it is in use, and add it to `unloaded`. Return whether it is unloaded."""
    if module.refcnt or module.holders:
        builder.wait(
            "RebootRequired",
            f"{UNIT}: {module.name} is blacklisted but still in use ({_describe_users(module)}). Stop its users and "
            "run again, or reboot the node.",
        )
        return False
    unloaded.add(module.name)
    effects = [Effect("gone", f"/sys/module/{module.name}")]
    for dependency in observed.modules.values():
        if module.name in dependency.holders:
            refcnt = dependency.refcnt - len(unloaded & {*dependency.holders})
            effects.append(Effect("gone", f"/sys/module/{dependency.name}/holders/{module.name}"))
            effects.append(Effect("file", f"/sys/module/{dependency.name}/refcnt", f"{refcnt}\n"))
    builder.add(_rmmod_step(module.name, f"Unload blacklisted kernel module {module.name}", tuple(effects)))
    return True


def _describe_users(module: Module) -> str:
    holders = f", held by {', '.join(module.holders)}" if module.holders else ""
    return f"refcnt {module.refcnt}{holders}"


def _rmmod_step(
    name: str, action: str, effects: tuple[Effect, ...], schedules: tuple[str, ...] = (), tries: str = ""
) -> Step:
    """Return the step that unloads one module. `modprobe -r` would also remove dependencies that bcd manages."""
    step = run(("rmmod", "--", name), action, disruption="service", effects=effects, schedules=schedules, tries=tries)
    return step._replace(interrupts=(DRIVER,) if name in ("nvidia", "nvidia_uvm") else ())


def _plan_module(
    builder: PlanBuilder, name: str, settings: Settings, observed: State, history: History, stale_hidden: list[str]
) -> None:
    """Load the module if it is missing, or reload it if its options differ."""
    module = observed.modules[name]
    reload = follow_up("load", name)  # pending if a pass was interrupted between rmmod and modprobe
    if module.builtin:
        return
    if not module.loaded:
        _plan_record_removal(builder, module, history)
        if name in settings.load or reload in history.follow_ups:
            _plan_load(builder, name, settings, observed, history)
        return
    if _overridden_options(name, settings, observed):
        return  # neither a reload nor a reboot would apply them
    differing = [*_differing_options(settings.options.get(name, ""), module), *stale_hidden]
    if not differing:
        _plan_record_removal(builder, module, history)
        return

    _plan_reload(
        builder,
        name,
        settings,
        module,
        differing,
        history,
        recorded=bool(stale_hidden or _current_record(module, history)),
    )


def _plan_load(builder: PlanBuilder, name: str, settings: Settings, observed: State, history: History) -> None:
    """Load a module. One that needs the NVIDIA driver waits for it, and the run returns to this unit afterwards."""
    needs_driver = name in driver_modules.MODULES
    if needs_driver and observed.driver.is_awaited(history):
        builder.wait("NotReady", f"{UNIT}: {name} will be loaded once nvidia-driver has loaded the driver.")
    elif needs_driver and observed.modules[name].missing:
        message = f"Cannot load kernel module {name}: {driver_modules.describe_missing(name, observed.driver)}"
        builder.add(fail(f"Load kernel module {name}", message))
    else:
        builder.add(_modprobe_step(name, settings))


def _modprobe_step(name: str, settings: Settings, disruption: Disruption = "none") -> Step:
    """Return the step that loads a module, predicts its effects and completes a pending load."""
    folder = f"/sys/module/{name}"
    after = f"kernel module {name} is loaded"
    parameters = tuple(
        Effect("file", f"{folder}/parameters/{key}", value + "\n")
        for key, value in parse_options(settings.options.get(name, ""))
    )
    registered = tuple(Effect("appears", place, after) for place in ("/proc/sys", "/sys/class", "/dev"))
    return run(
        ("modprobe", "--", name),
        f"Load kernel module {name}",
        group=name,
        disruption=disruption,
        completes=(follow_up("load", name),),
        effects=(Effect("file", f"{folder}/refcnt", "0\n"), *parameters, *registered),
    )._replace(causes=driver_modules.causes(name))


def _plan_reload(
    builder: PlanBuilder,
    name: str,
    settings: Settings,
    module: Module,
    differing: list[str],
    history: History,
    *,
    recorded: bool,
) -> None:
    """Reload a module to apply its options, unless it is in use. With `recorded`, also remove its state file.

    The load is journaled before the unload, so the next pass finishes an interrupted reload.
    """
    if module.refcnt or module.holders:
        builder.wait(
            "RebootRequired",
            f"{UNIT}: {name} must be reloaded to apply {' '.join(differing)}, but is in use "
            f"({_describe_users(module)}). Stop its users and run again, or reboot the node.",
        )
        return
    attempt = f"load {name} with {' '.join(differing)}"
    error = history.tried.get(attempt)
    if error == "":
        _report_other_value(builder, name, module, differing)
        return
    if error:
        builder.wait("RebootRequired", f"{UNIT}: {error.rstrip('.')}. Stop the users of {name}, or reboot the node.")
        return
    action = f"Unload kernel module {name} to reload it with {' '.join(differing)}"
    loaded = module.target or name
    builder.add(
        _rmmod_step(
            loaded,
            action,
            (Effect("gone", f"/sys/module/{loaded}"),),
            schedules=(follow_up("load", name),),
            tries=attempt,
        )
    )
    if recorded:
        builder.add(_remove_record_step(name))
    builder.add(_modprobe_step(name, settings, "service"))


def _report_other_value(builder: PlanBuilder, name: str, module: Module, differing: list[str]) -> None:
    """Wait if a reloaded module has reversed a switch. Another value may only be rounded, or shown in another form."""
    problem = f"{name} was loaded with {' '.join(differing)} during this boot, but the kernel reports a different value"
    options = parse_options(" ".join(differing))
    if any(is_switch(value) and is_switch(module.parameters.get(key) or "") for key, value in options):
        builder.wait_for_site(f"{UNIT}: {problem}. Check the kernel log, and correct or remove the option.")
    else:
        builder.warn(f"{problem}.")


def _report_ignored_options(builder: PlanBuilder, settings: Settings, observed: State, history: History) -> None:
    """Wait for the options that a module ignores, and warn of those of a module that is not meant to load."""
    observed.ignored_by_driver.report(builder, UNIT)
    for name, line in sorted(settings.options.items()):
        module = observed.modules[name]
        if name in settings.blacklist and line != NO_MODESET:
            builder.warn(
                f"The options of {name} have no effect, because it is blacklisted. Remove it from options or from "
                "blacklist."
            )
        if module.unknown and name not in settings.blacklist:
            builder.wait_for_site(
                f"{UNIT}: {name} has no parameter {', '.join(module.unknown)}, so the kernel ignores it. Correct or "
                f"remove the option; modinfo -p {name} lists the valid ones."
            )
        if module.builtin and (arguments := _missing_arguments(name, line, observed)):
            _wait_for_arguments(builder, name, arguments, history)


def _wait_for_arguments(builder: PlanBuilder, name: str, arguments: list[str], history: History) -> None:
    """Wait for the kernel arguments that give a built-in module its options."""
    problem = f"{UNIT}: {name} is built into this kernel, so modprobe.d options do not apply."
    coming = dict(parse_options(" ".join(history.applied.get(KERNEL_ARGUMENTS, {}).get("arguments", ()))))
    if all(argument.partition("=")[0] in coming for argument in arguments):
        builder.wait("RebootRequired", f"{problem} The next boot has them as arguments: reboot the node")
    else:
        builder.wait_for_site(f"{problem} Add {' '.join(arguments)} to the {KERNEL_ARGUMENTS} unit, and reboot.")


def _missing_arguments(name: str, line: str, observed: State) -> list[str]:
    """Return the kernel arguments for those hidden options of a built-in module that the command line lacks."""
    given = (other.rest for other in observed.overrides if other.path == COMMAND_LINE and other.module == name)
    booted_with = dict(parse_options(" ".join(given)))
    return [
        f"{name}.{key}={value}"
        for key, value in parse_options(line)
        if observed.modules[name].parameters.get(key) is None and key not in booted_with
    ]


def _overridden_options(name: str, settings: Settings, observed: State) -> list[tuple[str, str, str]]:
    """Return the path, key and value of each requested option that a later file sets differently.

    modprobe passes the options of all files in the order of their names, and the kernel keeps the last value.
    """
    requested = dict(parse_options(settings.options.get(name, "")))
    last: dict[str, tuple[str, str]] = {}
    for path, command, module, rest in observed.overrides:
        is_later = path == COMMAND_LINE or basename(path) > basename(MANAGED_CONF)
        if command == "options" and module == name and is_later:
            last.update({key: (path, value) for key, value in parse_options(rest) if key in requested})
    return [(path, key, value) for key, (path, value) in last.items() if not same_value(requested[key], value)]


def _report_other_files(builder: PlanBuilder, settings: Settings, observed: State) -> None:
    """Wait for the lines of other files that undo a setting, and note those that only disagree with it."""
    for line in observed.overrides:
        if line.command == "options":
            _report_other_options(builder, line, settings, observed)
        elif line.module in settings.load:
            module = observed.modules[line.module]
            if line.disables and not module.builtin:
                builder.wait_for_site(line.describe_block(), in_spec="converged" if module.loaded else "failed")
            else:
                builder.note(line.describe_block())


def _report_other_options(builder: PlanBuilder, line: Directive, settings: Settings, observed: State) -> None:
    requested = dict(parse_options(settings.options.get(line.module, "")))
    for key, value in parse_options(line.rest):
        if key not in requested or same_value(requested[key], value):
            continue
        problem = f"{line.path} also sets {key}={value} for {line.module}"
        fix = "Remove it from that file."
        if line.path == COMMAND_LINE:
            fix = f"Remove {line.module}.{key} from the boot loader's arguments, and reboot."
        if (line.path, key, value) in _overridden_options(line.module, settings, observed):
            builder.wait_for_site(f"{problem}, and overrides {MANAGED_CONF}. {fix}")
        else:
            builder.advise(f"{problem}. {fix}")


def needs_no_unloading(settings: Settings, observed: State, history: History) -> bool:
    """Return whether no blacklisted module is loaded and every loaded module has its options."""
    if any(observed.modules[name].loaded for name in settings.blacklist):
        return False
    return not any(
        observed.modules[name].loaded
        and (
            _differing_options(line, observed.modules[name]) or _stale_hidden_options(name, settings, observed, history)
        )
        for name, line in settings.options.items()
    )
