"""Turns the raw figures of a run into two pages: docs/reference/BENCHMARKS.md for users, and bench/RESULTS.md with the measurements that
guard against regressions. The text states methods only, so it holds whatever the figures are. Its links are relative to the first page."""
import pathlib
import posixpath
import re
import statistics
import textwrap
import typing

from layouts import SHARDS, SPREAD
from move import CATCH_UP_S_MAX, CAUGHT_UP_MS
from parts import Figures, Result
from ratios import by_cpu_ratio, cpu_ratio, cpu_us, fastest_peer, median, median_round, paired, to_fastest_peer

MIB = 1 << 20
README_BEGIN, README_END = "<!-- bench/run writes from here -->", "<!-- to here -->"
CHART = "![Torc's throughput relative to its peers]"
BY_HAND = pathlib.Path(__file__).with_name("by_hand.md.in")  # sections whose figures come from other commands: the first is for the manual
WRITTEN = "<!-- Written by bench/run. The text is in bench/report.py and bench/by_hand.md.in. -->"
ROUNDS = "Rounds of the manual's sections"
UNMEASURED = "This run did not measure it."
INCOMPLETE = "These rows failed or ran out of time"
QUOTED = ("These rows have the versions and method of the sections that they link to. Against etcd, the peer with Torc's guarantees,\n"
          "each rate is that server's median, so dividing them need not give the ratio.")
QUOTED_PARTS = "cluster", "cluster-queues", "failover"  # see with_quotes()
MEDIAN_ROUND = "The rates are those of the round with the median ratio."
SYNCED_WRITES = "Synced writes/s of 200 Redis clients, against etcd with its Go client"
README_ROWS = "One node: GET", "One node: pipelined SET", "One node, synced: SET", "Large sorted set: pipelined ZADD", "Three nodes: SET", "Three nodes: MSET of 10"
Blocks = list[str]  # paragraphs, tables and commands
Pairs = list[tuple[str, str]]  # the two servers of each ratio


def text(words: str) -> str:
    """A paragraph. No line breaks inside `code` or a link."""
    words = re.sub(r"`.*?`|\[.*?\]", lambda code: code[0].replace(" ", "\0"), " ".join(words.split()))
    return textwrap.fill(words, 130, break_long_words=False, break_on_hyphens=False).replace("\0", " ")


def table(head: list[str], rows: typing.Iterable[list[str]], labels: int = 1) -> str:
    """The columns after the first `labels` hold numbers."""
    rule = "|" + "---|" * labels + "--:|" * (len(head) - labels)
    first, *others = ("| " + " | ".join(row) + " |" for row in (head, *rows))
    return "\n".join([first, rule, *others])


def rounds_line(part: Result) -> str:
    every = [rounds for case in part["cases"] for rounds in case["rounds"].values()]
    lengths = [statistics.median(one["requests"] / one["per_s"] for one in rounds) for rounds in every]
    span = " to ".join(dict.fromkeys(f"{length:.{1 if length >= 0.1 else 2}f}" for length in (min(lengths), max(lengths))))
    return f"Rounds: {len(every[0])}, of {span} s."


def with_best_peer(part: Result, cost: typing.Callable[[list[Figures]], float]) -> Result:
    """Where both Redis and Valkey were measured, each case keeps the one of lower cost, as "peer"."""
    if list(part["cases"][0]["rounds"]) != ["Torc", "Redis", "Valkey"]:
        return part
    cases = []
    for case in part["cases"]:
        torc, *peers = case["rounds"].values()
        cases.append({**case, "rounds": {"Torc": torc, "peer": min(peers, key=cost)}})
    return {**part, "cases": cases}


def comparison(part: Result, program: str | None = "torc bench", ratios: Pairs | None = None, baseline: str = "") -> Blocks:
    """A row for each case: requests a second, these ratios of them, and CPU time. The defaults and `baseline` are as in costs()."""
    part = with_best_peer(part, lambda rounds: -median(rounds))
    names, ratios = [name for name in part["cases"][0]["rounds"] if name != baseline], ratios or first_to_others(part)
    rows = []
    for case in part["cases"]:
        rounds = case["rounds"]
        rates = {name: median(rounds[name]) for name in names}
        if len(ratios) == 1:
            rates.update(zip(ratios[0], median_round(*(rounds[name] for name in ratios[0]))))
        rows.append([case["title"], *(f"{rates[name]:,.0f}" for name in names),
                     *(paired(rounds[a], rounds[b]).text() for a, b in ratios),
                     "/".join(f"{cpu_us(rounds[name]):.1f}" for name in names)])
    head = ["Requests/s", *names, *map("÷".join, ratios), "CPU µs"]
    command = f"Load: `{program} ... {part['common']}`." if program else ""
    return [table(head, rows), text(f"{command} {rounds_line(part)} {MEDIAN_ROUND if len(ratios) == 1 else ''}")]


def headline(part: Result) -> Blocks:
    rows = []
    for case in part["cases"]:
        title, peer = f"{case['group']}: {case['title']}", fastest_peer(case)
        both = case["rounds"]["Torc"], case["rounds"][peer]
        rows.append([title, peer, *(f"{rate:,.0f}" for rate in median_round(*both)), to_fastest_peer(case).text(),
                     "/".join(f"{cpu_us(one):,.1f}" for one in both)])
    return [table(["Load", "Peer", "Torc, requests/s", "Peer, requests/s", "Torc÷peer (range)", "CPU µs, Torc/peer"], rows, labels=2),
            *([text(f"{INCOMPLETE}: {'; '.join(part['missing'])}.")] if part["missing"] else []),
            f"{CHART}(images/speed.svg)",
            text(f"A pipeline has 16 requests. {rounds_line(part)} A warm-up comes first. {MEDIAN_ROUND}"),
            text(f"""**One node** has {part['keys']:,} values of 100 bytes, and the **large sorted set** as many members. Torc has one
                 shard thread. All servers sync once a second (`everysec`), except in **synced** rows. There all sync before each
                 reply (`always`), which is Torc's default."""),
            text(f"""**Beyond memory**, {part['cold_bytes'] / MIB:,.0f} MiB of values are in Torc with `{part['flags']}`, and in Kvrocks
                 with `{part['kvrocks_flags']}`. Before each round, compactions end and the files are read into
                 the operating system's page cache. So these rows measure the
                 servers' read paths and not the device. Each value has 400 bytes."""),
            text("""**Three nodes** of Torc have default settings, and the peer is a primary with two replicas. The guarantees differ:
                 Torc acknowledges a write when a majority has it, while the peer replicates asynchronously and can lose
                 acknowledged writes in a failover. `GET` and `SET` go to each key's leader. `MSET` goes to one node, and is a
                 transaction across partitions, except **as one Redis**: with
                 [`redis-mode standalone`](../one-redis.md), a database is one partition. There are 100,000 keys."""),
            *like_with_like(part)]


