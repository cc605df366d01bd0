"""Runs other projects' servers from PATH. Each listens on 127.0.0.1 only, and is killed by its pid."""

import os
import subprocess

from report import check, wait_for
from server import temp_dir

LOG_BYTES = 1500


class Daemon:
    """A server process. It gets `env` and inherits only PATH, so it sees none of the user's proxies, keys or settings."""

    def __init__(self, *words, **env):
        self.words = words
        self.folder = temp_dir("torc-" + os.path.basename(words[0]))
        self.env = dict(env, PATH=os.environ["PATH"], HOME=self.folder)
        self.log_path = os.path.join(self.folder, "log")
        self.process = None

    def start(self, ready=lambda: True):
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(self.words, env=self.env, cwd=self.folder, stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log)
        wait_for(self.words[0] + " starts", lambda: self.check_running() and ready(), pause_s=0.1)

    def check_running(self):
        if self.process.poll() is not None:
            with open(self.log_path, encoding="utf-8", errors="replace") as log:
                check(False, "%s ended with %d:\n%s", self.words[0], self.process.returncode, log.read()[-LOG_BYTES:])
        return True

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()
