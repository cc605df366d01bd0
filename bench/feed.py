"""The change feed: what HISTORY costs a write, how late a waiting reader gets an event, and how fast a reader catches up."""
import concurrent.futures
import random
import re
import socket
import statistics
import time
import typing

from parts import Figures, Plan, Result, bench, compare, fill
from servers import Failed, Programs, Server, Torc, TorcCluster, ask, wait_until
from siblings import connect, request

KEYS = 100_000
PROBES_PER_S = 200
CATCH_UP_COUNT = 20_000
END = b"end of the reply"
REPLY_HEAD = re.compile(rb"\*4\r\n\$\d+\r\n(\S+)\r\n\*(\d+)\r\n")


def begin(server: Server, options: str = "") -> bytes:
    return ask(server.ports[0], f"CHANGES BEGIN {options}")[0].encode()


def read(conn: socket.socket, cursor: bytes, *options: bytes) -> tuple[bytes, int, bytearray]:
    """Returns the next cursor, the number of events and the raw reply. An ECHO marks the end, since parsing would be the bottleneck."""
    conn.sendall(request(b"CHANGES", b"READ", cursor, *options) + request(b"ECHO", END))
    reply = bytearray()
    while not reply.endswith(END + b"\r\n"):
        if not (got := conn.recv(1 << 20)):
            raise Failed("CHANGES READ: the connection was closed")
        reply += got
    if not (head := REPLY_HEAD.match(reply)):
        raise Failed(f"CHANGES READ: {bytes(reply[:300])!r}")
    return bytes(head[1]), int(head[2]), reply


def delay(server: Server, options: str, probes: int) -> Figures:
    """Measures the time from a SET to its event at a blocked reader. Random intervals keep writer and reader out of lockstep."""
    def write() -> None:
        with connect(server.ports[-1], "0") as conn:
            for _ in range(probes):
                time.sleep(random.expovariate(PROBES_PER_S))
                conn.sendall(request(b"SET", b"probe", b"sent at %d" % time.monotonic_ns()))
                if (reply := conn.recv(4096)) != b"+OK\r\n":
                    raise Failed(f"SET: {reply!r}")

    cursor, delays_ms = begin(server, options), list[float]()
    with connect(server.ports[0], "0") as conn, concurrent.futures.ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        while len(delays_ms) < probes:
            written = writer.done()
            cursor, count, reply = read(conn, cursor, b"BLOCK", b"2000")
            now_ns = time.monotonic_ns()
            delays_ms += [(now_ns - int(sent)) / 1e6 for sent in re.findall(rb"sent at (\d+)", reply)]
            if written and count == 0:
                raise writer.exception() or Failed(f"{len(delays_ms)} events of {probes} writes")
    return {"p50": statistics.median(delays_ms), "p99": statistics.quantiles(delays_ms, n=100, method="inclusive")[-1]}


def catch_up(plan: Plan, server: Server, arguments: str) -> Figures:
    """One reader takes the events of a run of writes, after a restart that leaves them on disk only."""
    cursor = begin(server)
    writes = bench(plan, server, arguments)
    for port in server.ports:
        ask(port, "SAVE")
    for node in list(server.processes):
        server.kill(node)
    server.start()
    server.settle(limit_s=10, window_s=0.5)
    events, count, before_s, began = 0, 1, server.cpu_s(), time.monotonic()
    with connect(server.ports[0], "0") as conn:
        while count > 0:
            cursor, count, _ = read(conn, cursor, b"COUNT", b"%d" % CATCH_UP_COUNT)
            events += count
    took_s = time.monotonic() - began
    if events < writes["requests"]:
        raise Failed(f"{events} events of {writes['requests']} writes")
    return {"per_s": events / took_s, "cpu_us": (server.cpu_s() - before_s) / events * 1e6}


def measure_kind(plan: Plan, title: str, kind: typing.Callable[[Programs], Server], common: str) -> Result:
    arguments, probes = f"set -P 16 {common}", plan.size(600)
    with kind(plan.programs) as on:
        wait_until("a history", lambda: ask(on.ports[0], "KEYSPACE ALTER 0 HISTORY 3600"))
        with kind(plan.programs) as off:
            on.name, off.name = "on", "off"
            for server in on, off:
                fill(plan, server, plan.size(KEYS))
                server.settle()
            case = compare(plan, [on, off], title, arguments, plan.rounds())
        reader = {"all": delay(on, "", probes), "key": delay(on, "KEY probe", probes), "catch_up": catch_up(plan, on, arguments)}
    plan.say(f"delay p99 {reader['all']['p99']:.1f} ms, with KEY {reader['key']['p99']:.1f} ms; "
             f"catching up {reader['catch_up']['per_s']:,.0f} events/s")
    return case | reader


def measure(plan: Plan) -> Result:
    common = f"--keys {plan.size(KEYS)} --for {plan.time()}"
    cases = [measure_kind(plan, "single node", Torc, common), measure_kind(plan, "three nodes", TorcCluster, common)]
    return {"common": common, "cases": cases, "probes_per_s": PROBES_PER_S, "count": CATCH_UP_COUNT}
