# Copyright (c) 2026 bettercompute
# GNU General Public License v3.0+ (see LICENSE or https://www.gnu.org/licenses/gpl-3.0.txt)
# SPDX-License-Identifier: GPL-3.0-or-later
"""`Host`, the one interface through which units read and change a machine.

A unit's probe calls the query methods, which change nothing. Its planner gets no host at all and returns steps
(step.py). The reconcile loop (reconcile.py) passes those steps to `Host.apply`.

Because all I/O goes through this class, subclasses can stand in for the machine: `PredictedHost` in check mode,
`CachedHost` to run each query once per pass, and the fake hosts of the tests.
"""

from __future__ import annotations

import errno
import os
import stat
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from importlib import import_module
from typing import TypeVar

from ..errors import StepFailed, Unreadable
from ..formats.command_output import SOURCE_IN, failure_lines, shorten_lists, with_output
from ..formats.package_sources import failing_files, layout_of, mask_ids
from ..formats.redaction import shorten_urls
from ..installation import PROXY_CONFIG
from . import proxy, rootfs
from .observations import Answer, Ask, File
from .package_lock import run_when_unlocked
from .process import run_program, short_command
from .slow_step import describe_running, publishing
from .step import Step, strip_env

T = TypeVar("T")

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
ENVIRONMENT = {
    "PATH": PATH,
    "LC_ALL": "C",
    "LANG": "C",
    "HOME": "/root",
    "DEBIAN_FRONTEND": "noninteractive",
    "NEEDRESTART_SUSPEND": "1",  # or apt's hook restarts every service that has an outdated library
}
QUOTE_SITE_URLS = proxy.DOWNLOADERS | {"apt-cache", "apt-mark", "dockerd", "containerd"}  # of sources and mirrors
QUERY_TIMEOUT = 60.0  # seconds
READ_CHUNK_BYTES = 1 << 16
MAX_FILE_BYTES = 256 << 20

ABSENT_ERRNOS = (errno.ENOENT, errno.ENOTDIR, errno.ENODEV, errno.ESRCH)  # ESRCH: the /proc entry of a dead process
NO_LINK_ERRNOS = (*ABSENT_ERRNOS, errno.EINVAL)
DENIED_ERRNOS = (errno.EACCES, errno.EPERM)
DECLINED_ERRNOS = (errno.EINVAL, errno.ERANGE, errno.EOPNOTSUPP, *DENIED_ERRNOS)  # the kernel rejects a value


