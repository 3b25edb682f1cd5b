# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""GPU selectors, generations, placeholder values and atom ids."""

from __future__ import annotations

from typing import Any

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import Refused
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats.pci_address import normalize_pci_address
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.chips import generation_of_product
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.clients import is_service_program
from ansible_collections.bettercompute.bcd.plugins.module_utils.nvidia.gpu import (
    SELECT,
    Gpu,
    Select,
    check_select,
    field_value,
    first_match,
    matches,
)
from tests import captures

A = "GPU-5f1c2a90-0000-4000-8000-000000000001"
B = "GPU-5f1c2a90-0000-4000-8000-000000000002"
H100 = Gpu(0, A, "00000000:17:00.0", "NVIDIA H100 80GB HBM3")
GB300 = Gpu(1, B, "00000018:06:00.0", "NVIDIA GB300")


# -- values


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("700.00", "700.00"),
        (" Enabled ", "Enabled"),
        ("[N/A]", None),
        ("[Not Supported]", None),
        ("[Unknown Error]", None),
        ("[GPU is lost]", None),
        ("[GPU requires reset]", None),
        ("[Insufficient Permissions]", None),
        ("[Resource not in correct state to perform requested operation]", None),
        ("[Requested functionality has been deprecated]", None),
        ("[what no driver prints today]", None),
        ("N/A", None),  # -q -x has no brackets
        ("Requested functionality has been deprecated", None),
        ("", None),
    ],
)
def test_bracketed_text_is_not_a_value(text: str, expected: str | None) -> None:
    assert field_value(text) == expected


# -- selectors


@pytest.mark.parametrize(
    ("given", "select"),
    [
        ({"uuid": A}, Select("uuid", A)),
        ({"pci": "0000:17:00.0"}, Select("pci", "0000:17:00.0")),
        ({"index": 0}, Select("index", 0)),
        ({"model": "*H100*"}, Select("model", "*H100*")),
        ({"model": "*H100*", "uuid": None, "pci": None, "index": None}, Select("model", "*H100*")),
    ],
)
def test_a_selector_has_one_of_four_fields(given: dict[str, Any], select: Select) -> None:
    assert check_select(given, "gpu-settings: gpus[0].select") == select


@pytest.mark.parametrize(
    ("given", "expected"),
    [
        ({}, "needs exactly one of uuid, pci, index and model, but has nothing"),
        ({"uuid": A, "index": 0}, "needs exactly one of uuid, pci, index and model, but has uuid, index"),
        ({"name": "H100"}, "needs exactly one of uuid, pci, index and model, but has name"),
        ({"index": True}, ".index has the invalid value True. Use an index of 0 or more"),
        ({"index": -1}, ".index has the invalid value -1. Use an index of 0 or more"),
        ({"index": "0"}, ".index has the invalid value '0'. Use an index of 0 or more"),
        ({"uuid": "MIG-0f1b7064-c96d-5f72-b79f-b5d83f478054"}, ".uuid has the invalid value 'MIG-0f1b7064"),
        ({"uuid": "GPU-1"}, ".uuid has the invalid value 'GPU-1'. Use a GPU UUID"),
        ({"pci": "17:00.0"}, ".pci has the invalid value '17:00.0'. Use a PCI address with its domain"),
        ({"pci": "00000:17:00.0"}, ".pci has the invalid value '00000:17:00.0'"),
        ({"model": " "}, ".model has the invalid value ' '. Use a product name pattern"),
    ],
)
def test_other_selectors_are_refused(given: dict[str, Any], expected: str) -> None:
    with pytest.raises(Refused) as refused:
        check_select(given, "gpu-settings: gpus[0].select")
    assert refused.value.message.startswith("gpu-settings: gpus[0].select")
    assert expected in refused.value.message
    assert refused.value.message.endswith(".")


def test_the_selector_fields_match_the_accepted_selectors() -> None:
    assert [(field.wire, field.option, field.types) for field in SELECT] == [
        ("uuid", "uuid", (str,)),
        ("pci", "pci", (str,)),
        ("index", "index", (int,)),
        ("model", "model", (str,)),
    ]


@pytest.mark.parametrize(
    ("select", "taken"),
    [
        (Select("uuid", A), [H100]),
        (Select("uuid", A.upper()), [H100]),
        (Select("pci", "0000:17:00.0"), [H100]),
        (Select("pci", "00000000:17:00.0"), [H100]),
        (Select("pci", "0018:06:00.0"), [GB300]),
        (Select("pci", "0000:06:00.0"), []),  # another domain
        (Select("index", 1), [GB300]),
        (Select("index", 2), []),
        (Select("model", "NVIDIA H100 80GB HBM3"), [H100]),
        (Select("model", "*H100*"), [H100]),
        (Select("model", "H100"), []),  # the whole name
        (Select("model", "*h100*"), []),  # in its case
        (Select("model", "*B[23]00"), [GB300]),
        (Select("model", "*"), [H100, GB300]),
    ],
)
def test_a_selector_matches_its_gpus(select: Select, taken: list[Gpu]) -> None:
    assert [gpu for gpu in (H100, GB300) if matches(select, gpu)] == taken


