"""Turns the raw figures of a run into docs/BENCHMARKS.md. The text states methods only, so it holds whatever the figures are."""
import re
import statistics
import textwrap
import typing

from parts import Figures, Result

MIB = 1 << 20
Blocks = list[str]  # paragraphs, tables and commands


def median(rounds: list[Figures], figure: str = "per_s") -> float:
    return statistics.median(one[figure] for one in rounds)


def text(words: str) -> str:
    """A paragraph. No line breaks inside `code`."""
    words = re.sub("`.*?`", lambda code: code[0].replace(" ", "\0"), " ".join(words.split()))
    return textwrap.fill(words, 130, break_long_words=False, break_on_hyphens=False).replace("\0", " ")


def table(head: list[str], rows: typing.Iterable[list[str]], labels: int = 1) -> str:
    """The columns after the first `labels` hold numbers."""
    rule = "|" + "---|" * labels + "--:|" * (len(head) - labels)
    first, *others = ("| " + " | ".join(row) + " |" for row in (head, *rows))
    return "\n".join([first, rule, *others])


def comparison(part: Result, program: str | None = "torc bench") -> Blocks:
    """A row for each case: requests a second, the first server's ratio to each other one, and CPU time."""
    first, *others = names = list(part["cases"][0]["rounds"])
    rows, spread = [], 0.0
    for case in part["cases"]:
        rounds = case["rounds"]
        rate = {name: median(rounds[name]) for name in names}
        spread = max(spread, *(abs(one["per_s"] / rate[name] - 1) for name in names for one in rounds[name]))
        rows.append([case["title"], f"`{case['command'].removesuffix(part['common']).strip()}`", *(f"{rate[name]:,.0f}" for name in names),
                     *(f"**{rate[first] / rate[name]:.2f}**" for name in others),
                     "/".join(f"{median(rounds[name], 'cpu_us'):.1f}" for name in names)])
    head = ["Load", "Arguments", *names, *(f"{first}÷{name}" for name in others), "CPU µs"]
    command = f"Command: `{program} ARGUMENTS {part['common']}`." if program else ""
    return [table(head, rows, labels=2),
            text(f"{command} Rounds: {len(rounds[first])}; the largest deviation from a median is {spread:.0%}.")]


def standalone(part: Result) -> Blocks:
    return ["![Requests a second of GET and SET, as in the table below](images/speed.svg)",
            text("""All servers log every write and sync the log once a second. Torc has one shard. The others run with
                 `--appendonly yes --save ""` and, in their favor, without automatic AOF rewrites. [Tail latency](#tail-latency)
                 shows what rewrites and Torc's flushes cost."""),
            *comparison(part)]


def costs(part: Result, ratios: list[tuple[str, str]]) -> Blocks:
    """A row for each case: each server's CPU time and wake-ups a request, and these ratios of CPU time."""
    names, rows, spread = list(part["cases"][0]["rounds"]), [], 0.0
    for case in part["cases"]:
        rounds = case["rounds"]
        cpu = {name: statistics.mean(one["cpu_us"] for one in rounds[name]) for name in names}
        spread = max(spread, *(abs(one["cpu_us"] / cpu[name] - 1) for name in names for one in rounds[name]))
        rows.append([case["title"], *(f"{cpu[name]:,.2f}" for name in names), *(f"**{cpu[a] / cpu[b]:.2f}**" for a, b in ratios),
                     "/".join(f"{median(rounds[name], 'wakeups'):.3f}" for name in names)])
    return [table(["CPU µs a request", *names, *map("÷".join, ratios), "Wake-ups a request"], rows),
            text(f"""Lower is better. The load is `redis-benchmark` with 50 clients (`bench/costs.py`). CPU time is the mean of
                 {len(rounds[names[0]])} rounds, so that a flush in one of them counts. The largest deviation from a mean is {spread:.0%}.""")]


def first_to_others(part: Result) -> list[tuple[str, str]]:
    first, *others = part["cases"][0]["rounds"]
    return [(first, name) for name in others]


def shards(part: Result) -> Blocks:
    return [text(f"""Standalone servers with 1, 4 and 16 shards have {part['keys']:,} values of 100 bytes.
                 [Cores and shards](operations/install.md#cores-and-shards) says what follows for larger machines.
                 `bench/instructions.py --shards 4` counts instructions instead of time."""),
            *costs(part, [(name, first) for first, name in first_to_others(part)])]


