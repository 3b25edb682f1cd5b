# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""Capturing a host, and replaying the captures in tests/captures/hosts."""

from __future__ import annotations

import base64
import inspect
import json

import pytest

from ansible_collections.bettercompute.bcd.plugins.module_utils.app.capture.redact import redact
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.capture.run import capture, replay
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.capture.tape import TapeHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.app.cli.main import main
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.cached_host import CachedHost
from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.state_format import JOIN_TOKEN
from ansible_collections.bettercompute.bcd.plugins.module_utils.errors import StepFailed, Unreadable
from ansible_collections.bettercompute.bcd.plugins.module_utils.formats import redaction
from tests import captures, pki
from tests.cluster.control_plane import Cluster
from tests.unit.fakes import hold_host
from tests.unit.fakes.fake_host import FakeHost
from tests.unit.fakes.kube_host import KubeHost
from tests.unit.fakes.kube_passes import passed
from tests.unit.fakes.whole_host import UNITS, WholeHost

SECRET = "s3cr3t-Va1ue-0f-this-host"
KEY = "-----BEGIN {0}-----\n{1}\n-----END {0}-----\n".format("EC PRIVATE KEY", SECRET)
CAPTURES = sorted((captures.FOLDER / "hosts").glob("*.json"))


def summary(results):
    """What a later version must still find. Messages and steps may change."""
    return (
        {(it["check"], it["level"]) for it in results["doctor"].get("findings", ()) if it["level"] != "ok"},
        {(it["code"], it["pci"], it["verdict"]) for it in results["health"].get("findings", ())},
        {it["unit"]: (it["state"], it["changed"]) for it in (results["host"] or {}).get("units", ())},
        (results["devices"] or {}).get("state"),
    )


@pytest.mark.parametrize("path", CAPTURES, ids=lambda path: path.name)
def test_a_stored_capture_gives_its_results(path):
    results, recorded, _missing = replay(path.read_text())
    assert summary(results) == summary(recorded)


def test_every_query_of_a_host_is_taped():
    changes = {"sleep", "write", "remove", "set", "send", "apply", "act"}
    untaped = {"clear", "forget", "foretells", "clock"}  # a predicted host answers the last two by itself
    methods = {name for name, it in vars(CachedHost).items() if inspect.isfunction(it) and name[0] != "_"}
    assert methods - changes - untaped <= set(vars(TapeHost))


def test_a_bare_host_replays_to_the_plan_of_every_unit():
    host = WholeHost()
    text, warnings = capture(host, {"host": UNITS})
    results, recorded, missing = replay(text)
    assert (warnings, missing, host.calls, results) == ([], [], [], recorded)
    assert {"sysctl", "nvidia-driver"} <= set(results["host"]["todo"])


def test_holds_are_planned_without_their_secrets():
    host = hold_host.hold_host()
    hold_host.generate(host)
    hold = {**hold_host.assign("a", hold_host.uuids(host)[0]), "env": [f"HF_TOKEN={SECRET}"]}
    text, warnings = capture(host, {"devices": [hold]})
    assert (warnings, SECRET in text, replay(text).results["devices"]["bound"]) == ([], False, ["a"])


def test_a_workers_capture_has_no_token_password_or_key():
    with Cluster() as cluster:
        token, signing_key = cluster.token(), pki.root().private_pem
        host = KubeHost(cluster)
        assert passed(host).state == "converged"
        host.put(JOIN_TOKEN, token)
        host.put("/etc/bcd/proxy.env", f"https_proxy=http://me:{SECRET}@proxy:3128\n")
        host.put("/etc/bcd/node.key", signing_key)
        host.put("/etc/bcd/config.toml", f'signing_key = "/etc/bcd/node.key"\n{host.text("/etc/bcd/config.toml")}')
        text, warnings = capture(host, {"host": {"k8s-join": host.settings()}})
    keys = [file.text.partition("PRIVATE KEY-----\n")[2][:60] for file in host.files.values() if "PRIVATE" in file.text]
    assert (len(keys) >= 2, "PRIVATE KEY-----REDACTED" in text) == (True, True)
    assert [secret for secret in (token[7:], SECRET, *keys) if secret in text] == []
    assert (warnings, replay(text).results["host"]["section"]["state"]) == ([], "CONVERGED")


def test_the_plan_of_a_join_replays():
    with Cluster() as cluster:
        host = KubeHost(cluster)
        host.put(JOIN_TOKEN, token := cluster.token())
        text, warnings = capture(host, {"host": {"k8s-join": host.settings()}})
    results, recorded, missing = replay(text)
    assert (warnings, missing, token[7:] in text, results) == ([], [], False, recorded)
    assert [(unit["state"], unit.get("msg")) for unit in results["host"]["units"]] == [("progressing", None)]


def test_a_result_hides_the_password_of_a_user_with_a_mail_address():
    assert SECRET not in str(redaction.redact({"msg": f"https://me@corp.example:{SECRET}@mirror/debian"}))