def like_with_like(part: Result) -> Blocks:
    busy = [median(rounds, "generator") for case in part["cases"] if case["command"].startswith("valkey-benchmark")
            for rounds in case["rounds"].values()]
    if not busy:
        return []
    return [text(f"""**Against WAITAOF**, the peer has `appendfsync always`, and `WAITAOF 1 1 0` is pipelined behind each write. So both
                 sides reply when two of three copies are synced. A `WAITAOF` that no other write follows can take a second, so compare
                 CPU times too. **A cluster** is a Valkey Cluster of nine processes: three primaries
                 with two replicas each. It refuses `MSET` across slots. `valkey-benchmark` sends these rows, and used at most
                 {max(busy):.0%} of a core.""")]


def sweep(part: Result) -> Blocks:
    if not part["cases"]:
        return ["It needs Valkey 9.1 or later with its `valkey-benchmark`, which was not installed."]
    return [text(f"""`valkey-benchmark` sends the requests of `bench/sweep.py` on {part['clients']} connections, at depth {part['depth']}.
                 All commands of a row count as one request. Strings have 100 bytes, under {part['strings']:,} keys. Other rows on one
                 node use {part['elements']} keys, and a collection has as many elements unless stated. Torc has one shard. On three nodes,
                 clients connect to one node, and Valkey has two asynchronous replicas. There, pipelined `MULTI`s in a home share
                 commits, while each script on spread keys waits for the commit of the one before it.
                 `--only sweep --cases TEXT` measures single rows."""),
            *([text(f"{INCOMPLETE}: {'; '.join(part['missing'])}.")] if part["missing"] else []),
            "![Torc's CPU time relative to Valkey's, sorted by ratio](images/sweep.svg)",
            *costs({"cases": by_cpu_ratio(part["cases"])})]


def costs(part: Result, ratios: Pairs | None = None, baseline: str = "") -> Blocks:
    """A row for each case: each server's CPU time, and these ratios of it. The default is the first server's to each other one.
    The server `baseline` appears only in ratios, because another section has its figures."""
    part = with_best_peer(part, cpu_us)
    names, ratios = [name for name in part["cases"][0]["rounds"] if name != baseline], ratios or first_to_others(part)
    rows = ([case["title"], *(f"{cpu_us(case['rounds'][name]):,.2f}" for name in names),
             *(cpu_ratio(case["rounds"][a], case["rounds"][b]).text() for a, b in ratios)] for case in part["cases"])
    return [table(["CPU µs a request", *names, *map("÷".join, ratios)], rows), rounds_line(part)]


def first_to_others(part: Result) -> Pairs:
    first, *others = part["cases"][0]["rounds"]
    return [(first, name) for name in others]


def others_to_last(part: Result) -> Pairs:
    *others, last = part["cases"][0]["rounds"]
    return [(name, last) for name in others]


def shards(part: Result) -> Blocks:
    return [text(f"""Single nodes with 1, 4 and 16 shards have {part['keys']:,} values of 100 bytes. The ratios are to one shard under
                 the same load. `bench/instructions.py --shards 4` counts instructions instead of time."""),
            *costs(part, [(name, first) for first, name in first_to_others(part)], baseline="1")]


def values(part: Result) -> Blocks:
    resident = ", ".join(f"{name} {size / MIB:,.0f} MiB" for name, size in part["resident_bytes"].items())
    return [text(f"""The servers get {part['keys']:,} small keys. Torc is then
                 restarted, so that its cold tier has them too. `INCR` goes to as many other keys. Large values overwrite 100 MB of each size
                 with over 1 GiB, which causes a flush. `PING` shows what any request costs."""),
            *costs(part),
            text(f"Resident memory {part['rest_s']} s after these loads: {resident}.")]


def disk_writes(part: Result) -> Blocks:
    return [text(f"""A server with `{part['flags']}` gets {part['keys']:,} random values of {part['value_bytes']:,} bytes, without overwrites.
                 Until it is idle again it writes **{part['written_bytes'] / part['keys'] / part['value_bytes']:.1f}** bytes to disk for each byte
                 stored: log, flushes and compactions, as `write_bytes` of `/proc/PID/io` counts them.""")]


def export(part: Result) -> Blocks:
    rows = ([f"{one['keys']:,}", f"{one['export_s']:.2f}"] for one in part["rows"])
    return [text(f"A single node with `{part['flags']}` has values of 100 bytes. Its files are in the page cache."),
            table(["Keys", "`torc export` s"], rows, labels=0)]


def replication(part: Result) -> Blocks:
    return [text(f"""Three nodes run in each [`redis-mode`](../one-redis.md). Clients write 100 bytes to {part['keys']:,} keys through one
                 node, which in `standalone` is the leader. The peer is a primary with two asynchronous replicas and
                 `appendfsync always`."""),
            *costs(part, others_to_last(part))]


def transactions(part: Result) -> Blocks:
    first, *variants, peer = part["cases"][0]["rounds"]
    return [text(f"""Three nodes have default settings, [64 partitions](../operations/size.md#choose-the-number-of-partitions), or
                 [one leader](membership.md#one-leading-node) for all partitions. The keyspace has `ATOMIC yes` and up to
                 {part['keys']:,} values of 100 bytes. Unlike in the headline, a `SET` may be forwarded, since
                 all clients connect to one node: the leader, if there is only one. The peer is a
                 primary with two asynchronous replicas and `appendfsync always`. At depth 32 there are two clients."""),
            *costs(part, [(first, peer), *((name, first) for name in variants)])]


