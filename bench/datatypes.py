"""The measurements of hashes, lists, sets, sorted sets and streams. redis-benchmark sends the loads."""
import concurrent.futures
import contextlib
import functools
import os
import random
import re
import socket
import time
import typing

from parts import NO_REWRITE, Load, Plan, Result, alternate, bench, fill, redis_benchmark, running
from servers import WAIT_S, Failed, Server, Torc, ask

MIB = 1 << 20
VALUE_BYTES = 100
BATCH = 100  # elements in one command of a fill
PIPELINE = 20  # fill commands in one pipeline
MEMBER = b"element:%012d"  # as redis-benchmark expands element:__rand_int__
RECLAIM_S = 900  # the longest wait for the disk space of a deleted key

# For each type: the command that adds elements, the command that counts them, and the arguments for element n of `count`.
# The type's name is also the key.
KINDS: dict[str, tuple[bytes, str, typing.Callable[[int, int], bytes]]] = {
    "hash": (b"HSET", "HLEN", lambda n, count: b"%s %s" % (MEMBER % n, value())),
    "list": (b"RPUSH", "LLEN", lambda n, count: value()),
    "set": (b"SADD", "SCARD", lambda n, count: MEMBER % n),
    "zset": (b"ZADD", "ZCARD", lambda n, count: b"%d %s" % (random.random() * count, MEMBER % n))}

# The order matters: RPOP removes what LPUSH has added. N stands for a random number.
WRITES = {"LPUSH": "LPUSH list VALUE", "RPOP": "RPOP list", "XADD": "XADD stream * field VALUE", "SADD": "SADD set element:N",
          "ZADD": "ZADD zset N element:N", "HSET": "HSET hash element:N VALUE"}
OTHERS = {"HSET, small hashes": "HSET small:N field5 VALUE", "HGET, small hashes": "HGET small:N field5", "HGET": "HGET hash element:N"}
COMMANDS = OTHERS | WRITES
LARGE_COMMANDS = {
    "hash": {"HGET": COMMANDS["HGET"], "HSET": COMMANDS["HSET"]},
    "zset": {"ZSCORE": "ZSCORE zset element:N", "ZRANK": "ZRANK zset element:N", "ZRANGE of 10": "ZRANGE zset N +inf BYSCORE LIMIT 0 10",
             "ZADD, other score": COMMANDS["ZADD"], "ZADD, new member": "ZADD zset N N:N"}}


def value(size: int = VALUE_BYTES) -> bytes:
    return random.randbytes(size // 2).hex().encode()


def send(servers: list[Server], pipelines: typing.Iterable[list[bytes]]) -> None:
    """Sends the same inline commands, which must return integers, to all servers. Builds the next pipeline while they work."""
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(socket.create_connection(("127.0.0.1", one.ports[0]), timeout=WAIT_S)) for one in servers]
        files = [stack.enter_context(conn.makefile("rb")) for conn in conns]

        def receive(count: int) -> None:
            for server, file in zip(servers, files):
                for _ in range(count):
                    if not (reply := file.readline()).startswith(b":"):
                        raise Failed(f"{server.name} answered a fill with {reply!r}")

        unanswered = 0
        for commands in pipelines:
            data = b"".join(command + b"\r\n" for command in commands)
            receive(unanswered)
            for conn in conns:
                conn.sendall(data)
            unanswered = len(commands)
        receive(unanswered)


def check_length(servers: list[Server], kind: str, count: int) -> None:
    for server in servers:
        if (found := int(ask(server.ports[0], f"{KINDS[kind][1]} {kind}")[0])) != count:
            raise Failed(f"the {kind} of {server.name} has {found} elements instead of {count}")


def fill_key(servers: list[Server], kind: str, count: int) -> None:
    add, _, words = KINDS[kind]

    def command(first: int) -> bytes:
        return b" ".join([add, kind.encode(), *(words(n, count) for n in range(first, min(first + BATCH, count)))])

    firsts = range(0, count, BATCH)
    send(servers, (list(map(command, firsts[at:at + PIPELINE])) for at in range(0, len(firsts), PIPELINE)))
    check_length(servers, kind, count)


def expand(command: str) -> list[str]:
    return re.sub(r"\bN\b", "__rand_int__", command).replace("VALUE", value().decode()).split()


def compare(plan: Plan, servers: list[Server], title: str, command: str, depth: int, requests: int, count: int) -> Result:
    arguments = "-P", str(depth), "-r", str(count), *expand(command)
    loads: dict[str, tuple[Server, Load]] = {one.name: (one, functools.partial(redis_benchmark, one, requests, *arguments)) for one in servers}
    return alternate(plan, title, f"-n {requests} -P {depth} {command}", loads, plan.rounds())