def test_the_first_match_wins() -> None:
    selects = (Select("index", 7), Select("model", "*H100*"), Select("uuid", A))
    assert first_match(selects, H100) == 1
    assert first_match(selects, GB300) is None
    assert first_match((), H100) is None


@pytest.mark.parametrize(
    ("text", "normal"),
    [
        ("0000:ca:00.0", "00000000:CA:00.0"),
        ("00000018:06:00.0", "00000018:06:00.0"),
        ("0008:06:00.1", "00000008:06:00.1"),
        ("ca:00.0", None),
        ("0000:ca:00.8", None),
        ("", None),
    ],
)
def test_pci_addresses_are_normalized(text: str, normal: str | None) -> None:
    assert normalize_pci_address(text) == normal


# -- generations: by whole words


@pytest.mark.parametrize(
    ("name", "known"),
    [
        ("NVIDIA A100-SXM4-40GB", "ampere"),
        ("NVIDIA A100 80GB PCIe", "ampere"),
        ("NVIDIA A30", "ampere"),
        ("NVIDIA A2", "ampere"),
        ("NVIDIA PG506-96", "ampere"),
        ("NVIDIA RTX A6000", "ampere"),
        ("NVIDIA GeForce RTX 3090", "ampere"),
        ("NVIDIA H100 80GB HBM3", "hopper"),
        ("NVIDIA H100 NVL", "hopper"),
        ("NVIDIA H200", "hopper"),
        ("NVIDIA GH200 480GB", "hopper"),
        ("NVIDIA GH200 144G HBM3e", "hopper"),
        ("NVIDIA B200", "blackwell"),
        ("NVIDIA GB200", "blackwell"),
        ("NVIDIA B300 SXM6 AC", "blackwell"),
        ("NVIDIA GB300", "blackwell"),
        ("NVIDIA RTX PRO 6000 Blackwell Server Edition", "blackwell"),
        ("NVIDIA GeForce RTX 5090", "blackwell"),
        ("NVIDIA L40S", "ada"),
        ("NVIDIA L4", "ada"),
        ("NVIDIA RTX 6000 Ada Generation", "ada"),
        ("NVIDIA GeForce RTX 4090", "ada"),
        ("Tesla T4", "turing"),
        ("Quadro RTX 6000", "turing"),
        ("NVIDIA TITAN RTX", "turing"),
        ("NVIDIA GeForce GTX 1660 SUPER", "turing"),
        ("Tesla V100-SXM2-32GB", "volta"),
        ("NVIDIA TITAN V", "volta"),
        ("Quadro GV100", "volta"),
        ("Tesla P100-PCIE-16GB", "pascal"),
        ("NVIDIA GeForce GTX 1080 Ti", "pascal"),
        ("NVIDIA GeForce GT 1030", "pascal"),
        ("NVIDIA TITAN X (Pascal)", "pascal"),
        ("Tesla M60", "maxwell"),
        ("NVIDIA GeForce GTX TITAN X", "maxwell"),
        ("NVIDIA Vera Rubin", "unknown"),
        ("NVIDIA H2000", "unknown"),  # no H200
        ("", "unknown"),
    ],
)
def test_a_product_maps_to_its_generation(name: str, known: str) -> None:
    assert generation_of_product(name) == known


def test_every_product_of_the_illustrated_rows_has_a_generation() -> None:
    names = {line.split(", ")[2] for line in captures.raw("derived_query_rows.csv").splitlines()}
    assert {name: generation_of_product(name) for name in names} == {
        "NVIDIA A100-SXM4-40GB": "ampere",
        "NVIDIA B200": "blackwell",
        "NVIDIA GB200": "blackwell",
        "NVIDIA GB300": "blackwell",
        "NVIDIA H100 80GB HBM3": "hopper",
        "NVIDIA L40S": "ada",
        "Tesla T4": "turing",
    }


# -- programs


def test_gpu_service_programs_are_recognized() -> None:
    attending = (
        "nvidia-persistenced",
        "nvidia-persiste",
        "nv-fabricmanager",
        "nv-fabricmanage",
        "nv-hostengine",
        "gpu-feature-dis",
    )
    assert [is_service_program(name) for name in attending] == [True] * 6
    using = ("python3", "Xorg", "nvidia-cuda-mps-server", "nvidia", "nvidia-smi-of-mine", "")
    assert [is_service_program(name) for name in using] == [False] * 6