def layouts(part: Result) -> Blocks:
    rows = []
    for case in part["cases"]:
        peer = list(case["rounds"].values())[-1]
        for name, rounds in case["rounds"].items():
            counts = [] if rounds is peer else [cpu_ratio(rounds, peer).text(), *(f"{median(rounds, one):.2f}" for one in ("frames", "syncs"))]
            rows.append([case["title"], name, f"{median(rounds):,.0f}", f"{cpu_us(rounds):,.1f}", *(counts or [""] * 3)])
    sets = part["cases"][0]["rounds"]
    return [text(f"""Keys are spread over 256 partitions, or are in a [home](../one-redis.md). [One leader](membership.md#one-leading-node)
                 has spread keys, too. Nodes have one shard unless stated. The peer is a primary with two asynchronous replicas.
                 There are {part['keys']:,} keys. `torc bench` sends each `SET` to its key's leader. The other loads go to one node: the
                 leader, if there is only one. Each `MULTI` and script calls `INCR` and `EXPIRE` on one key; `valkey-benchmark` sends them on
                 {part['clients']} connections, at depth {part['depth']}. Frames between nodes, gossip included, and syncs of the log
                 are sums over the nodes."""),
            table(["Load", "Servers", "Requests/s", "CPU µs", "CPU÷peer (range)", "Frames a request", "Syncs a request"], rows, labels=2),
            text(f"With four shards, `SET` takes {cpu_ratio(sets[SHARDS], sets[SPREAD]).text()} times the CPU of one shard. {rounds_line(part)}")]


def idle(part: Result) -> Blocks:
    rows = ([f"{one['nodes']}", f"{one['partitions']:,}", f"{one['bytes'] / 1000:,.0f}", f"{one['cores']:.1%}", f"{one['wakeups']:,.0f}",
             f"{one['resident_bytes'] / MIB:.0f}"] for one in part["rows"])
    return [text(f"""Empty clusters with one shard a node are watched for {part['seconds']} s. Traffic is all that crosses the loopback
                 interface, headers included. All but memory are sums over the nodes."""),
            table(["Nodes", "Partitions", "kB/s", "Share of a core", "Wake-ups/s", "Resident MiB a node"], rows, labels=0)]


def by_nodes(part: Result) -> Blocks:
    rows = ([f"{one['nodes']}", f"{one['cores']:.2%}", f"{one['packets']:,.0f}", f"{one['disk_bytes'] / MIB:,.0f}",
             f"{one['SET']['per_s']:,.0f}",
             *(cell for name in ("SET", "KEYS") for cell in (f"{one[name]['cpu_s'] * 1e6:,.0f}", f"{one[name]['packets']:,.1f}"))]
            for one in part["rows"])
    return [table(["Nodes", "Idle: share of a core", "Idle: packets/s", "Disk MiB", "`SET`/s", "`SET`: CPU µs", "`SET`: packets",
                   "`KEYS`: CPU µs", "`KEYS`: packets"], rows, labels=0),
            text(f"""Each cluster is new, and has three zones, three replicas and `{part['flags']}`. The idle figures and the disk are
                 means for one node. The disk is measured last, after writing {part['keys']:,} values of {part['value_bytes']:,} bytes, and
                 includes the log."""),
            text(f"""One client sends one request at a time for {part['seconds']} s. It sets {part['few_keys']:,} keys in turn, and its
                 `KEYS` matches none. A request's CPU time and packets are those of all nodes, less what the idle cluster uses. Packets
                 are all that cross the loopback interface, with the client's and TCP's acknowledgements."""),
            text("""A `SET` needs the same messages at every size: two appends, their results, and a request to the leader with its answer.
                 The other packets are heartbeats. For 300 ms after a write, a partition sends them to both followers every 50 ms, which
                 makes about 24 messages with their results. Messages for the same node share a packet. Three nodes are three pairs, so
                 nearly all heartbeats travel with others. Thirty nodes in three zones are 300 pairs, so far fewer do. This cost is
                 for each recently written partition, and its share of a write falls as the rate of writes rises. `KEYS` asks every
                 node that leads a partition.""")]


def other_loads(part: Result) -> Blocks:
    return [text("""With `fsync always` (`appendfsync always` for the others), every reply waits for a sync. The script calls `INCR`
                 and `EXPIRE`;
                 `redis-benchmark` sends it at depth 16. There are 100,000 keys."""),
            *comparison(part)]


def three_nodes(part: Result) -> Blocks:
    return [text("""A write is acknowledged when two of three nodes have synced it (`fsync always`). The columns are a strong
                 keyspace, a [quorum keyspace](../develop/quorum.md), Torc's [etcd API](../develop/etcd.md) and etcd. Except in the quorum
                 keyspace, reads are linearizable and clients connect to the leaders; going through another node adds a hop. The last
                 two are loaded through etcd's Go client (`bench/etcd/load.go`), which needs more CPU than `torc bench`."""),
            *comparison(part, ratios=others_to_last(part))]


def failover(part: Result) -> Blocks:
    rows = ([name, *(f"{took:.2f}" for took in (statistics.median(times), min(times), max(times)))]
            for name, times in part["seconds"].items())
    return [text(f"""One of three nodes with default timeouts is killed with `kill -9`; for `redis-mode standalone` and etcd it is the
                 leader. The election timeout is 0.3 s in Torc and 1 s in etcd, which explains most of the difference. The time runs until
                 a surviving node has acknowledged all writes of the row. Each strong partition holds its own election, so the
                 slowest one counts. The first three loads run at once, and compete for the cores. Kills: {part['kills']}."""),
            table(["Writes", "Median s", "Shortest s", "Longest s"], rows)]


def memory(part: Result) -> Blocks:
    rows = ([name, f"{one['key_bytes']:.0f}", f"{one['restart_s']:.1f}", f"{one['after']:.0%}"] for name, one in part["servers"].items())
    return [text(f"""`torc bench {part['command']}` fills a single node. Memory is the growth of the resident set. The server
                 is then killed with `kill -9`, started, and loaded again as soon as it answers. AOF rewrites are on. Torc reads
                 flushed keys from disk on demand, so it can answer before its cache is warm."""),
            table(["Server", "Bytes a key", "Answers after s", "GET rate then, of the rate before"], rows)]


def tail_latency(part: Result) -> Blocks:
    rows = ([row["server"], row["work"] + ("" if row["times"] is None else f": {row['times']}"),
             *(f"{row[name]:.2f}" for name in ("p50", "p99", "p99.9", "max"))] for row in part["rows"])
    return [text(f"""`torc bench {part['command']}` sends reads and writes at a fixed rate, once for each row. Latency counts from when
                 a request was due. `{part['flags']}` makes Torc flush and compact often. The others get `BGREWRITEAOF`."""),
            table(["Server", "Background work", "p50 ms", "p99 ms", "p99.9 ms", "Max ms"], rows, labels=2),
            text("""Flushes, compactions, backups and partition moves run on background threads, which compete with requests when all
                 cores are busy. Leave a core free where tail latency matters.""")]


