"""Collections for the backup suites: sample keys of all types, both small and as trees; a dump of a server's contents; clients that
move elements between lists; and the row format of BACKUP READ."""

import collections
import random
import struct

import load
from program import Client
from proxy import LyingProxy
from report import check, check_equal
from resp import encode, parse

TINY = ("--debug-tiny-nodes", "yes")  # some dozen elements make a tree of several levels
NEVER_MS = 4000000000000
READ = {b"string": ("GET",), b"hash": ("HGETALL",), b"set": ("SMEMBERS",), b"list": ("LRANGE", 0, -1),
        b"zset": ("ZRANGE", 0, -1, "WITHSCORES")}


def use(server, keyspace="0"):
    conn = server.connect(timeout_s=90)
    conn.must("KEYSPACE", "USE", keyspace)
    return conn


def fill(server, keyspace="0", large=150):
    """Writes 13 keys: each type as small:TYPE and large:TYPE, an empty stream, a tree with a TTL, and a string."""
    with use(server, keyspace) as conn:
        for size, count in ("small", 1), ("large", large):
            items = ["e%d" % n for n in range(count)]
            conn.must("HSET", size + ":hash", *(part for item in items for part in (item, keyspace + item)))
            conn.must("SADD", size + ":set", *items)
            conn.must("RPUSH", size + ":list", *items)
            conn.must("ZADD", size + ":zset", *(part for n, item in enumerate(items) for part in (n % 7 / 2, item)))
            conn.pipeline([("XADD", size + ":stream", "%d-1" % (n + 1), "f", item) for n, item in enumerate(items)])
        conn.must("XGROUP", "CREATE", "large:stream", "workers", 0)
        for consumer in "anna", "bert":
            conn.must("XREADGROUP", "GROUP", "workers", consumer, "COUNT", 20, "STREAMS", "large:stream", ">")
        conn.must("XACK", "large:stream", "workers", "3-1")
        conn.must("XGROUP", "CREATE", "empty", "waiting", "$", "MKSTREAM")
        conn.must("RPUSH", "expires", *range(large))
        for key in "expires", "small:hash":
            conn.must("PEXPIREAT", key, NEVER_MS)
        conn.must("SET", "string", "x")


def contents(server, keyspace="0", only=None):
    """Returns {key: (type, contents, expiry)}, of all keys or of those in `only`."""
    found = {}
    with use(server, keyspace) as conn:
        for key in conn.must("KEYS", "*"):
            if only is not None and key.decode() not in only:
                continue
            kind = conn.must("TYPE", key)
            command = ("XINFO", "STREAM", key, "FULL", "COUNT", 0) if kind == b"stream" else (READ[kind][0], key, *READ[kind][1:])
            found[key.decode()] = kind, conn.must(*command), conn.must("PEXPIRETIME", key)
    return found


def check_contents(server, want, what, keyspace="0"):
    got = contents(server, keyspace)
    check_equal(sorted(key for key in {*got, *want} if got.get(key) != want.get(key)), [], "keys that differ " + what)


# --- under load ---

LISTS = ["list%d" % n for n in range(6)]
ELEMENTS = 240


class Mover(load.Client):
    """Moves elements between lists of different partitions. Also creates and deletes a tree, to keep the sweep busy."""

    def __init__(self, node, number, pause_s):
        super().__init__(lambda: node.connect(timeout_s=90), pause_s)
        self.random, self.garbage, self.moves = random.Random(number), "garbage%d" % number, 0

    def step(self, conn):
        self.moves += type(self.call(conn, "LMOVE", *self.random.sample(LISTS, 2), "LEFT", "RIGHT")) is bytes
        if self.steps % 4 == 0:
            self.call(conn, *(("DEL", self.garbage) if self.steps % 8 else ("RPUSH", self.garbage, *range(100))))


def moving(cluster, pause_s=0):
    cluster.replies(0, [("RPUSH", key, *range(n, ELEMENTS, len(LISTS))) for n, key in enumerate(LISTS)])
    return load.Load(*(Mover(cluster.nodes[n % len(cluster.nodes)], n, pause_s) for n in range(3)))


def check_moved(server, store, *words):
    """Restores the backup, checks that the lists hold each element exactly once, and returns them."""
    with use(server) as conn:
        conn.must("FLUSHALL")
        Client(server)("backup", "restore", store, *words).expect(err="")
    found = contents(server)
    lists = [found[key][1] for key in LISTS if key in found]
    check_equal(sorted(int(element) for one in lists for element in one), list(range(ELEMENTS)), "the elements of all lists")
    return lists


# --- rows of BACKUP READ (src/common/wire/backup_row.h) ---

Row = collections.namedtuple("Row", "kind form space expire_ms key value")
ROW, PUT, DELETE, DECISION = 1, 2, 3, 4
STRING, HEAD, NODE = 0, 1, 2


def decode_rows(data):
    at = 0
    while at < len(data):
        first, space, expire_ms, key_len = struct.unpack_from("<BIQI", data, at)
        key, at = data[at + 17:at + 17 + key_len], at + 21 + key_len
        length, = struct.unpack_from("<I", data, at - 4)
        yield Row(first % 16, first // 16, space, expire_ms, key, data[at:at + length])
        at += length


def encode_rows(rows):
    return b"".join(struct.pack("<BIQI", row.kind + 16 * row.form, row.space, row.expire_ms, len(row.key)) + row.key +
                    struct.pack("<I", len(row.value)) + row.value for row in rows)


def backup_through(server, store, change, *words):
    """Backs up a small standalone server through a proxy that rewrites each page with change(place, b"ROWS" or b"LOCKS", rows). Returns
    the server's original rows: {place: rows}."""
    asked, given = [], {}

    def on_reply(raw):
        if asked[-1][:2] != [b"BACKUP", b"READ"]:
            return raw
        (more, data), _ = parse(bytearray(raw), 0)
        check(more == 0, "a partition has more than one page")
        place, part, rows = int(asked[-1][3]), asked[-1][4], list(decode_rows(bytes(data)))
        given[place] = rows
        return b"*2\r\n:0\r\n" + encode(encode_rows(change(place, part, rows)))[len(b"*1\r\n"):]

    with LyingProxy(server.port, on_request=asked.append, on_reply=on_reply) as proxy:
        Client(proxy)("backup", *(words[:1] or ["create"]), store, *words[1:]).expect(err="")
    return given


def without_a_node(key):
    """Returns a `change` function for backup_through() that drops one node of the key's tree."""
    def change(place, part, rows):
        objects = [row.value[3:19] for row in rows if row.form == HEAD and row.key == key]
        lost = [row for row in rows if row.kind == ROW and row.form == NODE and row.key[1:17] in objects][-1:]
        return [row for row in rows if row not in lost]
    return change