@pytest.mark.parametrize(
    ("path", "text", "kept"),
    [
        ("/etc/a.pem", KEY, "BEGIN EC PRIVATE KEY"),
        ("/etc/kubeconfig", f"user:\n  token: {SECRET}\n  name: node\n", "name: node"),
        ("/etc/kubeconfig", f"env:\n- name: AWS_SECRET_ACCESS_KEY\n  value: {SECRET}\n", "AWS"),
        ("/etc/containerd/config.toml", f"[auth]\nusername = 'me'\npassword = '{SECRET} x'\n", "username = 'me'"),
        ("/etc/docker/daemon.json", json.dumps({"https-proxy": f"http://me:{SECRET}@proxy"}), "@proxy"),
        ("/etc/apt/sources.list", f"deb https://{SECRET}@mirror/debian trixie main\n", "@mirror/debian"),
        ("/etc/apt/sources.list", f"deb https://me@corp.example:{SECRET}@mirror/debian trixie\n", "@mirror/debian"),
        ("/etc/apt/sources.list", f"deb https://me:a/{SECRET}@mirror/a\ndeb http://b:80/c@d\n", "http://b:80/c@d"),
        ("/etc/containerd/config.toml", f'password = """\n{SECRET}"""\nuser = "me"\n', '"""\nuser = "me"'),
        ("/etc/containerd/config.toml", f"password = '''{SECRET}\nx'''\nuser = 'me'\n", "'''\nuser = 'me'"),
        ("/etc/yum.repos.d/a.repo", f"[a]\ngpgkey=file:///k\nproxy_password=a, {SECRET}\n", "gpgkey=file:///k"),
        ("/etc/cdi/bcd-a.json", json.dumps({"env": [f"WANDB_KEY={SECRET}", "A=b"]}), "A=b"),
        ("/etc/containerd/config.toml", f'[header]\nx = ["Bearer {SECRET}"]\n', 'x = ["Bearer '),
        ("/etc/zypp/repos.d/a.repo", f"baseurl=https://updates/product?{SECRET * 2}\n", "/product?"),
        ("/etc/yum.repos.d/a.repo", f"baseurl=https://bucket/a?X-Amz-Signature={SECRET}&b=c\n", "&b=c"),
        ("/etc/slurm/slurm.conf", f"JobCompPass={SECRET}\nGresTypes=gpu\n", "GresTypes=gpu"),
        ("/etc/rancher/k3s/config.yaml", f"etcd-s3-secret-key: {SECRET}\nnode-name: a\n", "node-name: a"),
        ("/etc/fstab", f"//a/b /b cifs user=me,pass={SECRET},ro 0 0\n", ",ro 0 0"),
        ("/boot/grub/grub.cfg", f"password_pbkdf2 root {SECRET}\n", "root"),
        ("/var/run/secrets/token", f"{SECRET}\n", ""),
        ("/proc/7/cmdline", f"k3s\0agent\0--token\0{SECRET}\0--data-dir\0/d\0", "--data-dir\0/d"),
        ("/proc/7/cmdline", f"qemu\0-object\0secret,id=a,data={SECRET}\0-m\0008G\0", "-m"),
        ("/proc/cmdline", f"netroot=iscsi:a:{SECRET}:b:{SECRET}x@10.0.0.1::::iqn.a ro\n", "@10.0.0.1::::iqn.a ro"),
        ("/proc/cmdline", f"quiet rootpw={SECRET} wifi.psk={SECRET}x iommu=pt\n", " iommu=pt"),
        ("/proc/cmdline", f"tailscale.authkey={SECRET} ro\n", " ro"),
        ("/etc/yum.repos.d/a.repo", f"password=[a]{SECRET}\n[b]\n", "\n[b]"),
        ("/proc/cmdline", f"cifsuser=a cifspass={SECRET} ro\n", " ro"),
        ("/proc/cmdline", f"rd.iscsi.in.password=a,{SECRET} ro\n", " ro"),
        ("/etc/default/grub", f'GRUB_CMDLINE_LINUX="ro systemd.set_credential=a:{SECRET}"\n', 'REDACTED"\n'),
        ("/etc/a.yaml", f"token: [\n  {SECRET}1,\n  'x', {SECRET}2]\na: [b]\n", "'REDACTED', REDACTED]\na: [b]"),
        ("/etc/a.yaml", f"token: !!str {SECRET}\na: b c\n", "\na: b c"),
        ("/etc/a.yaml", f"token:\n  - |\n    a: {SECRET}\nb: c\n", "\nb: c"),
        ("/etc/a.yaml", f'password: aa,{SECRET}\n"token": my {SECRET}\nb: c\n', "REDACTED\nb: c"),
        ("/etc/a.yaml", f"- name: API_TOKEN\n  value: my {SECRET}\nb: c\n", "value: REDACTED\nb: c"),
        ("/etc/a.yaml", f"password: 'it''s {SECRET}'\ntoken: \"a\n  {SECRET}\"\nb: 'c'\n", "\"REDACTED\"\nb: 'c'"),
        ("/etc/a.json", f'{{"token": [1, null], "secret": "{SECRET}"}}', '{"token": [1, null], '),
        ("/proc/7/environ", f"ANYTHING={SECRET}\0SLURM_CONF=/s\0", "SLURM_CONF=/s"),
        ("/dev/kmsg", f"6,4,9,-;audit: {SECRET}\n4,5,10,-;NVRM: Xid\n", "6,4,9,-;\n4,5,10,-;NVRM: Xid"),
    ],
)
def test_a_files_secret_is_removed_and_its_format_stays(path, text, kept):
    host = TapeHost({}, FakeHost({path: text}))
    host.read(path)
    redacted = TapeHost(redact(host.tape, None, ())[0]).read(path)
    assert (SECRET in redacted, kept in redacted) == (False, True), redacted


