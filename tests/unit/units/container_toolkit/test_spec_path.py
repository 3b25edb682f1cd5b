# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The watch's script, in a real shell on a temporary root, chooses the same file as a pass."""

from __future__ import annotations

import os
import re
import subprocess

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.units.container_toolkit import spec_path
from tests import captures
from tests.unit.fakes.container_host import REFRESH_ENV, SPEC
from tests.unit.fakes.fake_host import FakeHost

YAML = captures.session("ctk_cdi_full_gpu_yaml_default")[0].text
BY_UUID = captures.session("ctk_cdi_full_gpu_json_uuid")[0].text
MIG = captures.session("ctk_cdi_mig_json")[0].text
SERVICE, SITE = "/etc/systemd/system/bcd-cdi.service", "/etc/cdi/nvidia.yaml"


def writers(path):
    return {
        SERVICE: f"ConditionPathExists={path}\nExecStart=nvidia-ctk cdi generate --output={path}\n",
        REFRESH_ENV: f"# PATH=/etc/cdi/example.yaml\nNVIDIA_CTK_CDI_OUTPUT_FILE_PATH={path}\n",
    }


def run_script(root, files):
    """Write the files, the oldest first. Return those that the script leaves, and whether it ran nvidia-ctk."""

    def moved(text):
        return re.sub(r"/(etc|run)/", rf"{root}/\1/", text)

    for time, (name, text) in enumerate(files.items()):
        path = root / name[1:]
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(moved(text))
        os.utime(path, (time, time))
    script = moved(spec_path.SCRIPT_TEXT).replace("nvidia-ctk", "echo nvidia-ctk")
    done = subprocess.run(["sh", "-c", script, "sh", "complete"], capture_output=True, text=True, check=True)
    left = [name for name in files if (root / name[1:]).exists()]
    return {name: (root / name[1:]).read_text().replace(str(root), "") for name in left}, "nvidia-ctk" in done.stdout


@pytest.mark.parametrize(
    ("path", "text", "lacks_names"), [(SITE, YAML, False), ("/etc/cdi/a.json", BY_UUID, True)], ids=["yaml", "json"]
)
def test_every_writer_moves_to_the_sites_file(tmp_path, path, text, lacks_names):
    files = {**writers(SPEC), SPEC: MIG, path: text}
    assert spec_path.find_spec_path(FakeHost(files)) == path
    left, has_generated = run_script(tmp_path, files)
    assert left == {**writers(path), path: text}
    assert has_generated == lacks_names


IGNORED = {
    "/etc/cdi/nvidia.yaml": "",
    "/etc/cdi/nvidia.yaml.bak": YAML,
    "/etc/cdi/nvidia.yml": YAML,
    "/etc/cdi/bcd-job.json": BY_UUID,
    "/etc/cdi/nvidia.coherent.yaml": YAML.replace("nvidia.com/gpu", "nvidia.com/gpu.coherent"),
    "/etc/cdi/management.yaml": YAML.replace("nvidia.com/gpu", "management.nvidia.com/gpu"),
    "/etc/cdi/some.yaml": YAML.replace("name: all", "name: allowed"),
    "/run/cdi/nvidia.yaml": MIG,
}


def test_other_files_change_nothing(tmp_path):
    files = {**writers(SPEC), **IGNORED, SPEC: MIG}
    assert spec_path.find_spec_path(FakeHost(files)) == SPEC
    assert run_script(tmp_path, files) == (files, False)


def test_specs_from_before_the_boots_mig_layout_are_replaced(tmp_path):
    left, _has_generated = run_script(tmp_path, {**writers(SPEC), SITE: YAML, "/run/cdi/nvidia.yaml": YAML, SPEC: MIG})
    assert left == {**writers(SITE), SITE: MIG}