class Host:
    """The machine that this process runs on.

    A query about an absent path returns None or an empty value. Only ENOENT and its equivalents mean absent. Any other
    error raises Unreadable, so that a planner never mistakes an unreadable file for a missing one.
    """

    predicted = False  # true in check mode
    is_image = False  # true with `target: image` (see image.py)
    environment: Mapping[str, str] = ENVIRONMENT  # of every program

    # Queries

    def read(self, path: str) -> str | None:
        """Return the text of a file, with LF line endings. Bytes that are not UTF-8 are kept as surrogates."""
        return _unless_absent(_read_text, path)

    def read_at(self, path: str, offset: int, size: int) -> bytes:
        """Return part of a binary file. It is shorter at the file's end, and empty if there is no such file."""
        return _unless_absent(lambda name: _read_part(name, offset, size), path) or b""

    def file(self, path: str) -> File | None:
        """Return a file with its mode and owner, without following a symbolic link."""
        status = _unless_absent(os.lstat, path)
        if status is None:
            return None
        if not stat.S_ISREG(status.st_mode):
            return File("", stat.S_IMODE(status.st_mode), status.st_uid, regular=False)
        return File(self.read(path) or "", stat.S_IMODE(status.st_mode), status.st_uid)

    def names(self, path: str) -> tuple[str, ...]:
        """Return the sorted entries of a directory."""
        return tuple(sorted(_unless_absent(os.listdir, path) or ()))

    def exists(self, path: str) -> bool:
        """Return whether the path exists. A dangling symbolic link does not."""
        return _unless_absent(os.stat, path) is not None

    def link(self, path: str) -> str | None:
        """Return the unresolved target of a symbolic link, or None if the path is not a link."""
        return _unless_absent(os.readlink, path, NO_LINK_ERRNOS)

    def links_in(self, path: str) -> frozenset[str]:
        """Return the unresolved targets of the symbolic links in a directory, such as a process's open files."""
        return frozenset(_unless_absent(_read_links, path) or ())

    def size(self, path: str) -> int | None:
        """Return the size of a file in bytes."""
        status = _unless_absent(os.stat, path)
        return None if status is None else status.st_size

    def modified(self, path: str) -> int | None:
        """Return the Unix time of a file's last change, which `cp -p`, `mv` and a new link on its path are too."""
        return _unless_absent(_last_change, path)

    def predicts_output(self, argv: tuple[str, ...]) -> bool:
        """Return whether a step's effects cover this command's output. That happens only on a `PredictedHost`.

        Unless they do, a probe may take its answer from a larger query that all units share.
        """
        return False

    def which(self, program: str) -> str | None:
        """Return the path of an executable, searching the fixed PATH and not the caller's."""
        candidates = [program] if "/" in program else [f"{directory}/{program}" for directory in PATH.split(":")]
        return next(filter(_is_executable, candidates), None)

    def ask(self, argv: tuple[str, ...], timeout: float = QUERY_TIMEOUT, stdin: str = "") -> Answer:
        """Run a read-only command. A missing program returns status 127, and a timeout raises Hung."""
        return _without_site_urls(self, argv, self._spawn(argv, timeout, stdin))

    def ask_privately(self, argv: tuple[str, ...], variables: Mapping[str, str], timeout: float) -> Answer:
        """Like `ask`, with environment variables that no process list shows. The output may be a secret."""
        try:
            return self._spawn(argv, timeout, "", variables)
        except OSError as error:
            return Answer(126, "", error.strerror or "")

    def answer(self, question: Ask) -> Answer:
        """Run a planner's query (see `History.ask`), with its input files in a private temporary directory."""
        import shutil
        import tempfile

        directory = tempfile.mkdtemp(prefix="bcd-ask-")
        try:
            argv = question.argv
            for name, text in question.files:
                path = os.path.join(directory, name)
                with open(path, "w", encoding="utf-8", errors="surrogateescape") as out:
                    out.write(text)
                argv = tuple(word.replace(f"{{{name}}}", path) for word in argv)
            return self.ask(argv)
        finally:
            shutil.rmtree(directory, ignore_errors=True)

    def unary(self, path: str, method: str, message: bytes = b"", timeout: float = 10.0) -> bytes:
        """Make a read-only gRPC call on a Unix socket and return the response (see grpc.py)."""
        from . import grpc

        return grpc.unary(path, method, message, timeout)

    def get(self, url: str, timeout: float = 30.0, ca: str = "", certificate: str = "", **options: str) -> Answer:
        """Make an HTTPS GET request and return its status, body and reason (see https.py)."""
        from . import https

        return https.get(url, timeout, ca, certificate, **options)

    def download(self, url: str, timeout: float) -> Answer:
        """Like `get`, for a public file such as a repository's key, and through the proxy if there is one."""
        variables = proxy.proxy_variables(os.environ, self._proxy_file(), for_key=True)
        # Like urllib, speak plain HTTP to a proxy that is given as https://.
        via = variables.get("https_proxy", "").replace("https://", "http://").replace("socks5h://", "socks5://")
        return self.get(url, timeout, proxy=via, no_proxy=variables.get("no_proxy", ""))

    def _proxy_file(self) -> File | None:
        return self.file(PROXY_CONFIG) if self.uid() == 0 else None

    def uid(self) -> int:
        """Return the effective user ID."""
        return os.geteuid()

    def boot_id(self) -> str:
        """Return the ID of the current boot, or "" if the kernel does not expose it."""
        return (self.read("/proc/sys/kernel/random/boot_id") or "").strip()

    def uptime(self) -> int | None:
        """Return the whole seconds since the boot, or None if the kernel does not expose them."""
        seconds = (self.read("/proc/uptime") or "").partition(".")[0]
        return int(seconds) if seconds.isdecimal() else None

    def clock(self) -> float:
        """Return the monotonic clock, in seconds."""
        return time.monotonic()

    def time(self) -> int:
        """Return the Unix time, in seconds."""
        return int(time.time())

    def live(self) -> Host:
        """Return the machine behind any cache or prediction, for readings that are some time apart."""
        return self

    def sleep(self, seconds: float) -> None:
        """Wait. Going through the host lets check mode and tests skip the wait."""
        time.sleep(seconds)

    # Changes

    def apply(self, step: Step) -> Answer | None:
        """Apply a write, remove, set or run step, and return its program's answer if it has one. Raises StepFailed."""
        try:
            if step.kind == "write":
                self.write(step.path, step.text, step.mode)
            elif step.kind == "remove":
                self.remove(step.path)
            elif step.kind == "set":
                self.set(step.path, step.text)
            elif step.call:
                step.call(self)
            else:
                return self.act(step)
        except OSError as error:
            declined = step.kind == "set" and error.errno in DECLINED_ERRNOS
            message = f"Cannot {step.phrase}: {error.strerror or error}{fix_hint(error)}."
            raise StepFailed(message, declined=declined) from None
        except UnicodeEncodeError:
            message = f"Cannot {step.phrase}: the text has an unpaired Unicode surrogate. Remove it from the input."
            raise StepFailed(message, retryable=False) from None
        return None

    def write(self, path: str, text: str, mode: int) -> None:
        """Replace a file atomically. Only root may be able to write its parent directories (see rootfs.py)."""
        rootfs.write(path, text.encode("utf-8", "surrogateescape"), mode)

    def remove(self, path: str) -> None:
        """Remove a file, under the same rule for its parent directories as `write`."""
        rootfs.remove(path)

    def set(self, path: str, value: str) -> None:
        """Write a value to a file in /proc or /sys, in the single system call that the kernel expects."""
        fd = os.open(path, os.O_WRONLY | os.O_NOFOLLOW)
        try:
            with publishing(f"Set {path}"):  # the kernel may take minutes to find huge pages
                os.write(fd, value.encode())
        finally:
            os.close(fd)

    def act(self, step: Step) -> Answer:
        """Run the command of a run step. Raises StepFailed, quoting its output, if its status is not in `step.ok`."""
        load_native_modules()
        with publishing(describe_running(step)):
            answer = self._spawn(step.argv, step.timeout, step.text, None, step.in_background)
        if answer.rc not in step.ok:
            raise command_error(self, step, answer)
        return _without_site_urls(self, step.argv, answer)

    def send(self, method: str, url: str, timeout: float, **options: str) -> Answer:
        """Make an HTTPS request that changes something. Only a step's `call` may. The options are those of `get`."""
        from . import https

        return https.get(url, timeout, method=method, **options)

    def _spawn(
        self,
        argv: tuple[str, ...],
        timeout: float,
        stdin: str,
        extra: Mapping[str, str] | None = None,
        in_background: bool = False,
    ) -> Answer:
        path = self.which(argv[0]) or argv[0]
        if "/" in path:
            is_downloader = proxy.DOWNLOADERS.intersection(strip_env(argv)[:1])
            variables = proxy.proxy_variables(os.environ, self._proxy_file()) if is_downloader else {}
            environment = {**self.environment, **variables, **(extra or {})}
            launcher: tuple[str, ...] = ()
            if in_background:
                from .background import background_launcher

                launcher = background_launcher(self.ask)
            run = partial(run_program, path, argv, timeout, stdin, environment, launcher)
            with suppress(FileNotFoundError):
                return proxy.without_logins(run_when_unlocked(self, run, argv, timeout), variables)
        return Answer(127, "", f"{argv[0]}: command not found")


