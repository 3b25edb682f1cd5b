# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""What tells a job from a server."""

from __future__ import annotations

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.operations.clients import commands


@pytest.mark.parametrize(
    ("command", "is_training"),
    [
        ("/usr/bin/python3 /usr/local/bin/torchrun --nproc-per-node 8 main.py", True),
        ("python -m torch.distributed.run main.py", True),
        ("python -m axolotl.cli.train config.yml", True),
        ("llamafactory-cli train lora.yaml", True),
        ("python examples/finetune_lora.py", True),
        ("python3 finetune_qwen2.5.py", True),
        ("python3 Train.py", True),
        ("python3 /opt/app/constraints_api.py", False),
        ("python3 /usr/local/bin/vllm serve /models/pretrained/llama", False),
        ("python3 app.py --weights runs/train/weights/best.pt", False),
        ("tensorboard --logdir runs/train", False),
        ("/bin/ollama serve", False),
    ],
)
def test_a_command_is_training(command, is_training):
    assert bool(commands.TRAINING.search(command.replace(" ", "\0") + "\0")) is is_training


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
    assert bool(commands.MODEL_SERVER.match(command.replace(" ", "\0") + "\0")) is is_server


@pytest.mark.parametrize(
    ("command", "is_server"),
    [
        ("/usr/local/bin/python3.12 /usr/local/bin/uvicorn main:app --port 8000", True),
        ("python3 -m gunicorn -b unix:/run/api.sock main:app", True),
        ("python3 /opt/venv/bin/flask --app main run", True),
        ("python3 /opt/venv/bin/bentoml serve .", True),
        ("python -u src/api_server.py", True),
        ("python3 -m llama_cpp.server", True),
        ("/app/whisper-server -m base.bin", True),
        ("python3 /opt/venv/bin/flask --app main embed-all", False),
        ("python3 observer.py", False),
        ("python3 /srv/server/embed.py --metrics-port 8000", False),
        ("python3 evaluate.py --target server", False),
        ("python3 app.py", False),
    ],
)
def test_a_command_is_an_application_server(command, is_server):
    assert bool(commands.APPLICATION_SERVER.match(command.replace(" ", "\0") + "\0")) is is_server


@pytest.mark.parametrize(
    ("command", "text"),
    [
        ("python3 -u /srv/embed.py --token hunter2", "python3 embed.py"),
        ("python3 -m corpus.embed", "python3 corpus.embed"),
        ("python3 -c hunter2", "python3"),
        ("bash /sweep.sh hunter2", "bash sweep.sh"),
        ("bash -s hunter2", "bash"),
    ],
)
def test_a_description_has_the_script_and_no_argument(command, text):
    assert commands.describe(command.split()[0], command.replace(" ", "\0") + "\0") == text
