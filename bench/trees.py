"""Measures what large collections cost: pipelined writes beside Redis and Valkey, and data beyond memory beside Kvrocks."""
import contextlib
import functools
import os
import random
import time
import typing

import datatypes
from parts import NO_REWRITE, Figures, Plan, Result, alternate, await_compactions, bench, fill, running, tables
from servers import WAIT_S, Failed, Kvrocks, Server, Torc, ask

NAMES = 1_000_000
LISTS = 200
DEPTH, CLIENTS = 16, 50
VALUE_BYTES = 200
FILL_PIPELINE = 1000
TORC_FLAGS = "--maxmemory", "128mb", "--shards", "2"
KVROCKS_FLAGS = "--rocksdb.block_cache_size", "64", "--rocksdb.write_buffer_size", "32", "--rocksdb.max_write_buffer_number", "2", "--workers", "2"


def writes(plan: Plan) -> Result:
    names, cases = plan.size(NAMES), list[Result]()
    lists = f"LPUSH over {LISTS} lists"
    commands = datatypes.WRITES | {"ZPOPMIN": "ZPOPMIN zset", lists: "LPUSH list:N VALUE"}
    # Each group has its own servers, so that no load pays for flushing the keys of another.
    for group in ["LPUSH", "RPOP"], ["XADD"], ["SADD"], ["HSET"], ["ZPOPMIN"], [lists]:
        with running(Torc(plan.programs, "--shards", "1"), plan.others(*NO_REWRITE)) as servers:
            if "ZPOPMIN" in group:
                datatypes.fill_key(servers, "zset", names)
                for server in servers:
                    server.settle(limit_s=20)
            for title in group:
                requests = max(1, names // (8 if title == "ZPOPMIN" else 4) // (DEPTH * CLIENTS)) * DEPTH * CLIENTS
                cases.append(datatypes.compare(plan, servers, title, commands[title], DEPTH, requests, LISTS if title == lists else names))
            datatypes.check_length(servers, "list", 0)
            if "ZPOPMIN" in group and any(ask(server.ports[0], "ZCARD zset") == ["0"] for server in servers):
                raise Failed("ZPOPMIN ran out of members")
    return {"names": names, "cases": cases}


def small_servers(plan: Plan) -> typing.ContextManager[list[Server]]:
    assert plan.programs.kvrocks
    return running(Torc(plan.programs, *TORC_FLAGS), [Kvrocks(plan.programs.kvrocks, *KVROCKS_FLAGS)])


def filled(plan: Plan, kind: str, count: int) -> Result:
    """Adds one element a command, in random order. The figures include the flushes and compactions that follow."""
    def command(n: int) -> bytes:
        if kind == "hash":
            return b"HSET hash %s %s" % (datatypes.MEMBER % n, datatypes.value(VALUE_BYTES))
        return b"ZADD zset %d %s" % (random.randrange(count), datatypes.MEMBER % n)

    commands, found = list(map(command, random.sample(range(count), count))), {}
    with small_servers(plan) as servers:
        for server in servers:
            server.settle()
            cpu_s, written, began = server.cpu_s(), server.written_bytes(), time.monotonic()
            datatypes.send([server], (commands[at:at + FILL_PIPELINE] for at in range(0, count, FILL_PIPELINE)))
            per_s = count / (time.monotonic() - began)
            server.settle(limit_s=WAIT_S, window_s=0.2 if plan.quick else 1)
            found[server.name] = {"per_s": per_s, "cpu_us": (server.cpu_s() - cpu_s) / count * 1e6,
                                  "bytes": (server.written_bytes() - written) / count, "peak_bytes": server.peak_bytes()}
        datatypes.check_length(servers, kind, count)
    plan.say(f"{kind}: " + "; ".join(f"{name} {one['cpu_us']:.1f} µs, {one['bytes']:,.0f} B" for name, one in found.items()))
    return found


def from_disk(plan: Plan, server: Server, arguments: str) -> Figures:
    """Runs a load after dropping the server's tables from the page cache."""
    for entry in os.scandir(tables(server)):
        with contextlib.suppress(FileNotFoundError, IsADirectoryError), open(entry.path, "rb") as file:  # compactions delete files
            os.fdatasync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return bench(plan, server, arguments)


def beyond_memory(plan: Plan) -> Result:
    if not plan.programs.kvrocks:
        return {"cases": []}
    count, keys = plan.size(NAMES), plan.size(2 * NAMES)
    fills = {"hash": filled(plan, "hash", count), "sorted set": filled(plan, "zset", count)}
    common = f"--keys {keys} --value-bytes {VALUE_BYTES}"
    with small_servers(plan) as servers:
        for server, flush in zip(servers, ("SAVE", "FLUSHMEMTABLE")):
            fill(plan, server, keys, f"--value-bytes {VALUE_BYTES}")
            ask(server.ports[0], flush)
            await_compactions(server)
            bench(plan, server, f"get -P {DEPTH} --for {plan.time('8s')} {common}", may_stall=True)  # reads can start a compaction
            await_compactions(server)
        cases = []
        for title, clients in ("GET, disk", CLIENTS), ("GET, disk, one client", 1):
            arguments = f"get -c {clients} -P {DEPTH} --for 500ms {common}"  # short, since the reads refill the page cache
            cases.append(alternate(plan, title, arguments, {
                one.name: (one, functools.partial(from_disk, plan, one, arguments)) for one in servers}, plan.rounds(), await_compactions))
        peaks = {one.name: one.peak_bytes() for one in servers}
    return {"flags": " ".join(TORC_FLAGS), "kvrocks_flags": " ".join(KVROCKS_FLAGS), "elements": count, "value_bytes": VALUE_BYTES,
            "fills": fills, "common": common, "cases": cases, "peak_bytes": peaks}