def values(part: Result) -> Blocks:
    resident = ", ".join(f"{name} {size / MIB:,.0f} MiB" for name, size in part["resident_bytes"].items())
    return [text(f"""The servers are set up as under [Standalone](#standalone), and get {part['keys']:,} small keys. Torc is then
                 restarted, so that its cold tier has them too. `INCR` goes to as many other keys. Large values overwrite 100 MB of each size
                 with over 1 GiB, which causes a flush. `PING` shows what any request costs."""),
            *costs(part, first_to_others(part)),
            text(f"Resident memory {part['rest_s']} s after these loads: {resident}.")]


def disk_writes(part: Result) -> Blocks:
    return [text(f"""A server with `{part['flags']}` gets {part['keys']:,} random values of {part['value_bytes']:,} bytes, without overwrites.
                 Until it is idle again it writes **{part['written_bytes'] / part['keys'] / part['value_bytes']:.1f}** bytes to disk for each byte
                 stored: log, flushes and compactions, as `write_bytes` of `/proc/PID/io` counts them.""")]


def export(part: Result) -> Blocks:
    rows = ([f"{one['keys']:,}", f"{one['export_s']:.2f}", f"{one['backup_s']:.2f}", f"**{one['export_s'] / one['backup_s']:.1f}**"]
            for one in part["rows"])
    return [text(f"A standalone server with `{part['flags']}` has values of 100 bytes. Its files are in the page cache."),
            table(["Keys", "`torc export` s", "`torc backup create` s", "export÷backup"], rows, labels=0)]


def replication(part: Result) -> Blocks:
    other = f"The other build is `{part['other']}`." if part["other"] else "`--other-torcd` adds another build."
    return [text(f"""All clients connect to one of three nodes with default settings, and write 100 bytes to {part['keys']:,} keys. An
                 `MSET` is a transaction over the partitions of its keys. The figures are the sums of all nodes. {other}"""),
            *costs(part, first_to_others(part))]


def idle(part: Result) -> Blocks:
    rows = ([f"{one['nodes']}", f"{one['partitions']:,}", f"{one['bytes'] / 1000:,.0f}", f"{one['cores']:.1%}", f"{one['wakeups']:,.0f}",
             f"{one['resident_bytes'] / MIB:.0f}"] for one in part["rows"])
    return [text(f"""Empty clusters with one shard a node are watched for {part['seconds']} s. Traffic is all that crosses the loopback
                 interface, headers included. All but memory are sums over the nodes."""),
            table(["Nodes", "Partitions", "kB/s", "Share of a core", "Wake-ups/s", "Resident MiB a node"], rows, labels=0)]


def other_loads(part: Result) -> Blocks:
    return [text("""With `fsync always` (`appendfsync always` for the others), every reply waits for a sync. The script calls `INCR`
                 and `EXPIRE`; its row shows the whole command."""),
            *comparison(part)]


def three_nodes(part: Result) -> Blocks:
    return [text("""A write is acknowledged when two of three nodes have synced it (`fsync always`). The columns are a strong
                 keyspace, a [quorum keyspace](keyspaces.md) and etcd. Strong reads and etcd's reads are linearizable. Their
                 clients connect to the leaders; going through another node adds a hop. etcd is loaded through its Go client
                 (`bench/etcd/load.go`). CPU time is the sum of all nodes."""),
            *comparison(part)]


def failover(part: Result) -> Blocks:
    rows = ([name, *(f"{took:.2f}" for took in (statistics.median(times), min(times), max(times)))]
            for name, times in part["seconds"].items())
    return [text(f"""One of three nodes with default settings is killed with `kill -9`; for etcd it is the leader. The time runs until
                 a surviving node has acknowledged all writes of the row. Each strong partition holds its own election, so the
                 slowest one counts. Kills: {part['kills']}."""),
            table(["Writes", "Median s", "Shortest s", "Longest s"], rows)]


def memory(part: Result) -> Blocks:
    rows = ([name, f"{one['key_bytes']:.0f}", f"{one['restart_s']:.1f}", f"{one['after']:.0%}"] for name, one in part["servers"].items())
    return [text(f"""`torc bench {part['command']}` fills a standalone server. Memory is the growth of the resident set. The server
                 is then killed with `kill -9`, started, and loaded again as soon as it answers. AOF rewrites are on. Torc reads
                 flushed keys from disk on demand, so it can answer before its cache is warm."""),
            table(["Server", "Bytes a key", "Answers after s", "GET rate then, of the rate before"], rows)]


