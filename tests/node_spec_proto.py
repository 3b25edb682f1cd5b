# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""NodeSpecs as the protobuf library writes them. No .proto is at hand, so messages are inferred from field names."""

from __future__ import annotations

from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

Field = descriptor_pb2.FieldDescriptorProto
BINDINGS = ("BINDING_UNSPECIFIED", "BINDING_HOLD", "BINDING_KUBERNETES", "BINDING_INSTANCE")
MESSAGES = {
    "ConfigUnit": {"unit": "string", "settings": "string"},
    "Device": {"id": "string", "device_class": "string"},
    "Limits": {"cpus": "string", "mems": "string", "cpu_millis": "int64", "memory_bytes": "int64"},
    "DeviceAssignment": {
        "allocation_id": "string",
        "reservation_id": "string",
        "binding": "Binding",
        "devices": "repeated Device",
        "limits": "Limits",
        "env": "repeated string",
        "instance_id": "string",
    },
    "Instance": {"id": "string", "memory_bytes": "int64"},
    "NodeSpec": {
        "node_id": "string",
        "generation": "int64",
        "host": "repeated ConfigUnit",
        "devices": "repeated DeviceAssignment",
        "instances": "repeated Instance",
        "complete": "bool",
    },
}
MESSAGES["AcknowledgingSpec"] = {**MESSAGES["NodeSpec"], "acknowledge": "repeated string"}  # never a signed body
# The options of MessageToJson: either spelling of keys, and defaults omitted or present.
STYLES = [
    {"preserving_proto_field_name": is_snake_case, "always_print_fields_with_no_presence": has_defaults}
    for is_snake_case in (False, True)
    for has_defaults in (False, True)
]


def _message_class(wanted):
    file = descriptor_pb2.FileDescriptorProto(name="node_spec.proto", syntax="proto3")
    binding = file.enum_type.add(name="Binding")
    for number, name in enumerate(BINDINGS):
        binding.value.add(name=name, number=number)
    for name, fields in MESSAGES.items():
        message = file.message_type.add(name=name)
        for number, (key, declaration) in enumerate(fields.items(), 1):
            repeated, _space, kind = declaration.rpartition(" ")
            label = Field.LABEL_REPEATED if repeated else Field.LABEL_OPTIONAL
            field = message.field.add(name=key, number=number, label=label)
            if kind.islower():
                field.type = Field.Type.Value(f"TYPE_{kind.upper()}")
            else:
                field.type_name = kind
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(wanted))


NodeSpec = _message_class("NodeSpec")
AcknowledgingSpec = _message_class("AcknowledgingSpec")


def protojson(style=STYLES[0], **fields) -> bytes:
    """Return the JSON of a NodeSpec message with these fields."""
    message = AcknowledgingSpec if "acknowledge" in fields else NodeSpec
    return json_format.MessageToJson(message(**fields), **style).encode()
