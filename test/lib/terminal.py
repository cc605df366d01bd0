"""Runs the client torc, or another program, in its own pseudo-terminal."""

import contextlib
import fcntl
import os
import pty
import select
import signal
import struct
import termios
import time

import names
from program import TIMEOUT_S, clean_env
from report import Failure, Skip, wait_for
from server import temp_dir


class Terminal:
    def __init__(self, *args, columns=100, home=None, program=None):
        self.home = home or temp_dir("torc-home")
        # libedit leaks the names of the functions that are registered with it.
        env = clean_env(TERM="xterm", ASAN_OPTIONS="detect_leaks=0")
        env["HOME"] = self.home
        try:
            self.pid, self.fd = pty.fork()
        except OSError as error:
            raise Skip("needs a pseudo-terminal (/dev/pts): %s" % error)
        if self.pid == 0:
            with contextlib.suppress(OSError):
                fcntl.ioctl(0, termios.TIOCSWINSZ, struct.pack("HHHH", 30, columns, 0, 0))
                os.execvpe(program[0] if program else names.TORC, program or ["torc", *args], env)
            os._exit(127)
        self.seen = b""

    def until(self, text, timeout_s=TIMEOUT_S):
        """Waits until `text` appears. Consumes and returns the output up to the end of `text`."""
        text = text.encode() if isinstance(text, str) else text
        deadline = time.monotonic() + timeout_s
        while text not in self.seen:
            left = deadline - time.monotonic()
            if left <= 0 or not select.select([self.fd], [], [], left)[0]:
                raise Failure("the terminal never showed %r; it shows %r" % (text, self.seen[-600:]))
            try:
                got = os.read(self.fd, 65536)
            except OSError:
                got = b""
            if not got:
                raise Failure("torc ended before it showed %r; it showed %r" % (text, self.seen[-600:]))
            self.seen += got
        at = self.seen.index(text) + len(text)
        before, self.seen = self.seen[:at], self.seen[at:]
        return before

    def type(self, text):
        os.write(self.fd, text.encode() if isinstance(text, str) else text)

    def wait_asleep(self):
        """Waits until the program is blocked in a system call."""
        def asleep():
            with open("/proc/%d/stat" % self.pid) as file:
                return file.read().rsplit(")", 1)[1].split()[0] == "S"

        wait_for("the program waits", asleep)

    def end(self):
        """Types ^D at a prompt, and returns the exit code. First waits for raw mode, or the terminal driver would consume the ^D."""
        wait_for("the line editor reads", lambda: not termios.tcgetattr(self.fd)[3] & termios.ICANON)
        self.type(b"\x04")
        return self.wait()

    def wait(self):
        deadline = time.monotonic() + TIMEOUT_S
        while time.monotonic() < deadline:
            with contextlib.suppress(OSError):
                if select.select([self.fd], [], [], 0.05)[0]:
                    os.read(self.fd, 65536)
            pid, status = os.waitpid(self.pid, os.WNOHANG)
            if pid:
                self.pid = None
                return os.waitstatus_to_exitcode(status)
        raise Failure("torc does not end")

    def __enter__(self):
        return self

    def __exit__(self, *exc):
        if self.pid:
            os.kill(self.pid, signal.SIGKILL)
            os.waitpid(self.pid, 0)
        os.close(self.fd)