def larger_than_memory(part: Result) -> Blocks:
    resident = {name: f"{size / MIB:,.0f} MiB" for name, size in part["resident_bytes"].items()}
    return [text(f"""Two Torc servers hold the same keys. The limited one has `{part['flags']}` and a resident set of
                 {resident['limited']}. The default one has {resident['default']}. The files are in the operating system's page
                 cache, so a read that reaches the device takes longer than shown."""),
            *comparison(part)]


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
    return [text(f"""The servers are set up as under [Standalone](#standalone). There are {part['elements']:,} small hashes of ten
                 fields. Each other load has one key, which starts with that many elements; the stream starts empty. `N` stands for
                 `__rand_int__`, and `VALUE` for 100 bytes. `SADD` finds its member there already."""),
            *comparison(part, "redis-benchmark")]


def large_key(part: Result) -> Blocks:
    rows = ([kind, name, f"{one['element_bytes']:.0f}", f"{one['delete_ms']:,.1f}"]
            for kind, servers in part["keys"].items() for name, one in servers.items())
    return [text(f"""A hash or a sorted set has {part['elements']:,} elements. Fields and members have 20 bytes, values 100, and
                 scores are random."""),
            *comparison(part, "redis-benchmark"),
            text("""Memory is the growth of the resident set during the fill. The time of `DEL` includes a new connection. Torc and
                 Valkey free the elements afterwards, in the background."""),
            table(["Type", "Server", "Bytes an element", "`DEL` ms"], rows, labels=2)]


def jobs(part: Result) -> str:
    rows = []
    for case in part["cases"]:
        rounds = case["rounds"]
        best = max(median(rounds[name]) for name in ("Redis", "Valkey") if name in rounds)
        rows += [[case["title"], name, f"{median(some):,.0f}", f"**{median(some) / best:.2f}**", f"{median(some, 'cpu_us'):,.0f}",
                  f"{median(some, 'log_bytes'):,.0f}"] for name, some in rounds.items()]
    return table(["Library", "Server", "Jobs/s", "÷ faster of Redis and Valkey", "CPU µs a job", "Logged bytes a job"], rows, labels=2)


def queues(part: Result) -> Blocks:
    return [text(f"""The servers are set up as under [Standalone](#standalone). A producer enqueues {part['at_once']} jobs at a time,
                 each with 100 bytes of data, and a worker takes as many. The libraries need more CPU than the servers, so they
                 limit the rates."""),
            jobs(part)]


def cluster_queues(part: Result) -> Blocks:
    return [text("""The same jobs run on three nodes with `fsync always`, in a database of [one partition](queues.md) and in a
                 default one. All clients connect to one node, which need not be the leader. The others are single servers with
                 `appendfsync always`. CPU time is the sum of all nodes, and the logged bytes are those of one."""),
            jobs(part)]


def siblings(part: Result) -> Blocks:
    return [text(f"""Three nodes with default settings have a quorum keyspace with [siblings](siblings.md) and a plain one, each with
                 {part['keys']:,} values of 100 bytes. A round reads or replaces each value once, without conflicts.
                 {part['clients']} clients of `bench/siblings.py` use all nodes, at depth {part['depth']}. CPU time is the sum of all
                 nodes."""),
            *comparison(part, None)]


def feed(part: Result) -> Blocks:
    rows = ([one["title"], *(f"{one[cursor]['p50']:.1f} / {one[cursor]['p99']:.1f}" for cursor in ("all", "key")),
             f"{one['catch_up']['per_s']:,.0f}", f"**{one['catch_up']['per_s'] / one['catch_up']['writes_per_s']:.2f}**",
             f"{one['catch_up']['cpu_us']:.1f}"] for one in part["cases"])
    return [text("""Servers with default settings take writes with a [history](changes.md) and without one. CPU time is the sum of
                 all nodes."""),
            *comparison(part),
            text(f"""The delay runs from sending a `SET` until a reader with `BLOCK` has its event, at {part['probes_per_s']} writes
                 a second; the table has its median and p99. To catch up, one reader takes the events of one more round of writes,
                 with `COUNT {part['count']}`, after a restart, which leaves them on disk. The files are in the page cache."""),
            table(["Servers", "Delay ms, all partitions", "Delay ms, `KEY`", "Catching up, events/s", "÷ writes/s", "CPU µs"], rows)]


