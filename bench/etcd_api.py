"""The measurements of etcd's API. Torc and etcd get the same loads from etcd's Go client."""
import contextlib
import functools
import http.client
import json
import re

from parts import Figures, Load, Plan, Result, alternate, running
from servers import WAIT_S, EtcdCluster, Failed, Server, TorcAsEtcd, etcd_leader, output

GIB = 1 << 30
HUGE_VALUE_BYTES = 4096
FILL_STEP_KEYS = 20_000  # of one run of the load, which has a limited time
LOADS = (("Put, 200 clients", "set -c 200"), ("Txn, 200 clients", "txn -c 200"), ("Range of one key, 200 clients", "get -c 200"),
         ("Range, pages of 500", "page -c 10"), ("1,000 watchers of a prefix", "watch -c 10 --watchers 1000"))


def load(plan: Plan, server: Server, arguments: str) -> Figures:
    if not plan.programs.etcd_load:
        raise Failed("etcd's Go client is not installed")
    ports = server.etcd_ports if isinstance(server, TorcAsEtcd) else server.ports
    return dict(json.loads(output(plan.programs.etcd_load, *arguments.split(), f"127.0.0.1:{ports[etcd_leader(ports)]}")))


def elections(cluster: TorcAsEtcd) -> int:
    count = 0
    for port in cluster.http_ports:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=WAIT_S)) as conn:
            conn.request("GET", "/metrics")
            count += int(re.findall(rb"^torc_elections_total (\d+)", conn.getresponse().read(), re.MULTILINE)[0])
    return count


def beside_etcd(plan: Plan) -> Result:
    if not plan.programs.etcd_load:
        return {"cases": []}
    keys, puts, cases = plan.size(100_000), plan.size(4000), []
    common = f"--keys {keys} --for {plan.time()}"
    with running(TorcAsEtcd(plan.programs), [EtcdCluster()]) as servers:
        for server in servers:
            load(plan, server, f"fill --keys {keys}")
        for title, arguments in LOADS:
            arguments += " " + common
            loads: dict[str, tuple[Server, Load]] = {one.name: (one, functools.partial(load, plan, one, arguments)) for one in servers}
            cases.append(alternate(plan, title, arguments, loads, plan.rounds()))
        torc = servers[0]
        deaf = load(plan, torc, f"deaf --keys {puts} --value-bytes 65536 --info {','.join(map(str, torc.ports))}")
    return {"common": common, "cases": cases, "deaf_puts": puts, "deaf_bytes": [deaf["half"], deaf["all"]]}


def huge_store(plan: Plan) -> Result:
    flags, filled = ("--maxmemory", "2gb", "--etcd-history", "10"), 0
    sizes: list[Result] = []
    command = f"set -c 200 --value-bytes {HUGE_VALUE_BYTES} --for {plan.time('120s')}"
    cluster = TorcAsEtcd(plan.programs, *flags)
    with cluster:
        cluster.settle(window_s=2)  # the leaderships of a new cluster are handed over by elections
        before = elections(cluster)
        for stored in GIB, 20 * GIB:
            keys = plan.size(stored // HUGE_VALUE_BYTES)
            for first in range(filled, keys, FILL_STEP_KEYS):
                load(plan, cluster, f"fill --first {first} --keys {min(keys, first + FILL_STEP_KEYS)} --value-bytes {HUGE_VALUE_BYTES}")
            filled = keys
            cluster.settle()
            sizes.append(load(plan, cluster, f"{command} --keys {keys}"))
            sizes[-1].update(bytes=keys * HUGE_VALUE_BYTES, peak_bytes=cluster.peak_bytes(), elections=elections(cluster) - before)
            plan.say(f"{keys:,} keys: {sizes[-1]}")
    return {"flags": " ".join(flags), "command": command, "sizes": sizes}