def commands(plan: Plan) -> Result:
    count, cases = plan.size(100_000), []
    with running(Torc(plan.programs), plan.others(*NO_REWRITE)) as servers:
        for kind in KINDS:
            fill_key(servers, kind, count)
        fields = b" ".join(b"field%d %s" % (n, value()) for n in range(10))
        send(servers, ([b"HSET small:%012d %s" % (n, fields) for n in range(count)[at:at + BATCH]] for at in range(0, count, BATCH)))
        for depth, requests, some in (1, plan.requests(30_000), COMMANDS), (16, plan.requests(10_000) * 16, OTHERS):
            cases += [compare(plan, servers, f"{title}, depth {depth}", command, depth, requests, count) for title, command in some.items()]
            check_length(servers, "list", count)
            check_length(servers, "hash", count)  # the loads name elements that exist
    return {"common": f"-r {count}", "elements": count, "cases": cases}


def delete_ms(server: Server, kind: str) -> float:
    began = time.monotonic()
    if ask(server.ports[0], f"DEL {kind}") != ["1"]:
        raise Failed(f"{server.name} had no {kind} to delete")
    return (time.monotonic() - began) * 1000


def large_key(plan: Plan) -> Result:
    """Each type gets new servers, so that its memory is measured separately."""
    count, cases, keys = plan.size(10_000_000), [], dict[str, Result]()
    for kind, some in LARGE_COMMANDS.items():
        with running(Torc(plan.programs), plan.others(*NO_REWRITE)) as servers:
            empty = {one.name: one.resident_bytes() for one in servers}
            fill_key(servers, kind, count)
            for server in servers:
                server.settle(limit_s=20, window_s=0.5)
            used = {one.name: (one.resident_bytes() - empty[one.name]) / count for one in servers}
            plan.say(f"{kind}: " + ", ".join(f"{name} {size:.0f}" for name, size in used.items()) + " bytes an element")
            cases += [compare(plan, servers, title, command, 16, plan.requests(4_000) * 16, count) for title, command in some.items()]
            keys[kind] = {}
            for server in servers:
                keys[kind][server.name] = {"element_bytes": used[server.name], "delete_ms": delete_ms(server, kind)}
                server.kill(0)  # its background work would slow the next one
    return {"common": f"-r {count}", "elements": count, "cases": cases, "keys": keys}


def disk_bytes(server: Server) -> int:
    """Returns the size of the cold tier, without the log."""
    total = 0
    for file in os.scandir(f"{server.dir}/data/rocks"):
        with contextlib.suppress(FileNotFoundError):  # compactions delete files
            total += file.stat().st_size
    return total


def huge_key(kind: str, plan: Plan) -> Result:
    """The memory settings are the defaults of a machine with 1 GiB."""
    count, memory = plan.size(100_000_000), plan.size(1024 * MIB)
    shares = {"table-memory": max(memory // 8, 8 * MIB), "cache-memory": memory // 4, "block-cache-memory": memory // 16}
    flags = ["--shards", "1", *(word for name, size in shares.items() for word in (f"--{name}", f"{size // MIB}mb"))]
    neighbour = f"a --keys 1000 --rate 2000 --for {plan.time('10s')}"
    with Torc(plan.programs, *flags) as server, concurrent.futures.ThreadPoolExecutor() as pool:
        fill(plan, server, 1000)
        began = time.monotonic()
        fill_key([server], kind, count)
        found: Result = {"fill_s": time.monotonic() - began, "fill_cpu_s": server.cpu_s()}
        plan.say(f"filled in {found['fill_s']:.0f} s")
        server.settle(limit_s=WAIT_S, window_s=1)
        found |= {"disk_bytes": disk_bytes(server), "before": bench(plan, server, neighbour)}
        during = pool.submit(bench, plan, server, neighbour)
        time.sleep(0.1 if plan.quick else 1)
        began = time.monotonic()
        found["delete_ms"] = delete_ms(server, kind)
        while disk_bytes(server) > found["disk_bytes"] / 10 and time.monotonic() < began + plan.size(RECLAIM_S):
            time.sleep(0.5)
        found |= {"reclaim_s": time.monotonic() - began, "disk_left_bytes": disk_bytes(server), "during": during.result(),
                  "peak_bytes": server.peak_bytes()}
    return {"kind": kind, "elements": count, "flags": " ".join(flags), "neighbour": neighbour, **found}
