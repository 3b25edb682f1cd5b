# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later

"""Restrict the devices of a cgroup v2, which has no devices.allow: the kernel asks the group's BPF programs instead.

The constants and structures are those of linux/bpf.h.
"""

from __future__ import annotations

import ctypes
import os
import platform
import struct
from contextlib import contextmanager

SYS_BPF = {"x86_64": 321, "aarch64": 280}
PROG_LOAD, PROG_ATTACH, PROG_DETACH, PROG_GET_FD_BY_ID, PROG_QUERY = 5, 8, 9, 13, 16
PROG_TYPE_CGROUP_DEVICE, CGROUP_DEVICE = 15, 6
ALLOW_MULTI = 2  # the programs of groups further down apply as well, and cannot override this one
MAX_PROGRAMS = 64
LOAD_16, LOAD_32, SKIP_UNLESS_EQUAL, SET, EXIT = 0x69, 0x61, 0x55, 0xB7, 0x95
# The registers: the program's result, its argument, and that argument's four fields.
RESULT, REQUEST, TYPE, ACCESS, MAJOR, MINOR = range(6)
ACCESS_MKNOD, TYPE_CHARACTER = 1, 2


def allow_only(group, devices):
    """Replace a group's filters. It may create any node, but open only these character devices: "1:3" or "136:*"."""
    with _closing(os.open(group, os.O_DIRECTORY)) as target:
        former = _attached_ids(target)
        with _closing(_load(_compile(devices))) as program:
            _bpf(PROG_ATTACH, struct.pack("IIII", target, program, CGROUP_DEVICE, ALLOW_MULTI))
        for number in former:
            with _closing(_bpf(PROG_GET_FD_BY_ID, struct.pack("I", number))) as program:
                _bpf(PROG_DETACH, struct.pack("III", target, program, CGROUP_DEVICE))


def _compile(devices):
    code = [
        _instruction(LOAD_16, TYPE, REQUEST, offset=0),
        _instruction(LOAD_16, ACCESS, REQUEST, offset=2),
        _instruction(LOAD_32, MAJOR, REQUEST, offset=4),
        _instruction(LOAD_32, MINOR, REQUEST, offset=8),
        *_allow_if({ACCESS: ACCESS_MKNOD}),
    ]
    for device in devices:
        major, minor = device.split(":")
        conditions = {TYPE: TYPE_CHARACTER, MAJOR: int(major)}
        if minor != "*":
            conditions[MINOR] = int(minor)
        code += _allow_if(conditions)
    return [*code, *_return(0)]


def _allow_if(conditions):
    code = _return(1)
    for register, value in conditions.items():
        code.insert(0, _instruction(SKIP_UNLESS_EQUAL, register, offset=len(code), value=value))
    return code


def _return(value):
    return [_instruction(SET, RESULT, value=value), _instruction(EXIT)]


def _instruction(operation, register=0, source=0, offset=0, value=0):
    return struct.pack("<BBhi", operation, source << 4 | register, offset, value)


def _load(code):
    text, licence = ctypes.create_string_buffer(b"".join(code)), ctypes.create_string_buffer(b"GPL")
    addresses = (ctypes.addressof(text), ctypes.addressof(licence))
    return _bpf(PROG_LOAD, struct.pack("IIQQ", PROG_TYPE_CGROUP_DEVICE, len(code), *addresses))


def _attached_ids(target):
    ids = (ctypes.c_uint32 * MAX_PROGRAMS)()
    _bpf(PROG_QUERY, struct.pack("IIIIQI", target, CGROUP_DEVICE, 0, 0, ctypes.addressof(ids), len(ids)))
    return [number for number in ids if number]


def _bpf(command, attributes):
    buffer = ctypes.create_string_buffer(attributes, 256)  # the kernel also writes to later fields
    result = ctypes.CDLL(None, use_errno=True).syscall(SYS_BPF[platform.machine()], command, buffer, len(buffer))
    if result < 0:
        raise OSError(ctypes.get_errno(), f"bpf command {command}: {os.strerror(ctypes.get_errno())}")
    return result


@contextmanager
def _closing(descriptor):
    try:
        yield descriptor
    finally:
        os.close(descriptor)