def operations(part: Result) -> Blocks:
    keys = part["keys"]
    return [text(f"""Three nodes with default settings are filled with {keys:,} keys. A restore
                 replays keys as ordinary replicated writes."""),
            table(["Measurement", "Result"], [
                ["`torc backup create` to a local directory", f"{keys / part['backup_s']:,.0f} keys/s"],
                ["`torc backup restore` into a new cluster", f"{keys / part['restore_s']:,.0f} keys/s"]])]


def types(part: Result) -> Blocks:
    return [text(f"""There are {part['elements']:,} small hashes of ten
                 fields. Each other load has one key, which starts with that many elements; the stream starts empty.
                 Values have 100 bytes. `SADD` finds its member there already."""),
            *comparison(part, "redis-benchmark")]


def trees(part: Result) -> Blocks:
    return [text(f"""The writes of the previous section run at depth 16, on one shard. Each load but the last has one key. Keys start
                 empty, fields and members are drawn from {part['names']:,} names, and `RPOP` takes what `LPUSH` has added.
                 `ZPOPMIN` starts with a member for each name; `ZADD` is in the [headline](#headline).
                 The other rows each start new servers, whose data may fit in Torc's table without a flush: the next section includes flushes."""),
            *costs(part)]


def beyond_memory(part: Result) -> Blocks:
    if not part["cases"]:
        return ["It needs Kvrocks, which was not installed."]
    figures = ("CPU µs an element", "cpu_us", 1), ("bytes written an element", "bytes", 1), ("largest resident set, MiB", "peak_bytes", MIB)
    rows = ([kind, title, *(f"{one[figure] / unit:,.0f}" for one in servers.values()),
             f"**{servers['Torc'][figure] / servers['Kvrocks'][figure]:.2f}**" if servers["Kvrocks"][figure] else ""]
            for kind, servers in part["fills"].items() for title, figure, unit in figures)
    peaks = ", ".join(f"{name} {size / MIB:,.0f} MiB" for name, size in part["peak_bytes"].items())
    return [text(f"""Torc has `{part['flags']}`, a target for the whole process. Kvrocks has as much for its cache and write buffers:
                 `{part['kvrocks_flags']}`. One pipelining client adds {part['elements']:,} elements to one key, one a command and in
                 random order. The hash's values have {part['value_bytes']} bytes. Each fill is measured once, until the server is idle
                 again; bytes are `write_bytes` of `/proc/PID/io`.
                 A key lives in one shard, and uses only that shard's part of the memory. So Torc flushes and compacts it more often than with
                 one shard. Its bytes include the log, and the zeros that fill new log segments."""),
            table(["Filling a", "Figure", "Torc", "Kvrocks", "Torc÷Kvrocks"], rows, labels=2),
            text(f"""Strings are read uniformly at depth 16, after a warm-up.
                 The files are dropped from the page cache before each round. The
                 [headline](#headline) has reads from the page cache.
                 Largest resident sets: {peaks}."""),
            *comparison(part)]


def large_key(part: Result) -> Blocks:
    rows = ([kind, name, f"{one['element_bytes']:.0f}", f"{one['delete_ms']:,.1f}"]
            for kind, servers in part["keys"].items() for name, one in servers.items())
    return [text(f"""A hash or a sorted set has {part['elements']:,} elements. Fields and members have 20 bytes, values 100, and
                 scores are random. The depth is 16."""),
            *comparison(part, "redis-benchmark"),
            text("""Memory is the growth of the resident set during the fill. The time of `DEL` includes a new connection. Torc and
                 Valkey free the elements afterwards, in the background."""),
            table(["Type", "Server", "Bytes an element", "`DEL` ms"], rows, labels=2)]


def jobs(part: Result) -> Blocks:
    rows = []
    for case in part["cases"]:
        peer = case["rounds"][fastest_peer(case)]
        rows += [[case["title"] + name.removeprefix("Torc"), *(f"{rate:,.0f}" for rate in median_round(torc, peer)), paired(torc, peer).text(),
                  f"{cpu_us(torc):,.0f}/{cpu_us(peer):,.0f}", f"{median(torc, 'log_bytes'):,.0f}/{median(peer, 'log_bytes'):,.0f}"]
                 for name, torc in case["rounds"].items() if name.startswith("Torc")]
    return [table(["Jobs/s", "Torc", "peer", "Torc÷peer", "CPU µs a job", "Logged bytes a job"], rows), f"{rounds_line(part)} {MEDIAN_ROUND}"]


def queues(part: Result) -> Blocks:
    return [text(f"""A producer enqueues {part['at_once']} jobs at a time,
                 each with 100 bytes of data, and a worker takes as many. The libraries need more CPU than the servers, so they
                 limit the rates."""),
            *jobs(part)]


def similar_jobs(part: Result) -> Blocks:
    return [text(f"""`EVAL "{part['script']}"` reads {part['jobs']:,} jobs of {part['job_bytes']} bytes. Similar jobs differ only in
                 one number. Rates and CPU times count jobs."""),
            *comparison(part, None)]


def cluster_queues(part: Result) -> Blocks:
    return [text("""The same jobs run on three nodes with `fsync always`, in a database of [one partition](../develop/queues.md) and in a
                 default one. All clients connect to one node, which need not be the leader. The peer is a single server with
                 `appendfsync always`. The logged bytes are those of one node."""),
            *jobs(part)]


def one_redis(part: Result) -> Blocks:
    return [text(f"""Three nodes have [`redis-mode standalone`](../one-redis.md). Clients connect to the master that
                 `SENTINEL` names, and write 100 bytes to {part['keys']:,} keys. The script calls `SET` and `INCR`. The peer is a primary
                 with two replicas and `appendfsync always`; unlike Torc, it replies without waiting for a replica. On two cores a node has one shard. With more, most requests pass between threads,
                 and cost more. `GET`, `SET` and `MSET` are in the [headline](#headline)."""),
            *costs(part)]


def spreading(part: Result) -> Blocks:
    def latency(when: str) -> str:
        return " / ".join(f"{part[when][name]:,.1f}" for name in ("p50", "p99", "max")) + " ms"

    return [text(f"""Three nodes with `redis-mode standalone` have {part['bytes'] / MIB:,.0f} MiB of values in one home.
                 `KEYSPACE ALTER 0 PARTITIONS ALL ONLINE` spreads it, while `torc bench {part['command']}` reads and writes at the
                 home's leader. The load ends {part['after_s']} s after the switch. Latency counts from when a request was due, so
                 no pause is longer than its maximum."""),
            table(["Measurement", "Result"], [
                ["time until the switch", f"{part['seconds']:.1f} s"],
                ["latency before, p50 / p99 / max", latency("before")],
                ["latency while the home spreads", latency("during")],
                ["requests that failed, got no reply or missed their key", f"{part['errors']:,} of {part['requests']:,}"]])]


