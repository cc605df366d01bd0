"""Measures commands on several partitions: with default settings, with fewer partitions, and with one node that leads all."""
import functools

import costs
from costs import KEY, PAIR
from parts import Plan, Result, running
from servers import Server, TorcCluster, TorcWithOneLeader, ask, wait_until

DEEP = "-c 2 -P 32"
LOADS = [("SET", 60_000, "SET" + PAIR), ("MSET of 2", 32_000, "MSET" + PAIR * 2),
         ("MSET of 10, depth 32", 16_000, f"{DEEP} MSET" + PAIR * 10), ("MGET of 5, depth 32", 256_000, f"{DEEP} MGET" + f" {KEY}" * 5),
         ("DEL of 5, depth 32", 24_000, f"{DEEP} DEL" + f" {KEY}" * 5)]  # the last, and short, as it uses up the keys


def compare(plan: Plan, servers: list[Server]) -> Result:
    keys = plan.size(1_500_000)
    for server in servers:
        if isinstance(server, TorcCluster):
            wait_until("the option ATOMIC", functools.partial(ask, server.ports[0], "KEYSPACE ALTER 0 ATOMIC yes"))
            wait_until("settled leaders", functools.partial(costs.leaders_stay, server, 0.5 if plan.quick else 2))
        costs.load(server, max(3200, 2 * keys), f"-P 64 -r {keys} SET" + PAIR)
        server.settle()
    return {"keys": keys, "cases": [costs.case(plan, servers, title, requests, f"-r {keys} {command}", fixed=True)
                                    for title, requests, command in LOADS]}


def measure(plan: Plan) -> Result:
    others = [TorcCluster(plan.programs, "--partitions", "64", name="64 partitions"), TorcWithOneLeader(plan.programs, name="One leader"),
              plan.replicated_peer("--appendfsync", "always")]
    with running(TorcCluster(plan.programs), others) as servers:
        return compare(plan, servers)