@pytest.mark.parametrize(
    "text",
    [
        'Authorization = ["@"]\nAccept = ["a"]\n',
        "  X-Api-Key = ['@', \"@\"]\n",
        'authorization = [ # it\'s [new]\n  "@",\n  # "@",\n  """@""",\n]\n[next]\n',
        'token = []\nuser = "me"\n',
        '{"Authorization": [\n  "@",\n  "@"\n], "Accept": ["a"]}',
        "header:\n  Authorization:\n    - @\n\n    - @\n  Accept:\n    - a\n",
        "token: # two\n- @\n# old\n- @\nnode-label:\n- a=b\n",
        "- password: |-\n    @\n    @\n  user: me\n",
        "auth:\n  username: me\n  password:\n    @\n  ca:\n    - /etc/ca.pem\n",
        "token: |\r\n  @\r\nsecret:\r\n  - @\r\nuser: me\r\n",
        "token: !!str |\n  @\npassword : &a >\n  @\nuser: me\n",
        "env:\n- name: API_TOKEN\n  value: |\n    @\n- name: USER\n  value: |\n    me\n",
        "password: @\n  @\nuser: me\n",
    ],
)
@pytest.mark.parametrize("secret", [f"Token {SECRET}", "a]#b"])
def test_each_secret_in_a_list_is_removed(text, secret):
    [redacted] = redact({'["read", "/etc/a"]': text.replace("@", secret)}, None, ())[0].values()
    assert redacted == text.replace("@", "REDACTED")


def test_a_secret_is_also_removed_where_it_stands_alone_or_is_encoded():
    pod = {"metadata": {"name": "web", "annotations": {"a": "other"}}, "spec": {"args": ["other"], "env": ["other"]}}
    tape = {
        '["read", "/etc/kubeconfig"]': f"client-key-data: {base64.b64encode(KEY.encode()).decode()}\n",
        '["ask", ["journalctl"], ""]': [0, f"cannot use {SECRET} or bearer-credential", ""],
        '["get", "https://api/pods"]': [200, json.dumps({"items": [pod]}), "OK"],
    }
    kubeconfig, journal, pods = redact(tape, None, ["bearer-credential"])[0].values()
    assert SECRET not in base64.b64decode(kubeconfig.split()[1]).decode()
    assert journal[1] == "cannot use REDACTED or REDACTED"
    assert ("other" in pods[1], "web" in pods[1]) == (False, True)


def test_a_key_on_several_lines_of_a_kubeconfig_is_removed():
    text = "user:\n  client-key-data: >-\n    Zmlyc3Q=\n    c2Vjb25k\n  username: node\n"
    [redacted] = redact({'["read", "/etc/kubeconfig"]': text}, None, ())[0].values()
    assert redacted == "user:\n  client-key-data: >-\n    REDACTED\n  username: node\n"


def test_an_error_is_replayed():
    real = FakeHost({"/etc/a": ""})
    real.unreadable.add("/etc/a")
    recorder = TapeHost({}, real)
    for host in (recorder, None):
        with pytest.raises(Unreadable, match="/etc/a") as raised:
            (host or TapeHost(json.loads(json.dumps(recorder.tape)))).read("/etc/a")
        assert raised.value.denied


def test_only_root_captures():
    host = FakeHost()
    host.user = 1000
    with pytest.raises(StepFailed, match="sudo"):
        capture(host)


@pytest.mark.parametrize(
    ("change", "status", "message"),
    [
        (lambda text: text, 0, "health: sick (reboot)"),
        (lambda text: text[: len(text) // 2], 64, "truncated"),
        (lambda _text: "", 64, "truncated"),
        (lambda _text: "[]", 64, "no capture"),
        (lambda text: text.replace('"version": 1', '"version": 2', 1), 64, "cannot read this capture"),
    ],
)
def test_the_command_replays_a_capture_or_says_what_is_wrong_with_it(tmp_path, capsys, change, status, message):
    path = tmp_path / "capture.json"
    path.write_text(change((captures.FOLDER / "hosts/sick_gpus.capture.json").read_text()))
    assert main(["capture", "--replay", str(path)]) == status
    assert message in "".join(capsys.readouterr())
