"""Measures three nodes with redis-mode standalone: what commands cost in a home, and how a home spreads under load."""
import contextlib
import json
import signal
import subprocess
import time

import costs
from costs import KEY, PAIR
from parts import Plan, Result, bench, check_keys, fill
from servers import WAIT_S, Failed, TorcAsOneRedis, ask, wait_until

SCRIPT = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('INCR', KEYS[2])"
VALUE_BYTES = 1024  # in the home that spreads
SPREADING_S = 600  # the longest that it may take


def measure(plan: Plan) -> Result:
    keys, torc = plan.size(100_000), TorcAsOneRedis(plan.programs)
    with torc, plan.replicated_peer("--appendfsync", "always") as peer:
        torc.wait_master()
        for server in torc, peer:
            sha = ask(server.ports[0], f'SCRIPT LOAD "{SCRIPT}"')[0]
            for command in "SET" + PAIR, f"HSET hash:{KEY} field VALUE":
                costs.load(server, max(800, keys * 3 // 2), f"-P 16 -r {keys} {command}")
        loads = [("HSET", 24_000, f"HSET hash:{KEY} field VALUE"), ("Script of two keys", 20_000, f"EVALSHA {sha} 2 {KEY} n:{KEY} VALUE")]
        return {"keys": keys, "cases": [costs.case(plan, [torc, peer], title, requests, f"-r {keys} {command}", fixed=True)
                                        for title, requests, command in loads]}


def spread(torc: TorcAsOneRedis) -> float:
    """Returns the seconds until database 0 has no home."""
    began = time.monotonic()
    ask(torc.ports[0], "KEYSPACE ALTER 0 PARTITIONS ALL ONLINE")
    while "home" in (info := torc.call("KEYSPACE LIST DETAILS")[0]):
        if info.get("spreading") == "cancelled":
            raise Failed(f"spreading was cancelled: {info['spreading_reason']}")
        if time.monotonic() > began + SPREADING_S:
            raise Failed(f"database 0 has not spread within {SPREADING_S} s")
        time.sleep(0.2)
    return time.monotonic() - began


def spreading(plan: Plan) -> Result:
    keys = plan.size((1 << 30) // VALUE_BYTES)
    arguments = f"a --spread uniform --rate {100 if plan.quick else 2000} --keys {keys} --value-bytes {VALUE_BYTES}"
    torc = TorcAsOneRedis(plan.programs)
    with torc, contextlib.ExitStack() as stack:
        fill(plan, torc, keys, f"--value-bytes {VALUE_BYTES}")
        torc.settle(limit_s=30, window_s=0.5)
        before = bench(plan, torc, f"{arguments} --for {plan.time()}")
        hits = torc.info("keyspace_hits")
        load = subprocess.Popen([plan.programs.torc, "-p", str(torc.ports[0]), "--json", "--timeout", "60s", "bench", *arguments.split(),
                                 "--for", f"{2 * SPREADING_S}s"], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        stack.enter_context(load)
        stack.callback(load.kill)
        wait_until("the load", lambda: torc.info("keyspace_hits") > hits)
        time.sleep(1)
        seconds = spread(torc)
        time.sleep(plan.round_s())  # the nodes drop the first copy
        load.send_signal(signal.SIGINT)
        report = json.loads(load.communicate(timeout=WAIT_S)[0])
        check_keys(torc, keys)
    during = {name: us / 1000 for name, us in report["all"]["latency_us"].items()}
    errors = report["all"]["errors"] + report["all"]["unanswered"] + report["missing"]
    plan.say(f"{seconds:.1f} s, longest wait {during['max']:.0f} ms, {errors} errors {report['first_error'] or ''}")
    return {"bytes": keys * VALUE_BYTES, "command": arguments, "seconds": seconds, "after_s": plan.round_s(), "before": before,
            "during": during, "requests": report["all"]["requests"], "errors": errors,
            "max_us_each_second": [second["max_us"] for second in report["each_second"]]}
