"""Scrapes a server with Debian's prometheus-redis-exporter.

The package is only unpacked, since installing it would start a service. It is fetched once, into TORC_TEST_CACHE."""

import glob
import os
import re
import shutil
import subprocess
import urllib.error
import urllib.request

from programs import CACHE, cache_folder, need
from report import WAIT_S, Skip, check, wait_for
from server import free_port

PACKAGE = "prometheus-redis-exporter"


def program():
    target = os.path.join(CACHE, PACKAGE)
    path = os.path.join(target, "usr", "bin", PACKAGE)
    if os.path.exists(path):
        return path
    need("apt-get", "dpkg-deb")
    work = cache_folder("exporter-")
    try:
        fetched = subprocess.run(["apt-get", "download", PACKAGE], cwd=work, capture_output=True, timeout=300)
        files = glob.glob(os.path.join(work, "*.deb"))
        if not files:
            raise Skip("apt-get download %s: %s" % (PACKAGE, fetched.stderr.decode("utf-8", "replace")))
        subprocess.run(["dpkg-deb", "-x", files[0], os.path.join(work, "root")], check=True, timeout=60)
        os.rename(os.path.join(work, "root"), target)
    except OSError:
        check(os.path.exists(path), "can't unpack %s into %s", PACKAGE, target)  # a concurrent run may have created it
    finally:
        shutil.rmtree(work, ignore_errors=True)
    return path


def scrape(port, password=""):
    """The metrics of the server at the port: name without labels -> its last value."""
    web = "127.0.0.1:%d" % free_port()
    process = subprocess.Popen([program(), "-redis.addr", "redis://127.0.0.1:%d" % port, "-web.listen-address", web,
                                "-redis.password", password],
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def page():
        check(process.poll() is None, "the exporter ended with %s", process.returncode)
        try:
            with urllib.request.urlopen("http://%s/metrics" % web, timeout=WAIT_S) as reply:
                return reply.read().decode()
        except urllib.error.URLError:  # the exporter is not listening yet
            return None

    try:
        text = wait_for("an answer of the exporter", page, pause_s=0.05)
    finally:
        process.terminate()
        process.wait()
    return {name: float(value) for name, value in re.findall(r"^(redis_\w+)(?:\{.*\})? (\S+)$", text, re.M)}