def huge_key(part: Result) -> Blocks:
    def neighbour(when: str) -> str:
        return f"{part[when]['p99']:.1f} / {part[when]['max']:.1f} ms"

    count = part["elements"]
    return [text(f"""A standalone server with `{part['flags']}` gets one {part['kind']} of {count:,} elements with values of 100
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
                 watcher, while ten clients write. CPU time is the sum of all nodes."""),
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
                 Elections are counted from the start of the filling. {single}"""),
            table(["GiB of values", "GiB with old versions", "Puts/s", "p99 ms", "Largest resident set of a node, MiB", "Elections"],
                  rows, labels=0)]


SECTIONS: dict[str, tuple[str, typing.Callable[[Result], Blocks]]] = {
    "standalone": ("Standalone", standalone), "shards": ("Several shards", shards), "values": ("Absent keys and large values", values),
    "disk-writes": ("Bytes written to disk", disk_writes), "export": ("Export", export),
    "loads": ("Durability, TLS and scripts", other_loads), "cluster": ("Three nodes", three_nodes),
    "replication": ("The cost of replication", replication), "idle": ("Idle clusters", idle),
    "failover": ("Failover", failover), "memory": ("Memory and restart", memory), "disk": ("Data larger than memory", larger_than_memory),
    "latency": ("Tail latency", tail_latency), "operations": ("Backups", operations),
    "types": ("Collections", types), "large": ("One large key", large_key), "queues": ("Job queues", queues),
    "cluster-queues": ("Job queues on three nodes", cluster_queues), "siblings": ("Siblings", siblings),
    "feed": ("The change feed", feed),
    "etcd": ("etcd's API", etcd_api), "huge-etcd": ("An etcd store larger than memory", huge_etcd),
    "huge-list": ("A list larger than memory", huge_key), "huge-hash": ("A hash larger than memory", huge_key)}
SHORT = "standalone", "shards", "values", "disk-writes", "export", "replication", "idle"
ON_REQUEST = "huge-etcd", "huge-list", "huge-hash"  # they take too long for every run


def machine_line(machine: Result) -> str:
    return (f"Machine: {machine['cores']} cores ({machine['processor']}), {machine['memory_bytes'] / MIB / 1024:.0f} GiB, "
            f"Linux {machine['linux']}, {machine['file_system']}.")


def introduction(results: Result) -> Blocks:
    machine = results["machine"]
    versions = machine["versions"]
    absent = "".join(f" {name} was not installed and is left out." for name in ("Valkey", "etcd") if name not in versions)
    return ["# Benchmarks",
            "<!-- Written by bench/run. The text is in bench/report.py. -->",
            *(["**This is a trial with `--quick` or `--scale`. Its figures mean nothing.**"] if results["quick"] else []),
            text("`make bench` wrote this page. Each section is one run, with the versions that it names. To measure your own "
                 "deployment, use [`torc bench`](bench.md)."),
            text(machine_line(machine) + absent),
            text("""Servers and the load generator share these cores and talk over loopback. The generator can be the limit, and the
                 nodes of a cluster compete for the cores and the disk. Ratios and CPU time therefore carry over to other machines
                 better than absolute rates. Redis and Valkey run without extra I/O threads."""),
            text("""In the comparisons, servers take turns in short rounds, and a server's column is its median in requests a second.
                 A bold ratio below one means that the first server is slower. "CPU µs" is server CPU time a request, background
                 threads included, in the order of the columns. Depth is the number of requests that a client pipelines. Options
                 that are not shown have the defaults of `torc bench`.""")]


def page(results: Result, earlier: str = "") -> str:
    """Sections that were not measured are those of the earlier page."""
    blocks = introduction(results)
    kept = dict(section.strip().split("\n\n", 1) for section in earlier.split("\n## ")[1:])
    for name, (heading, section) in SECTIONS.items():
        if part := results["parts"].get(name):
            body = section(part)
            versions = (" ".join(one) for one in results["machine"]["versions"].items() if one[0] in "Torc" + "".join(body))
            blocks += [f"## {heading}", *body, f"Versions: {', '.join(versions)}."]
        elif heading in kept or name not in ON_REQUEST:
            blocks += [f"## {heading}", kept.get(heading, "This run did not measure it.")]
    blocks += ["## Repeat a measurement",
               text(f"""`make bench ARGS=--short` takes five minutes, for {', '.join(f'`{name}`' for name in SHORT)}.
                    `--only PART` repeats one section. Both leave this page alone, unless `--update` is given. The parts, in the order of the sections:
                    {', '.join(f'`{name}`' for name in SECTIONS)}. The last three run only when they are named: they put 20 GiB
                    into 2 GiB of memory, and 100,000,000 elements into 1 GiB. The newest Redis on `PATH` is measured, and Valkey
                    if it is there; conda-forge has both, as `redis-server` and `valkey-server`.""")]
    return "\n\n".join(blocks) + "\n"
