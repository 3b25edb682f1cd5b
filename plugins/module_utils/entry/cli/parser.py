# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The subcommands of `bcd`: their arguments and handlers."""

from __future__ import annotations

import argparse
import sys
from contextlib import nullcontext
from typing import Any, NoReturn, get_args

from ...converge.exit_status import CONVERGED, FAILED, USAGE, UsageError, status_of
from ...engine.codes import Limit
from ...engine.running_step import following, read_running_step
from ...errors import BcdError
from ...installation import REQUEST, VERSION
from ...operations.diagnostics.doctor.run import doctor_result, doctor_text
from ...operations.passes.status import status_result, status_text
from ..console import print_error, print_json, print_text
from ..device_plugin.resources import APIS, DEVICE_PLUGIN, Resources, name_error
from ..helper.service import serve
from ..libvirt_hook import run_hook
from ..program.install import install_result
from .capture import run_capture
from .converge import run_sections
from .output import format_report
from .unattended import AGENT, run_unattended

DISRUPTIONS = get_args(Limit)
EXIT_STATUS_HELP = "exit status: 0 converged, 2 progressing, 1 failed, 64 called wrongly"


class Parser(argparse.ArgumentParser):
    """An argument parser that exits with status 64 on a usage error."""

    def error(self, message: str) -> NoReturn:
        """Print the usage and the message, and exit."""
        self.print_usage(sys.stderr)
        self.exit(USAGE, f"{self.prog}: {message}\n")


def parser() -> Parser:
    """Return the parser for all subcommands."""
    root = Parser(
        prog="bcd", description="Converge and inspect this host.", epilog=EXIT_STATUS_HELP, allow_abbrev=False
    )
    root.add_argument("--version", action="version", version=f"bcd {VERSION}")
    subcommands = root.add_subparsers(metavar="COMMAND", required=True)
    plan = _add_subcommand(subcommands, "plan", "show the planned changes without applying them", _run_pass)
    converge = _add_subcommand(subcommands, "converge", "converge this host to its desired state", _run_pass)
    for subcommand, plans in ((plan, True), (converge, False)):
        _add_pass_arguments(subcommand)
        subcommand.set_defaults(plans=plans)
    _add_subcommand(subcommands, "status", "show the status of units, GPUs and holds", _run_diagnostic).set_defaults(
        command="status"
    )
    _add_subcommand(subcommands, "doctor", "check this host for problems", _run_diagnostic).set_defaults(
        command="doctor"
    )
    summary = "print what the doctor, the health check and a plan read here, reduced to the fields in use"
    capture = _add_subcommand(subcommands, "capture", summary, run_capture)
    source = capture.add_mutually_exclusive_group()
    source.add_argument("--spec", metavar="FILE", help="plan this spec instead of the last accepted configuration")
    source.add_argument("--replay", metavar="FILE", help="show the findings and the plan of a capture instead")
    install = _add_subcommand(subcommands, "install", "install bcd on this host from its zip file", _run_install)
    install.add_argument("--check", action="store_true", help="report changes without installing")
    for name, summary in (
        ("helper", "serve requests from non-root accounts (started by systemd)"),
        (AGENT, "reapply the last accepted configuration (started by systemd)"),
        (REQUEST, "handle one request on standard input (started by Ansible)"),
    ):
        _add_subcommand(subcommands, name, summary, _run_service, as_json=False).set_defaults(command=name)
    plugin = _add_subcommand(
        subcommands, "device-plugin", "offer held GPUs to the kubelet (started by systemd)", _run_plugin, as_json=False
    )
    for kind, default, devices in zip(Resources._fields, Resources(), ("whole GPUs", "MIG devices", "slots")):
        summary = f"resource name of {devices} (default: {default})"
        plugin.add_argument(f"--{kind}-resource", metavar="NAME", default=default, help=summary)
    plugin.add_argument(
        "--api", choices=APIS, default=DEVICE_PLUGIN, help="how pods request them (default: %(default)s)"
    )
    summary = "check the GPUs of the domain XML on standard input (started by libvirt)"
    _add_subcommand(subcommands, "libvirt-hook", summary, lambda _options: run_hook(), as_json=False)
    return root


def _add_subcommand(subcommands: Any, name: str, summary: str, run: Any, as_json: bool = True) -> Parser:
    subcommand: Parser = subcommands.add_parser(
        name, help=summary, description=f"{summary[0].upper()}{summary[1:]}.", allow_abbrev=False
    )
    if as_json:
        subcommand.add_argument("--json", action="store_true", help="print the result as JSON")
    subcommand.set_defaults(run=run)
    return subcommand


def _add_pass_arguments(subcommand: Parser) -> None:
    subcommand.epilog = f"Without a spec, the last accepted configuration is used. {EXIT_STATUS_HELP}"
    spec = subcommand.add_mutually_exclusive_group()
    spec.add_argument(
        "--spec", metavar="FILE", help='JSON: {"host": {UNIT: SETTINGS}, "devices": [...]}; - reads stdin'
    )
    spec.add_argument("--signed-spec", metavar="FILE", help="signed spec envelope as JSON; - reads stdin")
    subcommand.add_argument(
        "--only",
        metavar="UNIT",
        action="append",
        help="select this unit and skip devices; repeat the option or separate units with commas",
    )
    subcommand.add_argument("--max-disruption", choices=DISRUPTIONS, help="highest disruption that a step may cause")
    subcommand.add_argument(
        "--force-leave", action="store_true", help="reset a leaving Kubernetes worker even if its pods were not evicted"
    )
    subcommand.add_argument(
        "--ignore-rollout", action="store_true", help="apply changes and holds that wait for unfinished maintenance"
    )
    subcommand.add_argument("--diff", action="store_true", help="show file changes as a diff")


def _run_pass(options: argparse.Namespace) -> int:

    try:
        with nullcontext() if options.plans else following(read_running_step, print_error, interval=1):
            results = run_sections(options)
    except BcdError as error:  # the state files are unreadable, so no section has a result
        if options.json:
            print_json({"host": None, "devices": None, "msg": error.message})
        print_error(error.message)
        return FAILED
    if options.json:
        print_json(results.results())
    else:
        print_text(format_report(results.host, results.devices, options.plans, options.diff, results.why))
    return results.status()


def _run_diagnostic(options: argparse.Namespace) -> int:
    result, text = (status_result, status_text) if options.command == "status" else (doctor_result, doctor_text)
    report = result()
    if options.json:
        print_json(report)
    else:
        print_text(text(report))
    return status_of(report)


def _run_service(options: argparse.Namespace) -> int:
    if options.command == "helper":
        return serve()
    return run_unattended(options.command)


def _run_plugin(options: argparse.Namespace) -> int:
    resources = Resources(options.gpu_resource, options.mig_resource, options.slot_resource)
    for error in filter(None, map(name_error, resources)):
        raise UsageError(error)
    from ..device_plugin.service import run

    return run(resources, options.api)


def _run_install(options: argparse.Namespace) -> int:

    archive = getattr(getattr(__spec__, "loader", None), "archive", "")
    if not archive:
        raise UsageError(f"install must be run from the zip file: python3 -I bcd-{VERSION}.pyz install")
    with open(archive, "rb") as source:
        result = install_result(source.read(), options.check)
    if options.json:
        print_json(result)
    elif "msg" in result:
        print_error(result["msg"])
    else:
        done = "unchanged"
        if result["changed"]:
            done = "would be installed" if options.check else "installed"
        print_text(f"bcd {VERSION}: {done} in {result['folder']}\n")
    return FAILED if "msg" in result else CONVERGED
