"""Gives individual processes a wrong wall clock, using lib/clock_ahead.c."""

import os
import shutil
import subprocess

from report import Skip


def preload_library(name, where):
    """Compiles lib/NAME.c for LD_PRELOAD into the folder `where`, and returns its path."""
    if shutil.which("cc") is None:
        raise Skip("needs a C compiler")
    library = os.path.join(where, name + ".so")
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), name + ".c")
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, source], check=True)
    return library


def clock_library(where):
    return preload_library("clock_ahead", where)


class SettableClock:
    """The wall clock of a process that is started with `env`, which can be stepped while it runs."""

    def __init__(self, where, name):
        self.link = os.path.join(where, name)
        library = os.path.join(where, "clock_ahead.so")
        self.env = {"LD_PRELOAD": library if os.path.exists(library) else clock_library(where), "CLOCK_AHEAD_LINK": self.link}

    def set(self, ahead_ms):
        os.symlink(str(ahead_ms), self.link + ".new")
        os.rename(self.link + ".new", self.link)
