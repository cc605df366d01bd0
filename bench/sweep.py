"""Ordinary requests of all types beside Valkey, to find those that cost Torc far more CPU. sequences.py explains N, K and VALUE.

The cases of a group share their servers. No case depends on an earlier one, so each can run alone.
"""
import dataclasses
import functools
import hashlib
import itertools
import typing

import costs
from parts import NO_REWRITE, SCRIPT, Load, Plan, Result, alternate, running
from ratios import cpu_ratio
from sequences import WORDS, Sequence
from servers import ERRORS, Failed, Redis, Server, Torc, TorcAsOneRedis, TorcCluster, ask, wait_until

CLIENTS, DEPTH = 8, 16
STRINGS = 100_000
ELEMENTS = 100  # of a collection, and the number of collections of each kind
ROUND_SHARE = 0.2  # of the usual round
LIMITER = f"EVALSHA {hashlib.sha1(SCRIPT.encode()).hexdigest()} 1 rate:N"
MULTI = "MULTI ; INCR rate:K ; EXPIRE rate:K 600 ; EXEC"


@dataclasses.dataclass(frozen=True)
class Group:
    fill: list[str]  # a command with K runs for each number
    cases: dict[str, str]  # title: request
    numbers: int = ELEMENTS
    flags: tuple[str, ...] = ()  # of Torc
    cluster: type[TorcCluster] | None = None
    flushed: bool = False
    requests: int = 0  # for cases whose cost changes as they write: the size of a round, which starts from a new fill


def each(form: str, count: int = ELEMENTS, first: int = 0) -> str:
    return " ".join(form.format(n=f"{n:012}", i=n, score=(n + 1) / 7.3, price=n * 137 / 100, degrees=n / 500) for n in range(first, first + count))


def hyperloglogs(elements: int) -> list[str]:
    """Each key has 50 elements of its own, so that no two values are equal."""
    return [*(f"PFADD common {each('{i}', 50, first)}" for first in range(50, elements, 50)), "COPY common hll:K REPLACE",
            f"PFADD hll:K {each('K:{i}', 50)}"]


