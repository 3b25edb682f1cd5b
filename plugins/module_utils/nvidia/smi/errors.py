# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Classify nvidia-smi's failures. All knowledge of its general error texts is here."""

from __future__ import annotations

import re

from ...engine.host import Host
from ...engine.observations import Answer
from ...errors import SEEN_AS_ROOT, NotKnownYet, NotReady, StepFailed, Unreadable
from ...formats.text import shorten
from ..driver import library_version, loaded_driver

LIBRARY = re.compile(r"^NVML library version: (\S+)$", re.MULTILINE)
# The exit status, output and message for each missing part of the driver.
NOT_INSTALLED = (
    (127, "", "nvidia-smi is not installed yet. The nvidia-driver unit installs it with the driver."),
    (
        9,
        "couldn't communicate with the NVIDIA driver",
        "The NVIDIA kernel module is not loaded. The nvidia-driver unit loads it.",
    ),
    (
        12,
        "couldn't find libnvidia-ml.so",
        "libnvidia-ml.so is not installed yet. The nvidia-driver unit installs it with the driver.",
    ),
)
DENIED = re.compile(r"\bInsufficient Permissions\b")
# For a lost GPU, current drivers print this on standard error, list the other GPUs and exit with 0.
LOST_GPU_LINE = re.compile(
    r"^(?:Unable to determine the device handle for .*|Failed to initialize NVML: .*)$", re.MULTILINE
)


# Some drivers print no space before the address: "GPU0000:17:00.0".
ADDRESS = re.compile(r"(?:\b|(?<=GPU))[0-9A-Fa-f]{4,8}:[0-9A-Fa-f]{2}:[0-9A-Fa-f]{2}\.[0-7]\b")
LOST = "GPU is lost"
NO_FIELD = "is not a valid field to query"
NO_GPU = re.compile(r"No devices (?:were )?found\.?")

Rows = tuple[dict[str, str], ...]


class SmiFailed(StepFailed):
    """nvidia-smi ran and failed.

    `gpus` are the PCI addresses in its output, as printed. `no_field` means that it rejected a query field.
    """

    def __init__(self, message: str, gpus: tuple[str, ...] = (), no_field: bool = False) -> None:
        super().__init__(message)
        self.gpus = gpus
        self.no_field = no_field


def reports_lost_gpu(answer: Answer) -> bool:
    """Return whether the output reports a GPU that is present but does not respond."""
    return LOST_GPU_LINE.search(f"{answer.out}\n{answer.err}") is not None


def quoted(text: str) -> str:
    """Quote nvidia-smi's output for a message, on one line and truncated."""
    return repr(shorten(" ".join(text.split()), 300))


def checked_output(host: Host, answer: Answer, arguments: tuple[str, ...], silent: bool) -> str:
    """Return nvidia-smi's output, or "" if there is no GPU. Raise if it failed, or printed nothing unless `silent`."""
    if answer.rc in (0, 6) and NO_GPU.fullmatch(answer.out.strip()) and not reports_lost_gpu(answer):
        return ""
    error = classify_error(host, answer, arguments)
    if error:
        raise error
    if not (silent or answer.out.strip()):
        raise StepFailed(f"nvidia-smi {' '.join(arguments)} printed nothing. Check the kernel log.")
    return answer.out


def incomplete_rows_error(rows: Rows, gpu: str) -> StepFailed:
    """Return the error for a query result with the wrong number of rows or a gap in its indexes."""
    if gpu:
        return StepFailed(f"nvidia-smi lists {len(rows)} GPUs for -i {gpu} instead of one. Check the kernel log.")
    if any("count" in row and row["count"] != str(len(rows)) for row in rows):
        return StepFailed(f"nvidia-smi counts {rows[0]['count']} GPUs but lists {len(rows)}. Check the kernel log.")
    indexes = [row["index"] for row in rows if "index" in row]
    return StepFailed(f"nvidia-smi lists GPU indexes with a gap: {', '.join(indexes)}. Check the kernel log.")


def classify_error(host: Host, answer: Answer, arguments: tuple[str, ...]) -> Exception | None:
    """Return the error that nvidia-smi's result represents, or None if it succeeded.

    NotReady: nvidia-smi, the driver or the library is missing, or the loaded driver and the library differ in
    version. Unreadable: root is required. StepFailed: a lost GPU or any other failure.
    """
    output = f"{answer.out}\n{answer.err}"
    line = " ".join(("nvidia-smi", *map(_abbreviate, arguments)))
    for status, text, message in NOT_INSTALLED:
        if answer.rc == status or (text and text in output):
            return NotReady(message)
    if "Driver/library version mismatch" in output:
        return _version_mismatch_error(host, output)
    if "Mismatch in versions between nvidia-smi and NVML" in output:
        return StepFailed("nvidia-smi and libnvidia-ml.so have different versions. Install both from the same driver.")
    if answer.rc == 0 and not reports_lost_gpu(answer):
        return None
    return _permission_error(host, line, output) if DENIED.search(output) else _exit_error(line, answer.rc, output)


def _abbreviate(argument: str) -> str:
    """Shorten a long field list for a message."""
    return argument if len(argument) <= 150 else f"{argument[: argument.rfind(',', 0, 100)]},..."


def _permission_error(host: Host, line: str, output: str) -> Exception:
    if host.predicted and host.uid() != 0:
        return NotKnownYet(SEEN_AS_ROOT)
    return Unreadable(f"{line} was denied permission: {quoted(output)}. Run it as root.", denied=host.uid() != 0)


def _exit_error(line: str, status: int, output: str) -> StepFailed:
    if status < 0 or 128 < status < 255:
        return StepFailed(f"{line} was killed by a signal (exit status {status}). Check the kernel log.")
    gpus = tuple(ADDRESS.findall(output))
    if gpus and LOST in output:  # repeated per unit and GPU, so omit the long arguments
        line = "nvidia-smi"
    detail = quoted(output) if output.strip() else "no output"
    message = f"{line} exited with {status}: {detail}.{_advice(output)}"
    return SmiFailed(message, gpus, NO_FIELD in output)


def _version_mismatch_error(host: Host, output: str) -> NotReady:
    """Return the error for a loaded driver whose version differs from the library on disk."""
    match = LIBRARY.search(output)
    running = loaded_driver(host)
    return NotReady(
        f"The loaded NVIDIA driver ({running.version if running else 'unknown version'}) does not match libnvidia-ml "
        f"({library_version(host) or (match.group(1) if match else 'unknown version')}). To load the installed driver, "
        "reboot the node."
    )


def _advice(output: str) -> str:
    if LOST in output:
        return " Check the kernel log for an Xid error, then reset the GPU or reboot the node."
    if "GPU requires reset" in output:
        return " Reset the GPU or reboot the node."
    if "blocked by the operating system" in output:
        return " Check which security policy or cgroup blocks access to the GPU."
    if "In use by another client" in output:
        return " Stop the processes that use the GPU."
    return ""
