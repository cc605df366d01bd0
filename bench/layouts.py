"""Measures the ways to run three nodes beside each other: spread keys, with pipeline-reorder, with one leader or four shards, and a home."""
import functools
import re

import costs
import headline
import sweep
from parts import SCRIPT, Figures, Load, Plan, Result, alternate, fill, running
from sequences import Sequence
from servers import Server, TorcAsOneRedis, TorcCluster, TorcWithOneLeader, ask, wait_until

SPREAD, REORDER, LEADER, HOME, SHARDS = "spread", "spread, `pipeline-reorder`", "one leader", "home", "spread, four shards"
ROUND_SHARE = 0.2  # of the usual round
PIPELINED = {"pipelined MULTI": sweep.MULTI, "pipelined script": sweep.LIMITER}


def total(cluster: TorcCluster, command: str, field: str) -> int:
    return sum(int(re.findall(rf"^{field}:(\d+)", ask(port, command)[0], re.MULTILINE)[0]) for port in cluster.ports)


def counters(cluster: TorcCluster) -> dict[str, int]:
    return {"frames": total(cluster, cluster.CLUSTER_INFO, "cluster_stats_messages_sent"), "syncs": total(cluster, "INFO torc", "log_syncs")}


def counted(server: Server, load: Load) -> Figures:
    """Runs the load. For Torc it adds the frames and syncs a request, of all nodes together."""
    if not isinstance(server, TorcCluster):
        return load()
    before, figures = counters(server), load()
    return {**figures, **{name: (count - before[name]) / figures["requests"] for name, count in counters(server).items()}}


def case(plan: Plan, servers: list[Server], title: str, command: str) -> Result:
    def warmed_up(server: Server) -> Load:
        seconds = max(headline.SHORTEST_ROUND_S, ROUND_SHARE * plan.round_s())
        if title not in PIPELINED:
            return headline.warmed_up(plan, server, command, seconds)
        assert plan.programs.valkey_benchmark
        return Sequence(plan.programs.valkey_benchmark, command, plan.size(sweep.STRINGS), sweep.CLIENTS, sweep.DEPTH).warmed_up(server, seconds)

    loads: dict[str, tuple[Server, Load]] = {one.name: (one, functools.partial(counted, one, warmed_up(one))) for one in servers}
    return alternate(plan, title, command, loads, plan.rounds())


def measure(plan: Plan) -> Result:
    keys, programs, one = plan.size(sweep.STRINGS), plan.programs, ("--shards", "1")
    others = [TorcCluster(programs, *one, "--pipeline-reorder", "yes", name=REORDER), TorcWithOneLeader(programs, *one, name=LEADER),
              TorcAsOneRedis(programs, *one, name=HOME), TorcCluster(programs, "--shards", "4", name=SHARDS), plan.replicated_peer()]
    with running(TorcCluster(programs, *one, name=SPREAD), others) as servers:
        for server in servers:
            if type(server) is TorcCluster:  # the other kinds wait for that when they start
                wait_until("settled leaders", functools.partial(costs.leaders_stay, server, 0.5 if plan.quick else 2))
            wait_until("transactions", functools.partial(ask, server.ports[0], "MSET a 1 b 1", f'SCRIPT LOAD "{SCRIPT}"'))
            fill(plan, server, keys)
        loads = [("SET", f"torc bench set --keys {keys}", {REORDER}),
                 ("MSET of 10", f"redis-benchmark -r {keys} MSET" + " key:N VALUE" * 10, {REORDER, SHARDS}),
                 *((title, request, {SHARDS}) for title, request in PIPELINED.items() if programs.valkey_benchmark)]
        cases = [case(plan, [server for server in servers if server.name not in without], title, command) for title, command, without in loads]
    return {"keys": keys, "clients": sweep.CLIENTS, "depth": sweep.DEPTH, "cases": cases}