FRACTIONS = [f"ZADD fractions:K {each('{score} member:{n}', 50)} {each('{price} member:{n}', 50, 50)}"]
GROUPS = [
    Group(["SET key:K VALUE", "SET session:K VALUE EX 3600"], {
        "GET": "GET key:N", "GET of an absent key": "GET absent:N", "SET": "SET key:N VALUE", "SET with a TTL": "SET session:N VALUE EX 3600",
        "GETEX": "GETEX session:N EX 3600", "MGET of 10": "MGET" + " key:N" * 10, "MSET of 10": "MSET" + " key:N VALUE" * 10,
        "SET NX and DEL": "SET lock:K owner NX PX 30000 ; DEL lock:K", "EXISTS": "EXISTS key:N", "EXPIRE": "EXPIRE session:N 3600",
        "TTL": "TTL session:N"}, STRINGS),
    Group(["SET key:K VALUE"], {"SCAN, the first 100 keys": "SCAN 0 COUNT 100", "RANDOMKEY": "RANDOMKEY", "INFO": "INFO"}, STRINGS),
    Group(["SET key:K VALUE"], {"RANDOMKEY of flushed keys in memory": "RANDOMKEY"}, STRINGS, flushed=True),
    Group(["SETRANGE page:K 9999 x", "SETRANGE bits:K 999 x"], {
        "GET of 10 kB": "GET page:N", "EXPIRE of 10 kB": "EXPIRE page:N 3600", "INCR": "INCR count:N", "INCRBYFLOAT": "INCRBYFLOAT sum:N 0.25",
        "SETBIT on and off in 1 kB": "SETBIT bits:K 4000 1 ; SETBIT bits:K 4000 0", "BITCOUNT of 1 kB": "BITCOUNT bits:N",
        "MULTI of INCR and EXPIRE": MULTI, "script of INCR and EXPIRE": LIMITER, "PUBLISH without subscribers": "PUBLISH news:N VALUE"}),
    Group([f"HSET small:K {each('field{i} {n}', 10)}", *(f"HSET {key}:K {each('field:{n} {n}')}" for key in ("hash", "session"))], {
        "HGET": "HGET hash:N field:N", "HMGET of 5": "HMGET hash:N" + " field:N" * 5, "HGETALL of 10": "HGETALL small:N",
        "HGETALL of 100": "HGETALL hash:N", "HSET in 10 fields": "HSET small:N field5 N", "HSET in 100 fields": "HSET hash:N field:N N",
        "HSET in 100 fields and EXPIRE": "HSET session:K field:N N ; EXPIRE session:K 3600",
        "HSET of 100 fields and EXPIRE": f"HSET session:K {each('field:{n} N')} ; EXPIRE session:K 3600", "HINCRBY": "HINCRBY counts:N field:N 1"}),
    Group([f"RPUSH list:K {each('VALUE')}"], {
        "LPUSH and RPOP": "LPUSH list:K VALUE ; RPOP list:K", "LPUSH and LTRIM": "LPUSH list:K VALUE ; LTRIM list:K 0 99",
        "LMOVE": "LMOVE list:K list:K RIGHT LEFT", "LINDEX": "LINDEX list:N 50", "LRANGE of 100": "LRANGE list:N 0 -1"}),
    Group([f"SADD set:K {each('member:{n}')}", f"SADD other:K {each('member:{n}', first=50)}", f"SADD integers:K {each('1{n}')}"], {
        "SISMEMBER": "SISMEMBER set:N member:N", "SISMEMBER of integers": "SISMEMBER integers:N 1N", "SMEMBERS of 100": "SMEMBERS set:N",
        "SADD and SREM": "SADD set:K new ; SREM set:K new", "SRANDMEMBER": "SRANDMEMBER set:N", "SINTER of two": "SINTER set:N other:N",
        "SUNION of two": "SUNION set:N other:N", "SUNION of integers": "SUNION integers:N integers:N"}),
    Group([f"ZADD zset:K {each('{i} member:{n}')}", *FRACTIONS, f"GEOADD places:K {each('{degrees} {degrees} place:{n}')}"], {
        "ZSCORE": "ZSCORE zset:N member:N", "ZRANK": "ZRANK zset:N member:N", "ZRANGE of 10": "ZRANGE zset:N 0 9 REV WITHSCORES",
        "ZRANGE of 100 with fractional scores": "ZRANGE fractions:N 0 -1 WITHSCORES", "ZADD": "ZADD zset:N N member:N",
        "ZINCRBY": "ZINCRBY zset:N 1 member:N", "ZADD and ZPOPMIN": "ZADD zset:K -1 new ; ZPOPMIN zset:K",
        "GEOSEARCH": "GEOSEARCH places:N FROMLONLAT 0.1 0.1 BYRADIUS 2 km ASC"}),
    Group(FRACTIONS, {"ZRANGE of 100 with fractional scores, as Redis 7.4": "ZRANGE fractions:N 0 -1 WITHSCORES"}, flags=("--redis-version", "7.4")),
    Group(["XADD stream:K * field VALUE"] * ELEMENTS + ["XGROUP CREATE jobs:K workers $ MKSTREAM"], {
        "XRANGE of 10": "XRANGE stream:N - + COUNT 10", "XADD with MAXLEN": "XADD stream:N MAXLEN ~ 100 * field VALUE",
        "XADD and XREADGROUP": "XADD jobs:K MAXLEN ~ 100 * field VALUE ; XREADGROUP GROUP workers one COUNT 1 NOACK STREAMS jobs:K >"}),
    Group(hyperloglogs(10_000), {"PFCOUNT": "PFCOUNT hll:N", "PFCOUNT of three keys": "PFCOUNT hll:N hll:N hll:N"}),
    Group(hyperloglogs(10_000), {"PFADD, dense": "PFADD hll:N N:N:N"}, requests=400_000),
    Group([*hyperloglogs(10_000), "SADD set member"], {"PFADD, dense, on a node with collections": "PFADD hll:N N:N:N"}, requests=400_000),
    Group(hyperloglogs(100), {"PFADD, sparse": "PFADD hll:N N:N:N"}, requests=80_000),
    Group([], {"three nodes as one Redis: MULTI of INCR and EXPIRE": MULTI}, STRINGS, cluster=TorcAsOneRedis),
    Group([], {"three nodes: script of INCR and EXPIRE": LIMITER, "three nodes: LPUSH and BRPOP": "LPUSH queue:K VALUE ; BRPOP queue:K 10"},
          STRINGS, cluster=TorcCluster)]
