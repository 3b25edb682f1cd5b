# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""defaultRuntime decides what starts a pod without a RuntimeClass, in the drop-in that k8s-join shares."""

from __future__ import annotations

import pytest

from tests.real.kubernetes.worker import new_worker

pytestmark = pytest.mark.matrix
CALLS = "/run/nvidia-runtime-calls"
TOOLKIT = {"cdi": False, "runtimes": ["containerd"], "default_runtime": True}


def starts_with_nvidia(worker, name):
    worker.deploy("Deployment", name, worker.pod_spec())
    [container] = worker.wait_for_pod(name)["status"]["containerStatuses"]
    return container["containerID"].rpartition("/")[2] in worker.read(CALLS)


@pytest.mark.parametrize("containerd_2", [False, True])
def test_new_pods_follow_the_setting(control_plane, containerd_2):
    with new_worker(control_plane, containerd_2=containerd_2) as worker:
        worker.write("/usr/bin/nvidia-ctk", "#!/bin/sh\n", 0o755)
        worker.write("/usr/bin/nvidia-container-runtime", f'#!/bin/sh\necho "$@" >>{CALLS}\nexec runc "$@"\n', 0o755)
        assert worker.task("container_toolkit", **TOOLKIT)["state"] == "converged"
        assert worker.join()["state"] == "converged"
        assert not worker.task("container_toolkit", **TOOLKIT)["changed"]
        assert starts_with_nvidia(worker, "first")

        assert worker.task("container_toolkit", state="unmanaged")["removal"] == "done"
        assert not starts_with_nvidia(worker, "second")
        assert not worker.join()["changed"]
