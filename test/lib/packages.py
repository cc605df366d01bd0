"""Packages the build under test as `make package` does, once for all suites. torcd and torc are not rebuilt."""

import calendar
import fcntl
import glob
import os
import re
import subprocess
import time

import names
from programs import need_packages
from report import Skip, check_equal

BUILD = os.path.realpath(names.BUILD)
FOLDER = os.path.join(BUILD, "package")
SOURCES = ("deploy/**", "docs/**", "tools/package", "tools/licenses", "LICENSE", "CHANGELOG.md")

_made = False


def run(*command, **options):
    """Runs a command that must succeed, and returns stdout and stderr combined."""
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options)
    check_equal(done.returncode, 0, "%s\n%s\nexit code" % (command[0], done.stdout[-3000:]))
    return done.stdout


def _changed_s():
    """Returns the latest modification time of the packages' inputs."""
    files = [os.path.join(BUILD, folder, program) for folder in ("", "portable") for program in ("torcd", "torc")]
    for source in SOURCES:
        files += glob.glob(os.path.join(names.ROOT, source), recursive=True)
    return max(map(os.path.getmtime, files))


def _environment():
    """Returns an environment in which tools/build-name gives torcd's build name, even if another commit is checked out now."""
    env = dict(os.environ, TORC_BUILD=BUILD, GIT_DIR=os.devnull)
    env.pop("SOURCE_DATE_EPOCH", None)
    with open(os.path.join(BUILD, "torcd"), "rb") as file:
        stamp = re.search(rb"\.\d+\+(\d{8}\.\d{6})\0", file.read())
    if stamp:
        env["SOURCE_DATE_EPOCH"] = str(calendar.timegm(time.strptime(stamp[1].decode(), "%Y%m%d.%H%M%S")))
    return env


def made():
    """Builds the packages if they are out of date, and returns their folder."""
    global _made
    if not _made:
        if not os.access(os.path.join(BUILD, "CMakeCache.txt"), os.W_OK):
            raise Skip("%s is no build folder that this user may write to" % BUILD)
        need_packages(*run(os.path.join(names.ROOT, "tools", "deps"), "--names", "package").split())
        with open(FOLDER + ".lock", "w", encoding="ascii") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            env = _environment()
            run("cmake", "--build", BUILD, "--target", "portable", env=env)
            sums = os.path.join(FOLDER, "SHA256SUMS")  # written last
            if not os.path.exists(sums) or os.path.getmtime(sums) < _changed_s():
                run(os.path.join(names.ROOT, "tools", "package"), env=env)
        _made = True
    return FOLDER


def package():
    """The .deb to install."""
    (path,) = glob.glob(os.path.join(made(), "torc_*.deb"))
    return path


def tarball():
    (path,) = glob.glob(os.path.join(made(), "torc-*.tar.xz"))
    return path
