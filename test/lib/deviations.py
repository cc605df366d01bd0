"""The allowed deviations from Redis: test/diff/deviations.toml, and docs/reference/deviations.md made from it.

An entry allows a difference only when its patterns match the command, Redis' reply and Torc's reply. An
entry that no script of a whole run needed is out of date, and the suite fails for it.
"""

import collections
import os
import re
import tomllib

import names
import normalise

TABLE = os.path.join(names.ROOT, "test", "diff", "deviations.toml")
PEERS = os.path.join(names.ROOT, "test", "diff", "current", "peers.toml")
DOC = os.path.join(names.ROOT, "docs", "reference", "deviations.md")

HEAD = """# Differences from Redis

Torc's [commands](commands.md) reply as in Redis 7.0, or [as in 7.4](redis-versions.md), byte for byte, except as listed here.
That includes error messages. For example, a cluster takes keys of different slots in one command, and `WAIT` does not wait:

```console
$ torc MSET colour blue size large
OK
$ torc WAIT 2 0
(integer) 1
```

These differences are the most likely to break a program:

- **Missing features.** Modules, Redis' replication (`REPLICAOF`, `SYNC`, `MIGRATE`) and its debugging (`SCRIPT DEBUG`, `PFDEBUG`) get an error.
- **[Limits](limits.md).** By default a script or a command on a collection is aborted without effect after 5 s. A key may have 64 KiB, and
  a value 64 MiB. The writes, replies and keys of a request are limited too, as are [its arguments](protocol.md#requests).
- **Commands on all keys.** `KEYS` and `SCAN` are refused inside `MULTI`. In a cluster's scripts without `PARTITIONS 1` they need [a fixed prefix](scripts.md#listing-keys). No script may call `DBSIZE` or `FLUSHDB`.
- **Atomicity and order.** In a cluster `MGET` and `DEL` are [not atomic across partitions](guarantees.md#other-commands-over-many-keys). Pipelined
  commands on different keys [may be reordered](guarantees.md#atomicity-and-order). Use `MULTI` where that matters.
- **Failover.** A write can get [`-UNCERTAIN`](guarantees.md#what-an-error-means): it may or may not have been applied.
- **Eviction and expiry.** With persistence only a keyspace's [size limit](../develop/cache.md) evicts keys, and a key that is only on disk sends no `expired` event.

Some output varies by nature and may also differ: the order of `KEYS`, `SCAN`, sets and large hashes, fields of `INFO`, `COMMAND` and
`CLIENT LIST` that no tool reads, `DUMP` payloads, sizes in `MEMORY`, process ids, times, and error messages that name
the product.

[etcd's API](etcd.md#limits) has the differences from etcd.
"""

# The page's sections, by the `topic` of their entries: the heading, and the differences that other pages describe.
TOPICS = {
    "clusters": ("Clusters", """A node leads some partitions and is a replica of others, so `CLUSTER SLOTS` shows it as a master and as a replica.
Each node answers `DBSIZE`, `KEYS`, `SCAN`, `RANDOMKEY` and `FLUSHALL` for the whole cluster: see [cluster clients](protocol.md#clients-of-redis-cluster)."""),
    "keys": ("Keys", ""),
    "transactions": ("Transactions", "In a cluster, `WATCH` [can miss a key that was created and deleted again](guarantees.md#transactions)."),
    "collections": ("Collections and blocking commands", ""),
    "streams": ("Streams", ""),
    "scripts": ("Scripts and functions", """A long script is [aborted](scripts.md#errors-and-limits), so nobody gets `-BUSY`. See also [what a script can call](scripts.md#what-a-script-can-call),
[listing keys](scripts.md#listing-keys), and the size and variables of [function libraries](scripts.md#functions)."""),
    "messages": ("Pub/sub and notifications",
                 "Names and queues have [limits](changes.md#limits-of-pubsub), and `expired` [may be missing](changes.md#keyspace-notifications)."),
    "server": ("Administration and statistics",
               "[`MONITOR`](status.md#watch-commands) and [`WAITAOF`](redis-versions.md#waitaof) differ too."),
    "versions": ("Newer versions of Redis", ""),
}


class Deviation:
    def __init__(self, entry):
        self.name = entry["name"]
        self.match_command = re.compile(entry["match_command"].encode("latin-1"), re.I | re.S)
        self.match_redis = re.compile(entry["match_redis"].encode("latin-1"), re.S)
        self.match_torc = re.compile(entry["match_torc"].encode("latin-1"), re.S)
        self.only = re.compile(entry["only"].encode("latin-1")) if "only" in entry else None
        # A deviation that only some seeds meet can't be asked to appear in every run.
        self.rare = entry.get("rare", False)
        self.peer = re.compile(entry.get("peer", ""))
        self.normaliser = entry.get("normaliser")
        self.sorts_maps = entry.get("sorts_maps", False)  # the pairs of RESP3 maps may come in any order
        self.used = 0

    def allows(self, command, redis, torc):
        if self.sorts_maps and self.match_command.search(command):
            redis, torc = map(normalise.sorted_maps, (redis, torc))
        if self.only and not normalise.equal(self.only.sub(rb"\1", redis), self.only.sub(rb"\1", torc)):
            return False
        if self.normaliser and not normalise.equal(redis, torc, self.normaliser):
            return False
        return bool(self.match_command.search(command) and self.match_redis.search(redis)
                    and self.match_torc.search(torc))


class Table:
    def __init__(self, text=None, peer="redis 7.0", way=None):
        self.peer = peer
        with open(PEERS, "rb") as file:
            peers = tomllib.load(file)
        self.changes = [Deviation(collections.defaultdict(str, entry)) for entry in peers["change"] if entry.get("way", way) == way]
        self.withheld = [entry for entry in peers["withheld"] if re.match(entry["peer"], peer)]
        if text is None:
            with open(TABLE, "rb") as file:
                text = file.read().decode()
        document = tomllib.loads(text)
        self.entries = [Deviation(entry) for entry in document.get("deviation", [])]
        # "unseen" is what a comparison of replies does not meet: told, but with no pattern to allow anything.
        self.told = document.get("deviation", []) + document.get("unseen", [])

    def allow(self, args, redis, torc):
        """The first entry that allows this difference, or None."""
        line = b" ".join(args)
        for entry in self.entries + self.changes:
            if entry.peer.match(self.peer) and entry.allows(line, redis, torc):
                entry.used += 1
                return entry
        return None

    def withholds(self, args):
        return any(re.search(entry["command"].encode(), b" ".join(args), re.I) for entry in self.withheld if "command" in entry)

    def why_withheld(self, script):
        return next((entry["reason"] for entry in self.withheld if re.fullmatch(entry.get("script", ""), script.name)), None)

    def unused(self):
        return [entry.name for entry in self.entries if not entry.used and not entry.rare and entry.peer.match(self.peer)]

    def document(self):
        def cell(text):
            return " ".join(text.split()).replace("|", "\\|")

        def first_name(entry):
            return re.findall(r"`(?!redis-version)([A-Za-z][^`]*)`|$", entry["command"])[0].lower()

        rows = {topic: "" for topic in TOPICS}
        for entry in sorted(self.told, key=first_name):
            rows[entry["topic"]] += "| %s | %s | %s | %s |\n" % tuple(cell(entry[name]) for name in ("command", "redis", "torc", "reason"))
        return HEAD + "".join("\n## %s\n\n%s| Command | Redis | Torc | Reason |\n|---|---|---|---|\n%s" % (heading, links and links + "\n\n", rows[topic])
                              for topic, (heading, links) in TOPICS.items())