def move(part: Result) -> Blocks:
    rows = [("snapshot and catching up", "{catch_up_s:.0f} s"), ("`SET`s / all writes a second", "{sets_per_s:,.0f} / {writes_per_s:,.0f}"),
            ("lag, median / max", "{lag_ms:,.0f} / {lag_ms_max:,.0f} ms"), ("CPU a write, all nodes / importer", "{torc_us:.1f} / {importer_us:.1f} µs"),
            ("importer's peak memory, caught up / at the end", "{0:.0f} / {1:.0f} MiB"),
            ("**the writers' pause:** the last writes", "**{pause_s:.2f} s**"),
            (f"**the writers' pause:** releasing {part['ttl_keys']:,} TTLs", "**{release_s:.1f} s**"),
            ("`--verify`", "{equal_keys:,} equal keys in {verify_s:.0f} s")]
    return [text(f"""A Redis takes `SET`s of 100 bytes and up to {part['jobs_per_s']} jobs of BullMQ a second, while
                 [`torc import --follow`](../moving.md#2-bring-the-data) moves it to three nodes on the same machine. The writers stop
                 {part['steady_s']:.0f} s after it has caught up. Their pause lasts until it says `ready`, and excludes their own start."""),
            table(["Measurement", *part["modes"]],
                  ([title, *(form.format(one["early_bytes"] / MIB, one["late_bytes"] / MIB, **one) for one in part["modes"].values())]
                   for title, form in rows)),
            *(text(f"""{mode}: the import had not caught up after {CATCH_UP_S_MAX} s, and the measurement went on from there. So the
                   rate of all writes, the lag and the pause include its backlog.""")
              for mode, one in part["modes"].items() if one["catch_up_s"] >= CATCH_UP_S_MAX and one["lag_ms_max"] >= CAUGHT_UP_MS)]


def move_cluster(part: Result) -> Blocks:
    rows = [("the first copy", "{copy_s:.0f} s"), ("lag after that, median / max", "{lag_ms:,.0f} / {lag_ms_max:,.0f} ms"),
            ("the source's CPU without the import", "{cores:.2f} cores"),
            ("added to it, during / after the first copy", "{added_copying:.2f} / {added_following:.2f} cores"),
            ("importer's peak memory", "{0:.0f} MiB"), ("**the writers' pause**", "**{pause_s:.2f} s**"),
            ("`--verify`", "{equal_keys:,} equal keys in {verify_s:.0f} s")]
    return [text(f"""A {part['source']} Cluster of three masters takes {part['writes_per_s']:,.0f} writes of random keys a second, while
                 `torc import` [follows its keys](migration.md#follow-keys) into three nodes with default settings on the same machine.
                 60% of the keys are strings of 100 bytes, 39% are hashes, lists, sets and sorted sets of five elements, and 1% are streams
                 with a group. The writers' pause lasts until it says `ready`, and excludes their own start."""),
            table(["Measurement", "Result"], ([title, form.format(part["peak_bytes"] / MIB, **part)] for title, form in rows))]


def siblings(part: Result) -> Blocks:
    return [text(f"""Three nodes with default settings have a quorum keyspace with [siblings](../develop/quorum.md#keep-both-values) and a plain one, each with
                 {part['keys']:,} values of 100 bytes. A round reads or replaces each value once, without conflicts.
                 {part['clients']} clients of `bench/siblings.py` use all nodes, at depth {part['depth']}."""),
            *comparison(part, None)]


def feed(part: Result) -> Blocks:
    rows = ([one["title"], *(f"{one[cursor]['p50']:.1f} / {one[cursor]['p99']:.1f}" for cursor in ("all", "key")),
             f"{one['catch_up']['per_s']:,.0f}", f"{one['catch_up']['cpu_us']:.1f}"] for one in part["cases"])
    return [text("""Servers with default settings take `SET`s at depth 16, with a [history](changes.md) and without one."""),
            *comparison(part, baseline="off"),
            text(f"""The delay runs from sending a `SET` until a reader with `BLOCK` has its event, at {part['probes_per_s']} writes
                 a second; the table has its median and p99. To catch up, one reader takes the events of one more round of writes,
                 with `COUNT {part['count']}`, after a restart, which leaves them on disk. The files are in the page cache."""),
            table(["Servers", "Delay ms, all partitions", "Delay ms, `KEY`", "Catching up, events/s", "CPU µs"], rows)]


def cache(part: Result) -> Blocks:
    names = "Torc", "Redis"
    rows = [[str(row["exponent"]), *(f"{row[name]['hits']:.1%}" for name in names), *(f"{row[name]['keys']:,.0f}" for name in names)]
            for row in part["rows"]]
    return [text(f"""A client reads {part['keys']:,} keys by a Zipf distribution, and writes each one that it misses. `MAXSIZE` has room
                 for a tenth of them, but steady writes keep a cache [above its limit](keyspaces.md#eviction). So Redis gets the
                 `maxmemory` for as many keys as Torc held on average. Both use `allkeys-lru`."""),
            table(["Exponent", *(f"Hits, {name}" for name in names), *(f"Keys, {name}" for name in names)], rows),
            text(f"""Below, each request is a `SET` of a new key with 100 bytes, at depth 16. The full keyspace holds {part['keys']:,} keys,
                 so each write causes an eviction."""),
            *costs(part, [("Full", "Below the limit")])]


def cache_large(part: Result) -> Blocks:
    peaks = " and ".join(f"{size / MIB:,.0f}" for size in part["peak_bytes"].values())
    return [text(f"""Two single nodes with `{part['flags']}` and `allkeys-lru` get new keys with {part['value_bytes']} random digits, at depth
                 16. One is full at a `MAXSIZE` of {part['limit'] / MIB:,.0f} MiB. The other has had as many writes, and evicts nothing.
                 A round writes a tenth of that size, and its CPU time includes the compactions that follow.
                 Largest resident sets: {peaks} MiB."""),
            *comparison(part, None)]


