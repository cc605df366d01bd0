"""A keyspace that evicts: its hits beside a Redis that holds as many keys, the CPU time of a write into it, and its disk space."""
import base64
import contextlib
import functools
import itertools
import pathlib
import random
import statistics
import typing

import costs
from parts import Figures, Load, Plan, Result, alternate, await_compactions, running
from servers import Failed, Redis, Server, Torc, TorcCluster, ask

EXPONENTS = 0.7, 0.9, 1.1
VALUE = "x" * 500
KEY_BYTES = 48  # of MAXSIZE, for each key
BATCH = 200
CACHE_DB, ROOMY_DB = 1, 2
MIB = 1 << 20
PAGE_BYTES = 20_000
SMALL_LOG = "--table-memory 32mb --log-bytes-max 128mb --log-segment-bytes 16mb"
DISKS = (40, "--table-memory 256mb", 2000), (40, SMALL_LOG, 1000), (400, SMALL_LOG, 3000)  # MiB of the limit, flags, MiB to write
LARGE_MEMORY_BYTES = 256 * MIB
LARGE_VALUE = "__rand_int__" * 80  # digits that differ in each request, or the store would compress the values away
LARGE_STEP = 80_000  # requests of one run of the generator
# Whether the key of a rank, among so many, has the common hash tag.
LAYOUTS: dict[str, typing.Callable[[int, int], bool]] = {
    "None": lambda rank, keys: False,
    "Three of four": lambda rank, keys: rank % 4 > 0,
    "The most popular 7 %": lambda rank, keys: rank < 0.07 * keys,
    "All but those": lambda rank, keys: rank >= 0.07 * keys}


def key(number: int) -> str:
    return f"{number * 2654435761 % (1 << 32):08x}"  # popular keys are no neighbours