def open_machine() -> Host:
    """Return the machine that this process runs on.

    This is the only place that creates a `Host`. Call it through its module, so that tests can replace it.
    """
    return Host()


def load_native_modules() -> None:
    """Load the native code that `Host` otherwise imports late, because most converged hosts need none of it.

    Call this before packages can change: an upgraded libssl does not load beside the libcrypto that is in memory.
    """
    for name in ("ssl", "tempfile"):
        import_module(name)


def command_error(host: Host, step: Step, answer: Answer) -> StepFailed:
    """Return the error of a run step's failed command. Its first line makes sense without the output below it."""
    cause = f"{short_command(step.argv)} exited with {answer.rc}"
    if paths := _failing_sources(host, step.argv, answer.err):
        cause = f"{SOURCE_IN} {' and '.join(paths)} failed, and {cause}"
    shown = _without_site_urls(host, step.argv, answer)
    lines = failure_lines(shown.out, shown.err, partial(_read_if_possible, host))
    return StepFailed(with_output(f"Cannot {shorten_lists(step.phrase)}: {cause}", lines))


def _failing_sources(host: Host, argv: tuple[str, ...], err: str) -> list[str]:
    """Return the files of the package sources that an error is about. Their shortened URLs may all look alike."""
    program = (strip_env(argv) or argv)[0]
    if program not in proxy.DOWNLOADERS:
        return []
    files = read_source_files(host, program)
    return [mask_ids(path, files.values()) for path in failing_files(program, err, files)]