def cache_shards(part: Result) -> Blocks:
    names = "Torc", "Redis"
    rows = [[layout, *(f"{row[name]['hits']:.1%}" for name in names), *(f"{row[name]['keys']:,.0f}" for name in names)]
            for layout, row in part["rows"].items()]
    return [text(f"""The same Zipf load, with {part['keys']:,} keys and the exponent {part['exponent']}, runs on four shards.
                 A hash tag puts some of the keys into one shard."""),
            table(["Keys with the tag", *(f"Hits, {name}" for name in names), *(f"Keys, {name}" for name in names)], rows)]


def cache_disk(part: Result) -> Blocks:
    rows = [[f"`{row['flags']}`", *(f"{row[name] / MIB:,.0f}" for name in ("limit", "written", "log", "rocks"))] for row in part["rows"]]
    return [text(f"""One client writes new keys with {part['value_bytes']:,} random characters to a single node with `allkeys-lru`.
                 The table has the most space that the commit log and the store took, in MiB."""),
            table(["Flags", "`MAXSIZE`", "Written", "Log", "Store"], rows)]


def long_commands(part: Result) -> Blocks:
    rows: dict[str, dict[str, str]] = {}
    for one in part["rows"]:
        cell = f"{one['size']:,} in {one['full_ms']:,.0f} ms ({one['full_ms'] / one['tenth_ms']:.1f})"
        rows.setdefault(one["title"], {})[one["keys"]] = cell
    layouts = list(dict.fromkeys(one["keys"] for one in part["rows"]))
    return [text("""Three nodes with default settings run one command. A cell has its size and CPU time. In parentheses is the ratio
                 to the time at a tenth of that size: 10 means linear time."""),
            table(["Command", *layouts], ([title, *(cells[name] for name in layouts)] for title, cells in rows.items()))]


def edits(part: Result) -> Blocks:
    rows = ([one["title"], one["server"], f"{one['nodes']}", f"{one['short_us']:,.1f}", f"{one['long_us']:,.1f}",
             f"{one['long_us'] / one['short_us']:.1f}"] for one in part["rows"])
    return [text(f"""One client changes random bits of a bitmap, at depth {part['depth']}. CPU time is that of all nodes for one request,
                 including its share of a new connection for each pipeline.
                 On three nodes Torc runs as one Redis, and the others have two asynchronous replicas."""),
            table(["Request", "Server", "Nodes", "CPU µs, 1 kB", "CPU µs, 12 MB", "Ratio"], rows, labels=2)]


def huge_key(part: Result) -> Blocks:
    def neighbour(when: str) -> str:
        return f"{part[when]['p99']:.1f} / {part[when]['max']:.1f} ms"

    count = part["elements"]
    return [text(f"""A single node with `{part['flags']}` gets one {part['kind']} of {count:,} elements with values of 100
                 bytes, which is then deleted. The neighbor is `torc bench {part['neighbour']}`."""),
            table(["Measurement", "Result"], [
                ["fill", f"{count / part['fill_s']:,.0f} elements/s, {part['fill_cpu_s'] / count * 1e6:.1f} CPU µs each"],
                ["largest resident set", f"{part['peak_bytes'] / MIB:,.0f} MiB"],
                ["`DEL`", f"{part['delete_ms']:.1f} ms"],
                ["neighbor's p99 / max before `DEL`", neighbour("before")],
                ["neighbor's p99 / max during and after `DEL`", neighbour("during")],
                ["cold tier before `DEL`", f"{part['disk_bytes'] / MIB:,.0f} MiB"],
                [f"cold tier {part['reclaim_s']:.0f} s after `DEL`", f"{part['disk_left_bytes'] / MIB:,.0f} MiB"]])]


def etcd_api(part: Result) -> Blocks:
    if not part["cases"]:
        return ["It needs etcd and its Go client, which were not installed."]
    before, after = (f"{size / 1024:,.0f} KiB" for size in part["deaf_bytes"])
    return [text("""Three nodes of each serve etcd's Go client (`bench/etcd/load.go`), which connects to the leader. Reads are
                 linearizable. A Txn compares a key's revision and puts it. In the row of watchers a request is one event at one
                 watcher, while ten clients write. Puts and reads of one key are under [Three nodes](#three-nodes)."""),
            *comparison(part, "load"),
            text(f"""With a watcher that never reads, Torc's nodes held {before} of responses after half of {part['deaf_puts']:,}
                 puts of 64 KiB, and {after} after all.""")]


def huge_etcd(part: Result) -> Blocks:
    rows = ([*(f"{one[name] / MIB / 1024:,.1f}" for name in ("bytes", "end_bytes")), f"{one['per_s']:,.0f}", f"{one['p99_ms']:.1f}",
             f"{one['peak_bytes'] / MIB:,.0f}", f"{one['elections']}"] for one in part["sizes"])
    single = "" if part["replicas"] > 1 else """The store has one replica, since the disk could not hold three. So the elections are
                                             those of the other partitions, which a stall of its node would cause."""
    return [text(f"""Three nodes with `{part['flags']}` are filled through the etcd port. At each size `load {part['command']}`
                 overwrites keys twice. The second run is measured, while compaction frees the versions that the first has replaced.
                 Each figure is measured once. Elections are counted from the start of the filling. {single}"""),
            table(["GiB of values", "GiB with old versions", "Puts/s", "p99 ms", "Largest resident set of a node, MiB", "Elections"],
                  rows, labels=0)]


SECTIONS: dict[str, tuple[str, typing.Callable[[Result], Blocks]]] = {
    "headline": ("Headline", headline), "sweep": ("Ordinary commands", sweep),
    "shards": ("Several shards", shards), "values": ("Absent keys and large values", values),
    "disk-writes": ("Bytes written to disk", disk_writes), "export": ("Export", export),
    "loads": ("Durability, TLS and scripts", other_loads), "cluster": ("Three nodes", three_nodes),
    "replication": ("The cost of replication", replication), "transactions": ("Transactions across partitions", transactions),
    "layouts": ("Ways to run three nodes", layouts), "idle": ("Idle clusters", idle), "nodes": ("From 3 to 30 nodes", by_nodes),
    "failover": ("Failover", failover), "memory": ("Memory and restart", memory),
    "latency": ("Tail latency", tail_latency), "operations": ("Backups", operations),
    "types": ("Collections", types), "trees": ("Pipelined writes of collections", trees), "beyond": ("Beyond memory", beyond_memory),
    "large": ("One large key", large_key), "queues": ("Job queues", queues),
    "cluster-queues": ("Job queues on three nodes", cluster_queues), "similar-jobs": ("Similar jobs in a script", similar_jobs),
    "one-redis": ("Three nodes as one Redis", one_redis),
    "spreading": ("Spreading a home", spreading), "move": ("A migration from Redis", move),
    "move-cluster": ("A migration from a cluster", move_cluster), "siblings": ("Siblings", siblings),
    "feed": ("The change feed", feed), "long": ("Long commands", long_commands), "edits": ("Edits of a long string", edits),
    "cache": ("A keyspace that evicts", cache), "cache-large": ("A cache of ten times the memory", cache_large),
    "cache-shards": ("Eviction on uneven shards", cache_shards),
    "cache-disk": ("The disk space of a cache", cache_disk),
    "etcd": ("etcd's API", etcd_api), "huge-etcd": ("An etcd store larger than memory", huge_etcd),
    "huge-list": ("A list larger than memory", huge_key), "huge-hash": ("A hash larger than memory", huge_key)}