TITLES = [title for group in GROUPS for title in group.cases]


def matching(text: str) -> list[str]:
    """The case with this title, or else all whose title contains the text."""
    return [text] if text in TITLES else [title for title in TITLES if text.lower() in title.lower()]


def fill(group: Group, numbers: int, server: Server) -> None:
    forms = [form.replace("VALUE", WORDS["VALUE"]) for form in (f'SCRIPT LOAD "{SCRIPT}"', *group.fill)]
    commands = (form.replace(":K", f":{n:012}").replace("K:", f"{n}:") for form in forms for n in range(numbers if ":K" in form else 1))
    while pipeline := list(itertools.islice(commands, 1000)):
        ask(server.ports[0], *pipeline)
    if group.flushed and isinstance(server, Torc):
        ask(server.ports[0], "SAVE")
    if isinstance(server, TorcCluster) and not isinstance(server, TorcAsOneRedis):  # which waits for that when it starts
        wait_until("settled leaders", lambda: costs.leaders_stay(server, 2))
    server.settle()


def start(plan: Plan, group: Group) -> typing.ContextManager[list[Server]]:
    assert plan.programs.valkey
    peer = plan.replicated_peer() if group.cluster else Redis("Valkey", plan.programs.valkey, *NO_REWRITE)
    return running((group.cluster or Torc)(plan.programs, "--shards", "1", *group.flags), [peer])


def measure_group(plan: Plan, group: Group, titles: list[str]) -> typing.Iterator[Result]:
    assert plan.programs.valkey_benchmark
    numbers = plan.size(STRINGS) if group.numbers == STRINGS else group.numbers
    refill = functools.partial(fill, group, numbers)
    with start(plan, group) as servers:
        for server in servers:
            refill(server)
        for title in titles:
            sequence = Sequence(plan.programs.valkey_benchmark, group.cases[title], numbers, CLIENTS, DEPTH)
            loads: dict[str, tuple[Server, Load]]
            if group.requests:
                loads = {one.name: (one, functools.partial(sequence.send, one, plan.size(group.requests))) for one in servers}
            else:
                loads = {one.name: (one, sequence.warmed_up(one, ROUND_SHARE * plan.round_s())) for one in servers}
            case = alternate(plan, title, sequence.request, loads, plan.rounds(), refill if group.requests else None)
            plan.say(f"  CPU, Torc÷Valkey: {cpu_ratio(*case['rounds'].values()).text('')}")
            yield case


def measure(plan: Plan) -> Result:
    """A failure ends only its group."""
    if not plan.programs.valkey_benchmark:
        return {"cases": []}
    cases, missing = [], [title for title in TITLES if title in (plan.cases or TITLES)]
    for group in GROUPS:
        titles = [title for title in group.cases if title in missing]
        try:
            for case in measure_group(plan, group, titles) if titles else ():
                cases.append(case)
                missing.remove(case["title"])
        except ERRORS as error:
            plan.say(f"FAILED: {error!r}")
    if not cases:
        raise Failed("no case was measured")
    return {"cases": cases, "missing": missing, "clients": CLIENTS, "depth": DEPTH, "strings": plan.size(STRINGS), "elements": ELEMENTS}
