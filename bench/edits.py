"""The CPU time of small edits of a short and of a long bitmap."""
import random
import statistics
import typing

from parts import Plan, Result, running
from servers import RedisWithReplicas, Server, Torc, TorcAsOneRedis, ask

SIZES = 1000, 12_000_000
REQUESTS = 3200
DEPTH = 16
# Each call changes its bit, so that the short bitmap does not fill up and stop being written.
SCRIPT = "for i = 2, #ARGV do redis.call('SETBIT', KEYS[1], ARGV[i], ARGV[1]) end return 0"
CASES: dict[str, typing.Callable[[int, list[int], int], str]] = {
    "`SETBIT`": lambda key, bits, value: f"SETBIT {key} {bits[0]} {value}",
    "A script with 7 `SETBIT`s": lambda key, bits, value: f'EVAL "{SCRIPT}" 1 {key} {value} {" ".join(map(str, bits))}'}


def cpu_us(plan: Plan, server: Server, title: str, size: int) -> float:
    """Pipelines set random bits and clear them again, in turns."""
    rng = random.Random(size)
    pipelines = []
    for _ in range(max(1, plan.size(REQUESTS) // (2 * DEPTH))):
        chosen = [rng.sample(range(8 * size), 7) for _ in range(DEPTH)]
        pipelines += [[CASES[title](size, bits, value) for bits in chosen] for value in (1, 0)]
    ask(server.ports[0], f"SETRANGE {size} {size} x")
    server.settle()
    before = server.cpu_s()
    for pipeline in pipelines:
        ask(server.ports[0], *pipeline)
    return (server.cpu_s() - before) * 1e6 / (DEPTH * len(pipelines))


def measure(plan: Plan) -> Result:
    programs, rows = plan.programs, []
    replicated = (RedisWithReplicas(name, path) for name, path in (("Redis", programs.redis), ("Valkey", programs.valkey)) if path)
    for nodes, torc, others in (1, Torc, plan.others()), (3, TorcAsOneRedis, replicated):
        with running(torc(programs), others) as servers:
            for title in CASES:
                for server in servers:
                    rounds = [[cpu_us(plan, server, title, size) for size in SIZES] for _ in range(plan.rounds())]
                    short, long = map(statistics.median, zip(*rounds))
                    plan.say(f"{title}, {server.name} on {nodes}: {short:.1f} and {long:.1f} us")
                    rows.append({"title": title, "server": server.name, "nodes": nodes, "short_us": short, "long_us": long})
    return {"rows": rows, "depth": DEPTH}
