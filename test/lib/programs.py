"""Runs test programs that use real client libraries from the system, Debian's packages or npm.

The npm packages are installed once per package-lock.json, into TORC_TEST_CACHE (default ~/.cache/torc-test).
A test that needs a program or package that this machine lacks is skipped.
"""

import hashlib
import os
import shutil
import subprocess
import tempfile

from report import Failure, Skip, check
from server import temp_dir

CLIENTS = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "client")
CACHE = os.environ.get("TORC_TEST_CACHE", os.path.expanduser("~/.cache/torc-test"))
TIMEOUT_S = 300
WRONG_LOCK = ("EUSAGE", "EINTEGRITY")  # errors of npm that mean a wrong package-lock.json

_unavailable = {}  # folder: why npm could not install its packages


def need(*programs):
    missing = [program for program in programs if shutil.which(program) is None]
    if missing:
        raise Skip("not on PATH: %s" % ", ".join(missing))


def redis_version():
    need("redis-server")
    return subprocess.check_output(["redis-server", "--version"], text=True).partition(" v=")[2].split()[0]


def need_reference_redis():
    """Skips the test unless redis-server is version 7.0. Torc matches that version's replies, and later versions differ."""
    version = redis_version()
    if not version.startswith("7.0."):
        raise Skip("compares with Redis 7.0, and redis-server on PATH is %s" % version)


def need_packages(*packages):
    """Skips the test unless these Debian packages are installed. Meant for libraries and modules."""
    need("dpkg-query")
    listed = subprocess.run(["dpkg-query", "-W", "-f", "${Package} ${db:Status-Status}\\n", *packages], capture_output=True, text=True)
    missing = sorted({package for package in packages if package + " installed" not in listed.stdout.splitlines()})
    if missing:
        raise Skip("not installed: %s" % ", ".join(missing))


def cache_folder(prefix):
    """A new folder in the cache."""
    try:
        os.makedirs(CACHE, exist_ok=True)
        return tempfile.mkdtemp(prefix=prefix, dir=CACHE)
    except OSError as error:
        raise Skip("TORC_TEST_CACHE is not writable: %s" % error) from error


def run(command, stdin=None, timeout_s=TIMEOUT_S, cwd=None):
    """Runs a program that must exit with 0, and returns its stdout."""
    try:
        result = subprocess.run(command, input=stdin, capture_output=True, timeout=timeout_s, cwd=cwd)
    except FileNotFoundError:
        raise Skip("%s is not installed" % command[0])
    except subprocess.TimeoutExpired:
        raise Failure("%s did not end in %d s" % (command[0], timeout_s))
    check(result.returncode == 0, "%s ended with %s: %s", " ".join(command), result.returncode,
          (result.stdout + result.stderr).decode("utf-8", "replace")[-1500:])
    return result.stdout


def by(interpreter):
    """Returns a function that runs a program of test/client with this interpreter and returns its output."""
    return lambda program, *words: run([interpreter, os.path.join(CLIENTS, program)] + [str(word) for word in words])


python, php, ruby, perl = by("/usr/bin/python3"), by("php"), by("ruby"), by("perl")


def node_directory(folder=CLIENTS):
    """Returns the directory with the npm packages of the folder's package-lock.json, installing them if needed."""
    need("node")
    with open(os.path.join(folder, "package-lock.json"), "rb") as lock:
        target = os.path.join(CACHE, "node-" + hashlib.sha256(lock.read()).hexdigest()[:16])
    if os.path.isdir(os.path.join(target, "node_modules")):
        return target
    if folder in _unavailable:
        raise Skip(_unavailable[folder])
    work = cache_folder("node-")
    try:
        for name in ("package.json", "package-lock.json"):
            shutil.copy(os.path.join(folder, name), work)
        run(["npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts"], cwd=work, timeout_s=300)
        os.rename(work, target)
    except Failure as failure:
        if any(code in str(failure) for code in WRONG_LOCK):
            raise
        _unavailable[folder] = "no packages from npm's registry: %s" % failure
        raise Skip(_unavailable[folder]) from failure
    except OSError:
        check(os.path.isdir(target), "can't put the npm packages into %s", target)  # a concurrent run may have created it
    finally:
        shutil.rmtree(work, ignore_errors=True)
    return target


def node_command(program):
    """Returns the command that runs a Node.js program of test/client, or of a subfolder with its own packages."""
    source = os.path.dirname(os.path.join(CLIENTS, program))
    work = temp_dir("torc-node")
    for name in os.listdir(source):
        if name.endswith(".mjs"):
            shutil.copy(os.path.join(source, name), work)
    os.symlink(os.path.join(node_directory(source), "node_modules"), os.path.join(work, "node_modules"))
    return ["node", os.path.join(work, os.path.basename(program))]


def node(program, *words):
    return run(node_command(program) + [str(word) for word in words])


def cli(port, *words, stdin=None):
    return run(["redis-cli", "-p", str(port)] + list(words), stdin=stdin)
