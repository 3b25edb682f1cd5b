# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""The systemd of every in-memory host. tests/real/systemd/test_stand_in.py compares it with systemd 257.

Unit files, masks and enablement are the host's files and links. A unit starts alone, without its dependencies.
"""

from __future__ import annotations

import shlex
from fnmatch import fnmatchcase
from functools import cache

from ansible_collections.bettercompute.bcd.plugins.module_utils.engine.observations import Answer
from tests.gpu.not_played import NotPlayed
from tests.sim import units
from tests.unit.fakes.fake_host import FakeHost

ETC, USR = "/etc/systemd/system", "/usr/lib/systemd/system"
GENERATOR, LATE = "/run/systemd/generator", "/run/systemd/generator.late"
CONTROL = "/run/systemd/system.control"
SERVICE = "[Service]\nExecStart=/usr/bin/{}\n[Install]\nWantedBy=multi-user.target\n"
IDLE = SERVICE.format("true")
MASKED = ""  # the text of a link to /dev/null, or of an empty file
UNIT_FILE_VERBS = ("enable", "disable", "mask", "unmask", "revert")
DONE = Answer(0, "")

sections = cache(units.sections)  # the result is shared, and must not be changed


class Systemd:
    """Becomes the host's `systemctl`. A test may also call the method of a verb.

    A host attaches:
        execute: runs an Exec line, given its words and its environment, and returns whether it succeeded.
        listeners: each is called with a unit and whether it now runs. At a start, it may set another `state`.
        generate: runs the generators.

    The manager's memory:
        state: each unit's ActiveState.
        loaded: each unit's text, as of its last load.
        jobs: the verb and the unit of each start, stop, restart and reload that systemctl was given.
    """

    def __init__(self, host, *listeners, execute=lambda _argv, _environment: True, generate=lambda: None):
        self.host = host
        self.listeners = list(listeners)
        self.execute = execute
        self.generate = generate
        self.state = {}
        self.loaded = {}
        self.jobs = []
        self.restarting = {}  # the Result of each activating unit that waits for its restart
        self.active_since = {}  # by unit or mount point, in microseconds since the boot
        host.programs["systemctl"] = self.systemctl

    def add(self, unit, text=IDLE, active=False):
        """Install a packaged unit. An active one is enabled too, and has already run its Exec lines."""
        self.host.put(f"{USR}/{unit}", text)
        self.loaded[unit] = self.text(unit)
        if active:
            self.host.links[f"{ETC}/multi-user.target.wants/{unit}"] = f"{USR}/{unit}"
            self.state[unit] = "active"
            self._notify(unit, True)

    @property
    def active(self):
        return {unit for unit, state in self.state.items() if state == "active"}

    def state_of(self, unit):
        return self.state.get(unit, "inactive")

    # -- unit files

    def path(self, unit):
        paths = (f"{folder}/{unit}" for folder in (ETC, GENERATOR, USR, LATE))
        return next((path for path in paths if path in self.host.files or path in self.host.links), None)

    def text(self, unit):
        """Return the unit's file followed by its drop-ins, MASKED, or None if there is no such unit."""
        path = self.path(unit)
        if path is None:
            return "[Unit]\n" if unit.endswith((".slice", ".target")) else None
        if self.host.links.get(path) == "/dev/null" or not self.host.text(path):
            return MASKED
        folder = f"{ETC}/{unit}.d"
        drop_ins = [f"{folder}/{name}" for name in FakeHost.names(self.host, folder) if name.endswith(".conf")]
        return "\n".join(map(self.host.text, (path, *drop_ins)))

    def _wants(self, unit=""):
        """Return the links by which targets want the unit, or any unit."""
        links = [path for path in self.host.links if path.startswith(ETC) and ".wants/" in path]
        return [path for path in links if path.endswith(f"/{unit}")] if unit else links

    def enabled(self, unit):
        return bool(self._wants(unit))

    def enablement(self, unit):
        """Return what is-enabled prints."""
        text = self.text(unit)
        if text is None:
            return "not-found"
        if text == MASKED:
            return "masked"
        if self.path(unit) in (f"{GENERATOR}/{unit}", f"{LATE}/{unit}"):
            return "generated"
        if self.enabled(unit):
            return "enabled"
        return "disabled" if "Install" in sections(text) else "static"

    def enable(self, unit):
        text = self.text(unit)
        if not text:
            return _refuse(1, "enable", unit, "is masked" if text == MASKED else "does not exist")
        for target in _words(text, "Install", "WantedBy"):
            self.host.links[f"{ETC}/{target}.wants/{unit}"] = self.path(unit)
        return DONE

    def disable(self, unit):
        if self.text(unit) is None:
            return _refuse(1, "disable", unit, "does not exist")
        if self.text(unit) != MASKED:
            for link in self._wants(unit):
                del self.host.links[link]
        return DONE

    def mask(self, unit):
        if f"{ETC}/{unit}" in self.host.files:
            return _refuse(1, "mask", unit, f"already exists in {ETC}")
        self.host.links[f"{ETC}/{unit}"] = "/dev/null"
        return DONE

    def unmask(self, unit):
        if self.text(unit) == MASKED:
            self.host.links.pop(f"{ETC}/{unit}", None)
        return DONE

    def set_property(self, unit, properties):
        """Write the drop-ins of --runtime. The listeners of an active unit apply them."""
        if "CPUQuota=0%" in properties:
            return Answer(1, "", "CPU quota too small.\n")
        for setting in properties:
            self.host.put(f"{CONTROL}/{unit}.d/50-{setting.partition('=')[0]}.conf", f"[Slice]\n{setting}\n")
        if unit in self.active:
            self._notify(unit, True)
        return DONE

    def revert(self, unit):
        for name in self.host.names(f"{CONTROL}/{unit}.d"):
            del self.host.files[f"{CONTROL}/{unit}.d/{name}"]
        return DONE

    # -- loading

    def _load(self, unit):
        """Return the text that the manager goes by. It forgets an inactive unit that no target wants."""
        is_kept = self.state_of(unit) != "inactive" or self.enabled(unit)
        if not is_kept or self.loaded.get(unit) is None:
            self.loaded[unit] = self.text(unit)
        return self.loaded[unit]

    def stale(self, unit):
        """Whether the unit needs a reload. A new mask goes unnoticed."""
        return self.text(unit) not in (self._load(unit), MASKED)

    def daemon_reload(self):
        self.generate()
        wanted = [link.rpartition("/")[2] for link in self._wants()]
        self.loaded = {unit: self.text(unit) for unit in (*self.loaded, *wanted)}
        return DONE

    def boot(self):
        """Start what the unmasked targets want, in the order of After and Before."""
        self.state = {}
        self.daemon_reload()
        pairs = [link.removeprefix(f"{ETC}/").split(".wants/") for link in self._wants()]
        wanted = sorted({unit for target, unit in pairs if self.text(target) != MASKED})
        after = {unit: set(_words(self.loaded[unit], "Unit", "After")) for unit in wanted}
        for unit in wanted:
            for other in after.keys() & _words(self.loaded[unit], "Unit", "Before"):
                after[other].add(unit)
        while wanted:
            ready = [unit for unit in wanted if after[unit].isdisjoint(wanted)]
            assert ready, f"ordering cycle in {wanted}"
            for unit in ready:
                wanted.remove(unit)
                self.start(unit)

    # -- jobs

    def start(self, unit):
        text = self._load(unit)
        if not text:
            return _refuse(1, "start", unit, "is masked") if text == MASKED else _refuse(5, "start", unit, "not found")
        if self.state_of(unit) == "active":
            return DONE
        if not self._meets_conditions(text):
            self.state[unit] = "inactive"
            return DONE
        service = sections(text).get("Service", {})
        if not all(self._run(unit, key) for key in ("ExecStartPre", "ExecStart", "ExecStartPost")):
            self.crash(unit)
        elif service.get("Type") == ["oneshot"] and service.get("RemainAfterExit") not in (["yes"], ["true"]):
            self.state[unit] = "inactive"
        else:
            self.state[unit] = "active"
            self._notify(unit, True)
        if self.state[unit] == "failed":
            return Answer(1, "", f"Job for {unit} failed because the control process exited with error code.\n")
        return DONE

    def stop(self, unit):
        if self.state_of(unit) in ("inactive", "failed"):
            return _refuse(5, "stop", unit, "not loaded") if self._load(unit) is None else DONE
        self._run(unit, "ExecStop")
        self._end(unit, "inactive")
        return DONE

    def restart(self, unit):
        if self._load(unit) and self.state_of(unit) != "inactive":
            self.stop(unit)
            self.state[unit] = "activating"  # so it stays loaded
        return self.start(unit)

    def reload(self, unit):
        return DONE if unit in self.active else _refuse(1, "reload", unit, "is not active")

    def reset_failed(self, unit):
        if self.state_of(unit) == "failed":
            self.state[unit] = "inactive"
            return DONE
        return DONE if unit in self.active or self.enabled(unit) else _refuse(1, "reset", unit, "not loaded")

    def crash(self, unit):
        """The unit's process dies, and is not started again."""
        self._end(unit, "failed")

    def _end(self, unit, state):
        self._notify(unit, False)
        self._run(unit, "ExecStopPost")
        self.state[unit] = state

    def _notify(self, unit, runs):
        for listener in self.listeners:
            listener(unit, runs)

    def setting(self, unit, key):
        """Return the values of a key in the loaded [Service] section."""
        return sections(self.loaded.get(unit) or "").get("Service", {}).get(key, ())

    def environment(self, unit):
        return dict(pair.partition("=")[::2] for pair in shlex.split(" ".join(self.setting(unit, "Environment"))))

    def _run(self, unit, key):
        """Run the Exec lines up to the first failure that counts, and return whether there was none."""
        for line in self.setting(unit, key):
            command = line.lstrip("-@:+!")
            argv = tuple(shlex.split(command.replace("%%", "%").replace("$$", "$")))
            if not self.execute(argv, self.environment(unit)) and "-" not in line.removesuffix(command):
                return False
        return True

    def _meets_conditions(self, text):
        for key, values in sections(text).get("Unit", {}).items():
            if key in ("ConditionPathExists", "ConditionPathExistsGlob"):
                if any(self._exists(value.lstrip("!")) == value.startswith("!") for value in values):
                    return False
            elif key.startswith(("Condition", "Assert")):
                raise NotPlayed(key)
        return True

    def _exists(self, pattern):
        if set(pattern).isdisjoint("*?["):
            return self.host.exists(pattern)
        paths = [""]
        for part in pattern.split("/")[1:]:
            paths = [f"{path}/{name}" for path in paths for name in self.host.names(path) if fnmatchcase(name, part)]
        return bool(paths)

    # -- the command line

    def systemctl(self, _host, argv):
        options = dict(word.partition("=")[::2] for word in argv if word.startswith("-"))
        verb, *words = (word for word in argv[1:] if not word.startswith("-"))
        names = [word if "." in word or word.startswith("/") else f"{word}.service" for word in words]
        if verb == "daemon-reload":
            return self.daemon_reload()
        if verb == "is-system-running":
            return Answer(1, "degraded\n") if "failed" in self.state.values() else Answer(0, "running\n")
        if verb == "show":
            keys = options["--property"].split(",")
            return Answer(0, "\n".join(self._show(unit, keys, "--value" in options) for unit in names))
        if verb == "list-units":
            matches = sorted(unit for unit in self.active if fnmatchcase(unit, words[0]))
            return Answer(0, "".join(f"{unit} loaded active active {unit}\n" for unit in matches))
        if verb == "set-property":
            return self.set_property(names[0], words[1:])
        answers = [self._answer(verb, unit) for unit in names]
        if verb in UNIT_FILE_VERBS and options.keys().isdisjoint(("--no-reload", "--root")):
            self.daemon_reload()
        if "--now" in options:
            answers += [self._answer("start" if verb == "enable" else "stop", unit) for unit in names]
        return max(answers, key=lambda answer: answer.rc)

    def _answer(self, verb, unit):
        if verb == "is-active":
            rc = 0 if unit in self.active else 4 if self._load(unit) is None else 3
            return Answer(rc, f"{self.state_of(unit)}\n")
        if verb == "is-enabled":
            word = self.enablement(unit)
            return Answer({"disabled": 1, "masked": 1, "not-found": 4}.get(word, 0), f"{word}\n")
        if verb in ("start", "stop", "restart", "reload"):
            self.jobs.append((verb, unit))
        elif verb not in (*UNIT_FILE_VERBS, "reset-failed"):
            raise NotPlayed(f"systemctl {verb} {unit}")
        return getattr(self, verb.replace("-", "_"))(unit)

    def _show(self, unit, keys, is_bare):
        self._load(unit)
        return "".join(f"{'' if is_bare else key + '='}{self._property(unit, key)}\n" for key in keys)

    def _property(self, unit, key):
        state = self.state_of(unit)
        waiting = "auto-restart" if unit in self.restarting else "dead"
        properties = {
            "ActiveState": lambda: state,
            "SubState": lambda: {"active": "running", "failed": "failed"}.get(state, waiting),
            "Result": lambda: self.restarting.get(unit, "exit-code" if state == "failed" else "success"),
            "LoadState": lambda: {None: "not-found", MASKED: "masked"}.get(self.loaded[unit], "loaded"),
            "UnitFileState": lambda: self.enablement(unit).replace("not-found", ""),
            "NeedDaemonReload": lambda: "yes" if self.stale(unit) else "no",
            "WantedBy": lambda: " ".join(link.split("/")[-2].removesuffix(".wants") for link in self._wants(unit)),
            "RequiredBy": lambda: " ".join(
                other for other, text in self.loaded.items() if unit in _words(text, "Unit", "Requires")
            ),
            "ConsistsOf": lambda: " ".join(
                other for other, text in self.loaded.items() if unit in _words(text, "Unit", "PartOf")
            ),
            "ActiveEnterTimestampMonotonic": lambda: str(self.active_since.get(unit, 0)),
            "MainPID": lambda: "4711" if state == "active" else "0",
            "ExecStart": lambda: " ".join(f"{{ argv[]={line} ; }}" for line in self.setting(unit, "ExecStart")),
            "Environment": lambda: " ".join(self.setting(unit, "Environment")),
            "EnvironmentFiles": lambda: "".join(
                f"{path.lstrip('-')} (ignore_errors=yes)" for path in self.setting(unit, "EnvironmentFile")
            ),
        }
        if key in properties:
            return properties[key]()
        if key in ("Job", "BoundBy", "TriggeredBy", "BusName"):
            return ""
        return {"NRestarts": "0", "ConditionTimestampMonotonic": "1", "InactiveExitTimestampMonotonic": "1"}[key]


def _words(text, section, key):
    return " ".join(sections(text or "").get(section, {}).get(key, ())).split()


def _refuse(rc, verb, unit, problem):
    return Answer(rc, "", f"Failed to {verb} {unit}: Unit {unit} {problem}.\n")
