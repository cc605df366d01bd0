"""Parties that are slow but alive: a node behind a narrow link, a node that hardly runs, and clients on slow links.

A narrow link needs root and tc. It shapes only the loopback device of a network namespace that own_network() has made."""

import contextlib
import ctypes
import shutil
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from report import Skip
from resp import Closed, encode

CLONE_NEWNET = 0x40000000
STOPPED_S, RUNNING_S = 0.19, 0.01  # of a starved node
PIECES = 100  # of a slow transfer

_owns_network = False


def _run(line):
    done = subprocess.run(line.split(), capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise Skip("%s: %s" % (line, done.stderr.strip()))


def own_network():
    """Moves this process into a new network namespace, if it may. Call it before any server or thread starts."""
    global _owns_network
    if shutil.which("ip") and shutil.which("tc") and ctypes.CDLL(None).unshare(CLONE_NEWNET) == 0:
        _run("ip link set lo up")
        _owns_network = True


@contextlib.contextmanager
def narrow_link(node, bytes_per_s):
    """Limits what the other nodes send to this one over TCP. Gossip and clients are not limited."""
    if not _owns_network:
        raise Skip("a narrow link needs root and iproute2")
    _run("tc qdisc add dev lo root handle 1: htb")
    try:
        _run("tc class add dev lo parent 1: classid 1:1 htb rate %dbps" % bytes_per_s)
        _run("tc filter add dev lo parent 1: protocol ip u32 match ip protocol 6 0xff match ip dport %d 0xffff flowid 1:1" % node.peer_port)
        yield
    finally:
        _run("tc qdisc del dev lo root")


@contextlib.contextmanager
def starved(cluster, i, stopped_s=STOPPED_S, running_s=RUNNING_S):
    """By default the node runs for a twentieth of the time."""
    over = threading.Event()

    def starve():
        while not over.wait(running_s):
            cluster.pause(i)
            time.sleep(stopped_s)
            cluster.resume(i)

    with ThreadPoolExecutor(1) as pool:
        starving = pool.submit(starve)
        try:
            yield
        finally:
            over.set()
    starving.result()


def upload(node, key, value, seconds):
    """Sends one SET over so many seconds. Returns the reply, or None if the node has closed the connection."""
    request = encode("SET", key, value)
    piece = len(request) // PIECES + 1
    with node.connect() as conn, contextlib.suppress(Closed, ConnectionError):
        for at in range(0, len(request), piece):
            conn.send_raw(request[at:at + piece])
            time.sleep(seconds / PIECES)
        return conn.reply()
    return None


def download(node, key, count, seconds):
    """Sends `count` GETs at once, and reads their replies over so many seconds. Returns those that came before the connection's end."""
    replies = []
    with node.connect() as conn, contextlib.suppress(Closed, ConnectionError):
        conn.send_raw(encode("GET", key) * count)
        for _ in range(count):
            time.sleep(seconds / count)
            replies.append(conn.reply())
    return replies
