"""Measures pipelined transactions and scripts on three nodes, as libraries send them that share a connection among many callers."""
from parts import Plan, Result, alternate
from sequences import Sequence
from servers import Server, TorcAsOneRedis, TorcCluster, ask

CLIENTS, DEPTH = 8, 16
LIMITER = "local n = redis.call('INCR', KEYS[1]) redis.call('EXPIRE', KEYS[1], 600) return n"


def case(plan: Plan, torc: Server, title: str, request: str) -> Result:
    assert plan.programs.valkey_benchmark
    with torc, plan.replicated_peer() as peer:
        for server in torc, peer:
            sha = ask(server.ports[0], f'SCRIPT LOAD "{LIMITER}"')[0]
        sequence = Sequence(plan.programs.valkey_benchmark, request.format(sha=sha), plan.size(100_000), CLIENTS, DEPTH)
        loads = {server.name: (server, sequence.warmed_up(server, plan.round_s())) for server in (torc, peer)}
        return alternate(plan, title, sequence.request, loads, plan.rounds())


def measure(plan: Plan) -> Result:
    if not plan.programs.valkey_benchmark:
        return {"cases": []}
    return {"clients": CLIENTS, "depth": DEPTH,
            "cases": [case(plan, TorcAsOneRedis(plan.programs), "MULTI in a home", "MULTI ; INCR n:K ; EXPIRE n:K 600 ; EXEC"),
                      case(plan, TorcCluster(plan.programs), "Script on spread keys", "EVALSHA {sha} 1 n:N")]}
