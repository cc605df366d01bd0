"""The measurements of etcd's API. Torc and etcd get the same loads from etcd's Go client."""
import collections
import contextlib
import functools
import http.client
import json
import re
import shutil
import tempfile
import time

from parts import Load, Plan, Result, alternate, etcd_load, running
from servers import WAIT_S, EtcdCluster, Failed, Server, TorcAsEtcd, etcdctl, wait_until

GIB = 1 << 30
HUGE_VALUE_BYTES = 4096
HUGE_TIME = "65s"  # longer than the minute for which compacted versions stay
FILL_STEP_KEYS = 100_000  # keys per run of the generator, so that each run ends within WAIT_S
MEMORY_MIB_MIN = 128
DISK_FACTOR, DISK_MORE_BYTES = 1.5, 6 * GIB  # a replica's disk bytes per value byte; extra space for its log and old versions
QUIET_S = 3
LOADS = (("Txn, 200 clients", "txn -c 200"), ("Range, pages of 500", "page -c 10"),
         ("1,000 watchers of a prefix", "watch -c 10 --watchers 1000"))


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
            etcd_load(plan, server, f"fill --keys {keys}")
        for title, arguments in LOADS:
            arguments += " " + common
            loads: dict[str, tuple[Server, Load]] = {one.name: (one, functools.partial(etcd_load, plan, one, arguments)) for one in servers}
            cases.append(alternate(plan, title, arguments, loads, plan.rounds()))
        torc = servers[0]
        deaf = etcd_load(plan, torc, f"deaf --keys {puts} --value-bytes 65536 --info {','.join(map(str, torc.ports))}")
    return {"common": common, "cases": cases, "deaf_puts": puts, "deaf_bytes": [deaf["half"], deaf["all"]]}


def wait_for_leaders(cluster: TorcAsEtcd) -> int:
    """Waits for the elections that balance a new cluster's leaders to end, and returns their number."""
    counts = collections.deque([-1], maxlen=QUIET_S + 1)

    def quiet() -> bool:
        time.sleep(1)
        counts.append(elections(cluster))
        return len(set(counts)) == 1

    wait_until("a cluster without elections", quiet)
    return counts[0]


def store_bytes(cluster: TorcAsEtcd) -> int:
    return int(json.loads(etcdctl(cluster.etcd_ports[0], "-w", "json", "endpoint", "status"))[0]["Status"]["dbSize"])


def huge_store(plan: Plan) -> Result:
    """The store has one replica where the disk can't hold three."""
    small, large = (plan.size(stored // HUGE_VALUE_BYTES) for stored in (GIB, 20 * GIB))
    replica_bytes = large * HUGE_VALUE_BYTES * DISK_FACTOR + plan.size(DISK_MORE_BYTES)
    free = shutil.disk_usage(tempfile.gettempdir()).free
    if free < replica_bytes:
        raise Failed(f"it needs {replica_bytes / GIB:.0f} GiB of disk")
    replicas, filled = 3 if free >= 3 * replica_bytes else 1, 0
    flags = "--maxmemory", f"{max(plan.size(2048), MEMORY_MIB_MIN)}mb", "--etcd-history", "5"
    sizes: list[Result] = []
    command = f"set -c 200 --value-bytes {HUGE_VALUE_BYTES} --for {plan.time(HUGE_TIME)}"
    cluster = TorcAsEtcd(plan.programs, *flags, replicas=replicas)
    with cluster:
        before = wait_for_leaders(cluster)
        for keys in small, large:
            for first in range(filled, keys, FILL_STEP_KEYS):
                etcd_load(plan, cluster, f"fill -c 4 --first {first} --keys {min(keys, first + FILL_STEP_KEYS)} --value-bytes {HUGE_VALUE_BYTES}")
            filled = keys
            plan.say(f"{keys:,} keys in {replicas} of 3 nodes")
            etcd_load(plan, cluster, f"{command} --keys {keys}")  # the next run frees the versions that this one replaces
            sizes.append(etcd_load(plan, cluster, f"{command} --keys {keys}"))
            sizes[-1].update(bytes=keys * HUGE_VALUE_BYTES, end_bytes=store_bytes(cluster), peak_bytes=cluster.peak_bytes(),
                             elections=elections(cluster) - before)
            plan.say(str(sizes[-1]))
    return {"flags": " ".join(flags), "replicas": replicas, "command": command, "sizes": sizes}