def read_source_files(host: Host, program: str) -> dict[str, str]:
    """Return the texts of a package manager's source files by path, as far as they can be read."""
    layout = layout_of(program)
    with suppress(Unreadable):
        return {path: _read_if_possible(host, path) for path in layout.paths(host.names(layout.folder))}
    return {}


def _read_if_possible(host: Host, path: str) -> str:
    try:
        return host.read(path) or ""
    except Unreadable:  # the command's failure matters more
        return ""


def _without_site_urls(host: Host, argv: tuple[str, ...], answer: Answer) -> Answer:
    """Shorten the URLs in the output that a message may quote, and mask the ids that dnf has made of them."""
    program = (strip_env(argv) or argv)[0]
    if program not in QUOTE_SITE_URLS or not (answer.rc or answer.err):
        return answer
    sources = read_source_files(host, program).values() if program == "dnf" else ()
    out = shorten_urls(mask_ids(answer.out, sources)) if answer.rc else answer.out
    return Answer(answer.rc, out, shorten_urls(mask_ids(answer.err, sources)))


def fix_hint(error: OSError) -> str:
    """Return how to fix a system error, in parentheses and ready to append to a message, or ""."""
    if error.errno in DENIED_ERRNOS and os.geteuid() != 0:
        return " (this account is not root: set become: true)"
    return {
        errno.ENOSPC: " (free some disk space)",
        errno.EROFS: " (remount the file system read-write)",
        errno.EISDIR: " (move the directory away)",
        errno.EINVAL: " (the kernel rejects this value)",
    }.get(error.errno or 0, "")


def _unless_absent(query: Callable[[str], T], path: str, absent: tuple[int, ...] = ABSENT_ERRNOS) -> T | None:
    try:
        return query(path)
    except ValueError:  # a name with a NUL or a lone surrogate, which no file can have
        return None
    except OSError as error:
        if error.errno in absent:
            return None
        message = f"Cannot read {path}: {error.strerror}{fix_hint(error)}."
        raise Unreadable(message, denied=error.errno in DENIED_ERRNOS) from None


def _last_change(path: str) -> int:
    return int(max((os.stat(path).st_ctime, *_link_times(path))))  # stat raises for a loop of links


def _link_times(path: str) -> Iterator[float]:
    """Yield when each symbolic link that the path resolves through was made."""
    while (parent := os.path.dirname(path)) != path:
        if os.path.islink(path):
            yield os.lstat(path).st_ctime
            yield from _link_times(os.path.join(parent, os.readlink(path)))
        path = parent


def _read_links(path: str) -> list[str]:
    """Resolve the directory only once: that is most of the cost in /proc."""
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    targets = []
    try:
        for name in os.listdir(fd):
            try:
                targets.append(os.readlink(name, dir_fd=fd))
            except OSError as error:
                if error.errno not in (*NO_LINK_ERRNOS, errno.ENAMETOOLONG):  # any user can open so deep a file
                    raise
    finally:
        os.close(fd)
    return targets


@contextmanager
def _opened(path: str) -> Iterator[int]:
    fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)  # opening a named pipe would block forever
    try:
        if stat.S_ISFIFO(os.fstat(fd).st_mode):
            raise Unreadable(f"{path} is a named pipe, so reading it could block forever. Remove it.")
        yield fd
    finally:
        os.close(fd)


def _read_text(path: str) -> str:
    with _opened(path) as fd:
        return _read_all(fd, path).decode("utf-8", "surrogateescape").replace("\r\n", "\n").replace("\r", "\n")


def _read_part(path: str, offset: int, size: int) -> bytes:
    with _opened(path) as fd:
        return os.pread(fd, size, offset)


def _read_all(fd: int, path: str) -> bytearray:
    """Read an open file to its end. Files in /proc and /dev do not report their size."""
    content = bytearray()
    while chunk := _read_chunk(fd):
        content += chunk
        if len(content) > MAX_FILE_BYTES:
            raise Unreadable(
                f"{path} is larger than the limit of {MAX_FILE_BYTES >> 20} MiB. Check that it is the right file."
            )
    return content


def _read_chunk(fd: int) -> bytes:
    """/dev/kmsg has no end, and raises an error when unread records have been overwritten."""
    while True:
        try:
            return os.read(fd, READ_CHUNK_BYTES)
        except BlockingIOError:
            return b""
        except BrokenPipeError:
            continue


def _is_executable(path: str) -> bool:
    try:
        return stat.S_ISREG(os.stat(path).st_mode) and os.access(path, os.X_OK)
    except (OSError, ValueError):
        return False
