"""Additions to sample_types.py for releases from 43ac933f on: TTLs of hash fields and a function library. In a cluster, their
keyspace was created with one partition and then spread online.

These rows stay as they are, because the archives of test/data/released hold them.
"""

from cluster import fields
from report import check, check_equal, wait_for
from sample import EXPIRES_S

KEYSPACE = "grown"
SIZES = (4, 2000)  # a hash in one row, and a tree
STRINGS = 100
EXPIRED = 1  # the number of the field whose TTL has ended; fields with even numbers expire at EXPIRES_S
LIBRARY = "#!lua name=sample\nredis.register_function('fields', function(keys) return redis.call('HLEN', keys[1]) end)"
NO_FIELD, NO_TTL = -2, -1  # replies of HEXPIRETIME


def _names(size):
    return ["f%d" % i for i in range(size)]


def write(conn):
    conn.must("KEYSPACE", "CREATE", KEYSPACE, "PARTITIONS", 1)
    conn.must("SELECT", KEYSPACE)
    conn.must("FUNCTION", "LOAD", LIBRARY)
    conn.must("MSET", *(word for i in range(STRINGS) for word in ("k%d" % i, i)))
    for size in SIZES:
        key, names = "hash%d" % size, _names(size)
        conn.must("HSET", key, *(word for i, name in enumerate(names) for word in (name, i)))
        conn.must("HEXPIREAT", key, EXPIRES_S, "FIELDS", size // 2, *names[::2])
        conn.must("HPEXPIRE", key, 50, "FIELDS", 1, names[EXPIRED])
        wait_for("a field expires", lambda: conn.must("HLEN", key) == size - 1)


def spread(conn):
    """Needs a cluster, after write(). A new cluster is still balancing its leaders, and a new leader of the home cancels an attempt.
    So the command is repeated; it is refused while an attempt runs."""
    def is_spread():
        if b"home" not in fields(conn.must("KEYSPACE", "INFO", KEYSPACE)):
            return True
        conn.call("KEYSPACE", "ALTER", KEYSPACE, "PARTITIONS", "ALL", "ONLINE")
        return False

    wait_for("keyspace %s is spread" % KEYSPACE, is_spread, pause_s=0.2)


def compare(conn):
    conn.must("SELECT", KEYSPACE)
    check_equal(conn.must("MGET", *("k%d" % i for i in range(STRINGS))), [b"%d" % i for i in range(STRINGS)], KEYSPACE + ", MGET")
    check_equal(conn.must("DBSIZE"), STRINGS + len(SIZES), KEYSPACE + ", DBSIZE")
    for size in SIZES:
        key, names = "hash%d" % size, _names(size)
        values, expiries = [b"%d" % i for i in range(size)], [EXPIRES_S, NO_TTL] * (size // 2)
        values[EXPIRED], expiries[EXPIRED] = None, NO_FIELD
        check_equal(conn.must("HMGET", key, *names), values, "HMGET " + key)
        check_equal(conn.must("HEXPIRETIME", key, "FIELDS", size, *names), expiries, "HEXPIRETIME " + key)
        check_equal(conn.call("FCALL", "fields", 1, key), size - 1, "FCALL on " + key)


def compare_spread(conn, keyspace=KEYSPACE):
    info = fields(conn.must("KEYSPACE", "INFO", keyspace))
    check(b"home" not in info, "keyspace %s is not spread: %s", keyspace, info)
