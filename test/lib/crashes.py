"""Notices each end of a server that its test did not order. Suite.test() and Suite.finish() fail on it.

A test orders an end by killing or terminating the Process, or by waiting for its exit status. Exit status 0 follows only from an order,
such as SHUTDOWN. A crash is never excused by these: a fatal signal, or a sanitizer's report. A test that causes one sets `expected`.
"""

import os
import re
import signal
import subprocess

FATAL = {signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV, signal.SIGSYS, signal.SIGTRAP}
SANITIZER_STATUS = 86  # the default, 1, is also that of ordinary errors
# Writing a report takes a while, so a test may kill the process before it ends by itself.
REPORT = re.compile(r"^.*(?:(?:ERROR|WARNING): \w+Sanitizer|:\d+: runtime error: | error crashed signal=|check_failed expression=)", re.M)
REPORT_LINES, TAIL_LINES = 60, 40

# For all programs that tests start, torc too. Options of the environment come last, and win.
for _name, _options in {"ASAN": "verify_asan_link_order=0",  # tests preload libraries of their own
                        "UBSAN": "print_stacktrace=1",
                        "TSAN": "halt_on_error=1 ignore_noninstrumented_modules=1"}.items():  # RocksDB is not instrumented
    os.environ[_name + "_OPTIONS"] = "exitcode=%d %s %s" % (SANITIZER_STATUS, _options, os.environ.get(_name + "_OPTIONS", ""))

_watched = []


def is_crash(status):
    """A shell around the program exits with 128 plus its signal."""
    return status == SANITIZER_STATUS or -status in FATAL or status - 128 in FATAL


class Process(subprocess.Popen):
    """A server whose output is appended to the file `log_path`."""

    def __init__(self, command, log_path, **options):
        self.ordered = self.expected = self.found_dead = False
        self.log, self.lines = None, []
        for other in list(_watched):
            if other.returncode is not None:
                other.output()  # before this process adds to the same file; also frees the descriptor
        with open(log_path, "ab") as log:
            if os.path.isfile(log_path):
                self.log = open(log_path, errors="replace")  # stays readable when the test removes its folder
                self.log.seek(0, os.SEEK_END)
            super().__init__(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, **options)
        _watched.append(self)

    def send_signal(self, number):
        if number in (signal.SIGKILL, signal.SIGTERM):
            self.order_end()
        super().send_signal(number)

    def order_end(self):
        """Called before what ends it, such as a signal. It does not cover an end that came earlier."""
        self.found_dead = self.poll() is not None
        self.ordered |= not self.found_dead

    def wait(self, timeout=None):
        status = super().wait(timeout)
        self.ordered |= not self.found_dead
        return status

    def output(self):
        """Once it has ended: its report, or else its last lines."""
        log, self.log = self.log, None
        if log is not None:
            with log:
                text = log.read()
            report = REPORT.search(text)
            self.lines = text.splitlines()[-TAIL_LINES:]
            if report:
                self.lines = text[:report.start()].splitlines()[-2:] + text[report.start():].splitlines()[:REPORT_LINES]
        return "\n".join(self.lines)

    def fault(self):
        """Once it has ended: what is wrong with that, or None."""
        status, output = self.returncode, self.output()
        if self.expected or not (is_crash(status) or REPORT.search(output) or status != 0 and not self.ordered):
            return None
        how = "by signal %d (%s)" % (-status, signal.strsignal(-status)) if status < 0 else "with status %d" % status
        return "a server ended unexpectedly, %s: %s\n%s" % (how, " ".join(map(str, self.args)), output)


def take():
    """Describes the ends that were not ordered, each once."""
    ended = [process for process in list(_watched) if process.poll() is not None]
    for process in ended:
        _watched.remove(process)
    return list(filter(None, map(Process.fault, ended)))