IN_MANUAL = ("headline", "cluster", "layouts", "failover", "queues", "cluster-queues", "move", "move-cluster", "cache", "cache-large", "cache-disk")
SHORT = "headline", "shards", "values", "disk-writes", "export", "replication", "idle"
ON_REQUEST = "huge-etcd", "huge-list", "huge-hash"  # they take too long for every run, and have no peer


def setup(machine: Result) -> Blocks:
    return [f"Machine: {machine['cores']} cores ({machine['processor']}), {machine['memory_bytes'] / MIB / 1024:.0f} GiB, "
            f"Linux {machine['linux']}, {machine['file_system']}.",
            f"Peers: {', '.join(map(' '.join, machine['versions'].items()))}.",
            f"Commit: `{machine.get('commit', 'unknown')}`."]


def facts(line: str) -> set[str]:
    """The items of a line of setup()."""
    return set(re.split("[:,] ", line.removesuffix(".")))


def with_origin(body: Blocks, origin: Blocks) -> Blocks:
    """Ends a section with its origin, in the paragraph on its rounds if that is the last."""
    end = -1 if body[-1].startswith(("Load:", "Rounds:")) else len(body)
    return [*body[:end], text(" ".join(body[end:] + origin))] if origin else body


def table_rows(section: str) -> list[list[str]]:
    return [line[2:-2].split(" | ") for line in section.splitlines() if line.startswith("| ")]


def cell(section: str, row: str, column: str) -> str:
    """Reads the first table of a section, by patterns for the row's label and the column's head. Empty if there is no such cell."""
    lines = table_rows(section)
    return next((value for line in lines[1:] if re.fullmatch(row, line[0])
                 for head, value in zip(lines[0], line) if re.fullmatch(column, head)), "")


def link(title: str, heading: str) -> str:
    return f"[{title}](#{re.sub('[^a-z0-9 ]', '', heading.lower()).replace(' ', '-')})"


def with_quotes(sections: dict[str, str]) -> str:
    """Returns the headline with a table of other sections' rows. It reads their text, since they may be from earlier runs."""
    def quote(title: str, name: str, row: str, ours: str, peer: str) -> list[str]:
        return [title, name, *(cell(sections[name], row, column) for column in (ours, peer, f"{ours}÷{peer}"))]

    def kill(row: str) -> str:
        return cell(sections["failover"], row, "Median s")

    quotes = [quote(SYNCED_WRITES, "cluster", "write, 200 clients", "strong", "etcd"),
              quote("Linearizable reads/s of 200 Redis clients, against etcd with its Go client", "cluster", "read, 200 clients", "strong", "etcd"),
              quote("Puts/s through etcd's API and client, against etcd", "cluster", "write, 200 clients", "etcd API", "etcd"),
              quote("BullMQ jobs/s in one partition, against one server", "cluster-queues", "BullMQ, `PARTITIONS 1`", "Torc", "peer"),
              quote("BullMQ jobs/s with spread keys, against one server", "cluster-queues", "BullMQ, spread keys", "Torc", "peer"),
              ["Failover: seconds until writes succeed, against etcd", "failover", kill("strong, .* clients.*"), kill("etcd.*"), ""],
              ["Failover with `redis-mode standalone`: seconds, against etcd", "failover", kill("`redis-mode.*"), kill("etcd.*"), ""],
              ["Failover: seconds for a pipeline to all partitions", "failover", kill("strong, one pipeline.*"), "", ""]]
    rows = [[link(title, SECTIONS[name][0]), *cells] for title, name, *cells in quotes if cells[0]]
    first, *others = re.sub(rf"\n\n{re.escape(QUOTED)}\n(\n\|.*)+", "", sections["headline"]).split("\n\n")
    return "\n\n".join([first, *([QUOTED, table(["Three nodes", "Torc", "Peer", "Torc÷peer (range)"], rows)] if rows else []), *others])


def introduction() -> str:
    return text("""Each section is one run, so compare figures only within a section. For rates a ratio above 1 is better, and for
                times one below 1. [Method](#method) explains the columns. To measure your own deployment, use
                [`torc bench`](../operations/measure.md). In the source tree, `bench/RESULTS.md` has further measurements, each
                section's rounds, and the commands that repeat them.""")


def results_introduction() -> str:
    return text("""These measurements guard against regressions. The manual's [benchmarks](BENCHMARKS.md) have the main results, and
                the [method](#method). Each section is one run with its own load, so compare figures only within a section. For
                example, `HSET` goes to a hash of 100,000 fields without a pipeline in "Collections", to one that grows from nothing in
                "Pipelined writes of collections", and to one of 10,000,000 fields in "One large key".""")


def method() -> Blocks:
    return ["## Method",
            text("""Servers take turns in rounds, in rotating order. Each round gives one ratio of two servers; a table shows the median
                 of these ratios, and their range. In a row with one ratio, the rates are those of the round with the median ratio.
                 Otherwise a rate is the median of that server's rounds, so dividing two rates need not give the ratio.
                 If the range includes 1, the run shows no
                 clear difference. The column "peer" is the better of Redis and Valkey in that row."""),
            text(""""CPU µs" is the CPU time a request of all nodes and threads, in the order of the columns. Times and their ratios use
                 the mean, so that a flush in one round counts. Tables headed "CPU µs a request" use `redis-benchmark` unless stated.
                 A load has 50 clients unless
                 stated, and its depth is the number of requests that each pipelines. A run saves each load's arguments and each
                 server's rounds in `build/bench/results.json`. Unless stated, the headline uses `redis-benchmark` for `ZADD` and
                 `MSET`, and `torc bench` for the rest. Options that are not stated have the tool's defaults."""),
            text("""Servers and the load generator share the cores and talk over loopback. The generator can be the limit, and the
                 nodes of a cluster compete for the cores and the disk."""),
            text("""Unless a section says otherwise, single servers log every write and sync the log once a second (`everysec`). Redis and Valkey
                 run with `--appendonly yes --save ""`, without extra I/O threads and, in their favor, without automatic AOF
                 rewrites.""")]