def look_aside(server: Server, requests: list[str]) -> Result:
    """Reads each key, and writes it after a miss. The first half of the requests warms the cache up."""
    hits, held = [], []
    for at in range(0, len(requests), BATCH):
        keys = requests[at:at + BATCH]
        missed = {one for one, value in zip(keys, ask(server.ports[0], *(f"GET {one}" for one in keys))) if value != VALUE}
        held.append(int(ask(server.ports[0], *(f"SET {one} {VALUE}" for one in sorted(missed)), "DBSIZE")[-1]))
        hits.append(1 - len(missed) / len(keys))
    return {"hits": statistics.mean(hits[len(hits) // 2:]), "keys": statistics.mean(held[len(held) // 2:])}


def zipf(plan: Plan, keys: int, exponent: float, *flags: str, layout: str = "None") -> Result:
    weights = list(itertools.accumulate(rank ** -exponent for rank in range(1, keys + 1)))
    requests = ["{t}" * LAYOUTS[layout](rank, keys) + key(rank)
                for rank in random.Random(1).choices(range(keys), cum_weights=weights, k=3 * keys)]
    with Torc(plan.programs, *flags) as torc:
        ask(torc.ports[0], f"KEYSPACE ALTER 0 MAXSIZE {keys // 10 * (KEY_BYTES + len(key(0)) + len(VALUE))} POLICY allkeys-lru")
        ours = look_aside(torc, requests)
    with Redis("Redis", plan.programs.redis, "--appendonly", "no", "--maxmemory-policy", "allkeys-lru") as redis:
        for at in range(keys, keys + round(ours["keys"]), BATCH // 10):
            ask(redis.ports[0], *(f"SET {key(at + n)} {VALUE}" for n in range(BATCH // 10)))
        ask(redis.ports[0], f"CONFIG SET maxmemory {redis.info('used_memory')}", "FLUSHALL")
        theirs = look_aside(redis, requests)
    plan.say(f"Zipf {exponent}: Torc {ours['hits']:.1%}, Redis {theirs['hits']:.1%}")
    return {"exponent": exponent, "Torc": ours, "Redis": theirs}


def writes(plan: Plan, server: Server, title: str, keys: int, requests: int) -> Result:
    arguments = "-P 16 -r 2000000000 SET" + costs.PAIR
    ask(server.ports[0], f"KEYSPACE ALTER {CACHE_DB} MAXSIZE {keys * (KEY_BYTES + len(costs.KEY) + 100)} POLICY allkeys-lru",
        f"KEYSPACE ALTER {ROOMY_DB} MAXSIZE 100gb POLICY allkeys-lru")
    costs.load(server, max(800, 3 * keys // 2), f"--dbnum {CACHE_DB} {arguments}")
    server.settle()
    loads: dict[str, tuple[Server, Load]] = {
        name: (server, functools.partial(costs.load, server, max(800, requests), f"--dbnum {db} {arguments}"))
        for name, db in (("No limit", 0), ("Below the limit", ROOMY_DB), ("Full", CACHE_DB))}
    case = alternate(plan, title, arguments, loads, plan.rounds())
    if not server.info("evicted_keys"):
        raise Failed("nothing was evicted")
    return case


def measure(plan: Plan) -> Result:
    keys = plan.size(200_000)
    with Torc(plan.programs, "--shards", "1") as torc:
        cases = [writes(plan, torc, "One node", keys, plan.requests(100_000))]
    with TorcCluster(plan.programs, "--shards", "1") as cluster:
        cases.append(writes(plan, cluster, "Three nodes", keys, plan.requests(20_000)))
    return {"keys": keys, "cases": cases, "rows": [zipf(plan, keys, exponent) for exponent in EXPONENTS]}


def write_large(server: Server, requests: int) -> Figures:
    """Returns after the compactions that the writes have caused, so that their CPU time counts."""
    runs = [costs.load(server, max(800, min(LARGE_STEP, requests - at)), f"-P 16 -r 2000000000 SET {costs.KEY} {LARGE_VALUE}")
            for at in range(0, requests, LARGE_STEP)]
    await_compactions(server)
    sent = sum(one["requests"] for one in runs)
    return {"requests": sent, "per_s": sent / sum(one["requests"] / one["per_s"] for one in runs)}


def large(plan: Plan) -> Result:
    """A full cache of ten times the memory, and a server with the same writes that stays below its limit."""
    limit, flags = plan.size(10 * LARGE_MEMORY_BYTES), f"--maxmemory {LARGE_MEMORY_BYTES // MIB}mb --shards 1"
    keys = limit // (KEY_BYTES + len(costs.KEY) + len(LARGE_VALUE))
    full, roomy = (Torc(plan.programs, *flags.split(), name=name) for name in ("Full", "Below the limit"))
    with running(full, [roomy]) as servers:
        for server, size in (full, limit), (roomy, 100 * limit):
            ask(server.ports[0], f"KEYSPACE ALTER 0 MAXSIZE {size} POLICY allkeys-lru")
            write_large(server, keys * 11 // 10)
        if not full.info("evicted_keys"):
            raise Failed("the fill has evicted nothing")
        case = alternate(plan, "SET of new keys", "-P 16 SET", {one.name: (one, functools.partial(write_large, one, keys // 10)) for one in servers},
                         plan.rounds())
        return {"flags": flags, "limit": limit, "value_bytes": len(LARGE_VALUE), "cases": [case],
                "peak_bytes": {one.name: one.peak_bytes() for one in servers}}


def uneven(plan: Plan) -> Result:
    keys, exponent = plan.size(200_000), EXPONENTS[1]
    return {"keys": keys, "exponent": exponent, "rows": {name: zipf(plan, keys, exponent, "--shards", "4", layout=name) for name in LAYOUTS}}


def allocated_bytes(folder: pathlib.Path) -> int:
    total = 0
    for path in folder.iterdir():
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def disk_peaks(plan: Plan, limit_bytes: int, flags: str, written_bytes: int) -> Result:
    noise, peaks, batch = random.Random(1), {"log": 0, "rocks": 0}, BATCH // 4
    with Torc(plan.programs, "--shards", "1", *flags.split()) as torc:
        ask(torc.ports[0], f"KEYSPACE ALTER 0 MAXSIZE {limit_bytes} POLICY allkeys-lru")
        for at in range(0, written_bytes // PAGE_BYTES, batch):
            ask(torc.ports[0], *(f"SET {key(at + n)} {base64.b64encode(noise.randbytes(PAGE_BYTES * 3 // 4)).decode()}" for n in range(batch)))
            peaks = {name: max(peak, allocated_bytes(pathlib.Path(torc.dir, "data", name))) for name, peak in peaks.items()}
    plan.say(f"{limit_bytes // MIB} MiB with {flags}: log {peaks['log'] // MIB} MiB, store {peaks['rocks'] // MIB} MiB")
    return {"limit": limit_bytes, "flags": flags, "written": written_bytes, **peaks}


def disk(plan: Plan) -> Result:
    return {"value_bytes": PAGE_BYTES, "rows": [disk_peaks(plan, limit * MIB, flags, plan.size(written * MIB)) for limit, flags, written in DISKS]}
