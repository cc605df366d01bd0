"""Additions to sample.py for releases from 8b2e3ee4 on: small and large collections, a keyspace of one partition with a database
number, and a history. A cluster also has siblings and an etcd store.

These rows stay as they are, because the archives of test/data/released hold them.
"""

from report import check, check_equal, eventually
from resp import ErrorReply
from sample import EXPIRES_S

DATABASES = (7, 20)  # 20 is the keyspace of one partition
SIZES = (3, 2000)  # a collection in one row, and a tree
BATCH = 200
STREAM_ENTRIES_MAX = 300
VISITORS = 20
HISTORY_S = 366 * 86400
EVENTS = 50
SIBLINGS = [b"apples", b"pears"]
ETCD_KEY, ETCD_VALUES = b"/color", (b"blue", b"green")  # the values at revisions 2 and 3


def _value(i):
    return b"value %d " % i * (600 if i == 77 else 1 + i % 5)


def _write_collections(conn, size):
    for first in range(0, size, BATCH):
        batch = range(first, min(size, first + BATCH))
        conn.must("HSET", "hash%d" % size, *(word for i in batch for word in ("f%d" % i, _value(i))))
        conn.must("RPUSH", "list%d" % size, *map(_value, batch))
        conn.must("SADD", "set%d" % size, *batch)
        conn.must("ZADD", "zset%d" % size, *(word for i in batch for word in ("%d.5" % i, "m%d" % i)))
    stream = "stream%d" % size
    for i in range(min(size, STREAM_ENTRIES_MAX)):
        conn.must("XADD", stream, "%d-0" % (i + 1), "f", _value(i))
    conn.must("XGROUP", "CREATE", stream, "g", 0)
    conn.must("XREADGROUP", "GROUP", "g", "worker", "COUNT", 2, "STREAMS", stream, ">")


def write(conn):
    """Returns a cursor for compare_feed()."""
    conn.must("KEYSPACE", "CREATE", "jobs", "PARTITIONS", 1, "DB", 20)
    conn.must("KEYSPACE", "CREATE", "feed", "HISTORY", HISTORY_S)
    for database in DATABASES:
        conn.must("SELECT", database)
        for size in SIZES:
            _write_collections(conn, size)
        conn.must("RPUSH", "deleted", *map(_value, range(500)))
        conn.must("PFADD", "visitors", *range(VISITORS))
    conn.must("SAVE")  # the changes below are only in the log
    for database in DATABASES:
        conn.must("SELECT", database)
        conn.must("DEL", "deleted")
        for size in SIZES:
            conn.must("HDEL", "hash%d" % size, "f0")
            conn.must("LPOP", "list%d" % size)
            conn.must("SREM", "set%d" % size, 0)
            conn.must("ZPOPMIN", "zset%d" % size)
            conn.must("EXPIREAT", "set%d" % size, EXPIRES_S)
    conn.must("SELECT", "feed")
    conn.must("SET", "before", 1)
    cursor = conn.must("CHANGES", "BEGIN")
    for i in range(EVENTS):
        conn.must("SET", "k%d" % i, i)
    return cursor


def _compare_collections(conn, database, size):
    def expect(want, command, kind, *args, normalize=lambda reply: reply):
        key = "%s%d" % (kind, size)
        check_equal(normalize(conn.must(command, key, *args)), want, "database %d, %s %s" % (database, command, key))

    kept = range(1, size)
    expect(sorted((b"f%d" % i, _value(i)) for i in kept), "HGETALL", "hash", normalize=lambda flat: sorted(zip(flat[::2], flat[1::2])))
    expect([_value(i) for i in kept], "LRANGE", "list", 0, -1)
    expect(sorted(b"%d" % i for i in kept), "SMEMBERS", "set", normalize=sorted)
    expect(EXPIRES_S, "EXPIRETIME", "set")
    expect([word for i in kept for word in (b"m%d" % i, b"%d.5" % i)], "ZRANGE", "zset", 0, -1, "WITHSCORES")
    expect(size - 2, "ZRANK", "zset", "m%d" % (size - 1))
    expect([[b"%d-0" % (i + 1), [b"f", _value(i)]] for i in range(min(size, STREAM_ENTRIES_MAX))], "XRANGE", "stream", "-", "+")
    expect([2, b"1-0", b"2-0", [[b"worker", b"2"]]], "XPENDING", "stream", "g")


def compare(conn):
    for database in DATABASES:
        conn.must("SELECT", database)
        for size in SIZES:
            _compare_collections(conn, database, size)
        check_equal(conn.must("PFCOUNT", "visitors"), VISITORS, "database %d, PFCOUNT" % database)
        check_equal(conn.must("DBSIZE"), 5 * len(SIZES) + 1, "database %d, DBSIZE" % database)
    conn.must("SELECT", "feed")
    check_equal(conn.must("DBSIZE"), EVENTS + 1, "feed, DBSIZE")


def compare_feed(conn, cursor):
    """Checks that the feed returns each write after the cursor once, and none before it."""
    events = []

    def read_to_end():
        nonlocal cursor
        reply = conn.call("CHANGES", "READ", cursor)
        if isinstance(reply, ErrorReply):
            return reply
        cursor, page, silent, more = reply
        events.extend(event[:3] for event in page)
        check(not silent and not more, "the feed has no end; partitions that did not answer: %s", silent)
        return sorted(events)

    conn.must("SELECT", "feed")
    check_equal(eventually(read_to_end), sorted([b"set", b"k%d" % i, b"%d" % i] for i in range(EVENTS)), "the cursor's events")


def etcd_put(value):
    """Returns the command that sets ETCD_KEY, with a protobuf-encoded PutRequest."""
    return "ETCD", "WRITE", "store", "PUT", b"\x0a%c%s\x12%c%s" % (len(ETCD_KEY), ETCD_KEY, len(value), value)


def _served(conn, *command):
    """Retries a read of a quorum keyspace, since replicas may refuse it just after a start."""
    def read():
        reply = conn.call(*command)
        check(not isinstance(reply, ErrorReply), "%s: %s", command[0], reply)
        return reply

    return eventually(read)


def write_cluster(conn):
    """Needs the store of `torc etcd init`."""
    conn.must("SELECT", "etcd")
    for value in ETCD_VALUES:
        conn.must(*etcd_put(value))
    conn.must("KEYSPACE", "CREATE", "baskets", "MODE", "quorum", "SIBLINGS")
    conn.must("SELECT", "baskets")
    conn.must("CONSISTENCY", "all")
    _served(conn, "VGET", "cart")
    for value in SIBLINGS:
        conn.must("VSET", "cart", "", value)


def compare_siblings(conn):
    conn.must("SELECT", "baskets")
    check_equal(sorted(_served(conn, "VGET", "cart")[1]), SIBLINGS, "the siblings")


def compare_etcd(conn, revision=None):
    """Checks ETCD_KEY's value at `revision`, by default the latest."""
    conn.must("SELECT", "etcd")
    reply = conn.must("ETCD", "GET", "store", ETCD_KEY, *(("REVISION", revision) if revision else ()))
    check_equal(reply, ETCD_VALUES[revision - 2 if revision else -1], "etcd's key")