def repetition() -> Blocks:
    return ["## Repeat a measurement",
            text("""The peers are the newest `redis-server`, `valkey-server` and `kvrocks` on `PATH`, and the first `etcd`. A run that
                 writes these pages requires Redis 8 and Valkey 9.1 or later, and for their sections Kvrocks and etcd. `make bench` installs
                 Debian's etcd and its Go client, and conda-forge has the others:"""),
            """    for peer in redis-server valkey-server kvrocks; do
        micromamba create -y -p ~/peers/$peer -c conda-forge $peer
        PATH=$PATH:~/peers/$peer/bin
    done
    make bench                                                # both pages
    make bench ARGS=--resume                                  # the parts that an interrupted run has not finished
    make bench ARGS="--only headline --update --within 720"   # the headline, in twelve minutes""",
            text(f"""`--only PART` measures one section, and `--short` takes two short rounds of the main ones. Both leave the pages
                 alone, unless `--update` is given. `--round SECONDS` changes the length of most rounds. The parts of
                 the manual, in the order of its sections: {', '.join(f'`{name}`' for name in SECTIONS if name in IN_MANUAL)}. Those of this
                 page: {', '.join(f'`{name}`' for name in SECTIONS if name not in IN_MANUAL)}.
                 The last three run only when they are named: they put 20 GiB
                 into 2 GiB of memory, and 100,000,000 elements into 1 GiB.""")]


def from_bench(words: str) -> str:
    """Rewrites links for bench/RESULTS.md. Its charts are beside it."""
    def target(found: re.Match[str]) -> str:
        return posixpath.normpath("../docs/reference/" + ("BENCHMARKS.md" if found[0].startswith("#") else "") + found[0])

    return re.sub(r"(?<=\]\()(?!images/)[^)]+", target, words)


def sections_of(page: str) -> dict[str, str]:
    return dict(section.strip().split("\n\n", 1) for section in page.split("\n## ")[1:])


def assemble(top: Blocks, setting: Blocks, sections: Blocks) -> str:
    headings = re.findall(r"^## (.*)", "\n".join(sections), re.MULTILINE)
    contents = text("Contents: " + "; ".join(link(heading, heading) for heading in headings) + ".")
    return "\n\n".join([*top, contents, *setting, *sections]) + "\n"


def pages(results: Result, earlier_manual: str = "", earlier_results: str = "") -> tuple[str, str]:
    """Returns BENCHMARKS.md and RESULTS.md. Sections that were not measured are copied from the earlier pages, whose machine, peers and
    commit then stay those of both."""
    machine = results["machine"]
    kept = sections_of(earlier_manual) | sections_of(earlier_results)
    rounds = dict(re.findall(r"^- \*\*(.*)\.\*\* (.*)", kept.get(ROUNDS, ""), re.MULTILINE))
    usual = re.findall(r"^- (.*)", earlier_manual.split("\n## ")[0], re.MULTILINE) or setup(machine)
    origin = [line for line in setup(machine) if not any(facts(line) <= facts(stated) for stated in usual)]
    sections = {}
    for name, (heading, section) in SECTIONS.items():
        if part := results["parts"].get(name):
            body = section(part)
            if name in IN_MANUAL and body[-1].startswith(("Load:", "Rounds:")):
                rounds[heading] = " ".join(body.pop().split())
            own = [line for line in origin if name not in ON_REQUEST or not line.startswith("Peers:")]
            words = "\n\n".join(with_origin(body, own))
            sections[name] = words if name in IN_MANUAL else from_bench(words)
        elif heading in kept or name not in ON_REQUEST:
            sections[name] = kept.get(heading, UNMEASURED)
    sections["headline"] = with_quotes(sections)
    notice = [WRITTEN, *(["**This is a trial with `--quick` or `--scale`. Its figures mean nothing.**"] if results["quick"] else [])]
    setting = ["Unless a section says otherwise:", "\n".join(f"- {line}" for line in usual)]
    if absent := [name for name in ("Valkey", "Kvrocks", "etcd") if name not in "".join(usual + origin)]:
        setting.append(text(" ".join(f"{name} was not installed for the latest run." for name in absent)))
    manual, others = ([f"## {SECTIONS[name][0]}\n\n{body}" for name, body in sections.items() if (name in IN_MANUAL) == wanted]
                      for wanted in (True, False))
    first, *further = re.split(r"\n\n(?=## )", BY_HAND.read_text(encoding="utf-8").strip())
    if lines := [f"- **{heading}.** {rounds[heading]}" for heading, _ in SECTIONS.values() if heading in rounds]:
        further.append(f"## {ROUNDS}\n\n" + "\n".join(lines))
    return (assemble(["# Benchmarks", *notice, introduction()], setting, [*manual, first, *method()]),
            assemble(["# Further measurements", *notice, from_bench(results_introduction())], setting, [*others, *further, *repetition()]))


def readme(benchmarks: str, earlier: str) -> str:
    """Replaces the text between the README's markers with some wins and losses of the page's headline, if that is complete."""
    top, section, *_ = benchmarks.split("\n## ")
    if UNMEASURED in section or INCOMPLETE in section:
        return earlier
    rows = [[load, cells[0], cells[3]] for load, *cells in table_rows(section) if load in README_ROWS]
    rows += [["Three nodes: synced writes, 200 clients", "etcd", cells[2]] for load, *cells in table_rows(section) if SYNCED_WRITES in load and cells[2]]
    cores = re.findall(r"Machine:\s(\d+)", top + section)[-1]
    blocks = [table(["Load", "Peer", "Throughput, Torc÷peer (range)"], rows, labels=2),
              text(f"""Above 1, Torc is faster. Clients and servers share {cores} cores. On three nodes Torc and etcd reply when a majority
                   has synced a write, while the other peer waits for no replica. [All benchmarks](docs/reference/BENCHMARKS.md) include
                   job queues, failover and data beyond memory.""")]
    return "\n\n".join([earlier.partition(README_BEGIN)[0] + README_BEGIN, *blocks, README_END + earlier.partition(README_END)[2]])
