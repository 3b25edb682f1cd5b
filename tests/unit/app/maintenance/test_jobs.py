# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What tells a job from a server."""

from __future__ import annotations

import os
import socket

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.maintenance.clients import jobs
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine import host as machine


@pytest.mark.real_machine
def test_the_kernel_lists_a_port_only_for_the_process_that_listens():
    host = machine.open_machine()
    with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()) as client:
        port = server.getsockname()[1]
        assert port in jobs.listening_ports(host, os.getpid())
        assert client.getsockname()[1] not in jobs.listening_ports(host, os.getpid())
        assert port not in jobs.listening_ports(host, os.getppid())


@pytest.mark.parametrize(
    ("command", "is_training"),
    [
        ("/usr/bin/python3 /usr/local/bin/torchrun --nproc-per-node 8 main.py", True),
        ("python -m torch.distributed.run main.py", True),
        ("python -m axolotl.cli.train config.yml", True),
        ("llamafactory-cli train lora.yaml", True),
        ("python examples/finetune_lora.py", True),
        ("python3 /usr/local/bin/vllm serve /models/pretrained/llama", False),
        ("python3 app.py --weights runs/train/weights/best.pt", False),
        ("tensorboard --logdir runs/train", False),
        ("/bin/ollama serve", False),
    ],
)
def test_a_command_is_training(command, is_training):
    assert bool(jobs.TRAINING.search(command.replace(" ", "\0") + "\0")) is is_training


@pytest.mark.parametrize(
    ("command", "is_server"),
    [
        ("/usr/bin/python3 /usr/local/bin/vllm serve llama", True),
        ("python3 -u -m vllm.entrypoints.openai.api_server --model llama", True),
        ("/bin/ollama serve", True),
        ("tritonserver --model-repository=/models", True),
        ("/usr/bin/python3 /usr/local/bin/vllm run-batch -i prompts.jsonl", False),
        ("python3 main.py --backend vllm", False),
    ],
)
def test_a_command_is_a_known_server(command, is_server):
    assert bool(jobs.SERVING.match(command.replace(" ", "\0") + "\0")) is is_server
