"""Rows of every kind that a release can store: written by the released build, compared by later ones.

Don't change these rows: the archives in test/data/released hold them. A later release gets its own sample
for its new features. Clusters of 3ba37514 and later also have a quorum keyspace and a user.
"""

import itertools
import zlib

from report import check, check_equal, eventually
from resp import ErrorReply

EXPIRES_S = 4102444800  # 2100-01-01
SESSION_TTL_S = 1000000000
KEYS_IN_0 = 4000 + 4 + 50 + 5  # user:*, unusual keys, keys with a TTL, individual keys
CARTS, CARTS_DELETED = 500, 100
VIEWS_PER_NODE = 14
USER, PASSWORD = "reader", "sample"


def _value(i):
    return (b"value %d " % i) * (1 + i % 7) if i % 50 else bytes(range(256)) * (1 + i % 90)


def strings():
    """Yields (database, key, value), grouped by database."""
    for i in range(4000):
        yield 0, b"user:%d" % i, _value(i)
    yield 0, b"", b"empty key"
    yield 0, b"empty value", b""
    yield 0, "na\u00efve \u043a\u043b\u044e\u0447 \u9375".encode(), "wert \u00fc".encode()
    yield 0, b"big", zlib.crc32(b"x").to_bytes(4, "big") * 250000
    for i in range(300):
        yield 3, b"{tag%d}:\x00\xff\r\n%d" % (i % 9, i), _value(i * 3)


def write(conn):
    selected = None
    for database, key, value in strings():
        if database != selected:
            conn.must("SELECT", database)
            selected = database
        conn.must("SET", key, value)
    conn.must("SELECT", 0)
    for i in range(200):
        conn.must("SET", "gone:%d" % i, "x")
        conn.must("DEL", "gone:%d" % i)
    for i in range(50):
        conn.must("SET", "lives:%d" % i, i, "EXAT", EXPIRES_S + i)
    for command in (("INCRBY", "counter", 41), ("INCR", "counter"), ("SETBIT", "bits", 1000, 1), ("APPEND", "log", "a"),
                    ("APPEND", "log", "b"), ("MSET", "m1", 1, "m2", 2), ("SELECT", 5), ("SET", "flushed", 1),
                    ("FLUSHDB",), ("SET", "after flush", 1), ("KEYSPACE", "CREATE", "sessions", "TTL", SESSION_TTL_S),
                    ("KEYSPACE", "USE", "sessions")):
        conn.must(*command)
    for i in range(100):
        conn.must("SET", "s%d" % i, i)


def compare(conn):
    """Checks every row of the sample, and that the deleted ones are absent."""
    for database, rows in itertools.groupby(strings(), lambda row: row[0]):
        conn.must("SELECT", database)
        rows = list(rows)
        for (_, key, value), got in zip(rows, conn.pipeline([("GET", key) for _, key, _ in rows])):
            check_equal(got, value, "database %d, key %r" % (database, key))
    conn.must("SELECT", 0)
    check_equal(conn.must("MGET", *("gone:%d" % i for i in range(200))), [None] * 200, "deleted keys")
    for i in range(50):
        check_equal(conn.must("EXPIRETIME", "lives:%d" % i), EXPIRES_S + i, "when lives:%d expires" % i)
    check_equal(conn.must("MGET", "counter", "log", "m1", "m2"), [b"42", b"ab", b"1", b"2"], "single keys")
    check_equal(conn.must("GETBIT", "bits", 1000), 1, "the bit")
    check_equal(conn.must("DBSIZE"), KEYS_IN_0, "DBSIZE")
    conn.must("SELECT", 5)
    check_equal(conn.must("KEYS", "*"), [b"after flush"], "the database that was flushed")
    conn.must("KEYSPACE", "USE", "sessions")
    check_equal(conn.must("DBSIZE"), 100, "DBSIZE of the keyspace")
    check_equal(conn.must("TTL", "s1") > SESSION_TTL_S * 9 // 10, True, "the keyspace's time to live")


def _check_error(reply, code, what):
    check(isinstance(reply, ErrorReply) and reply.startswith(code), "%s: got %r, want the error %s", what, reply, code.decode())


def write_cluster(conns):
    """Writes the cluster-only rows to all replicas. `conns` has a connection to each of three nodes."""
    first = conns[0]
    first.must("ACL", "SETUSER", USER, "on", ">" + PASSWORD, "~user:*", "+get")
    first.must("KEYSPACE", "CREATE", "carts", "MODE", "quorum", "REPLICAS", 3)
    for conn in conns:
        conn.must("KEYSPACE", "USE", "carts")
        conn.must("CONSISTENCY", "all")
        conn.must("INCRBY", "views", VIEWS_PER_NODE)
    for i in range(CARTS):
        first.must("SET", "q%d" % i, _value(i))
    for i in range(CARTS_DELETED):
        first.must("SET", "gone%d" % i, "x")
        first.must("DEL", "gone%d" % i)
    first.must("EXPIREAT", "q1", EXPIRES_S)


def compare_quorum(conn, level="default"):
    """Checks the quorum keyspace. Restarted replicas may refuse reads until they reach one another. A wrong value fails at once."""
    expected = [(("GET", "q%d" % i), _value(i)) for i in range(CARTS)]
    expected += [(("GET", "gone%d" % i), None) for i in range(CARTS_DELETED)]
    expected += [(("EXPIRETIME", "q1"), EXPIRES_S), (("EXPIRETIME", "q2"), -1), (("GET", "views"), b"%d" % (3 * VIEWS_PER_NODE)),
                 (("DBSIZE",), CARTS + 1)]

    def served():
        replies = conn.pipeline([command for command, _ in expected])
        errors = [reply for reply in replies if isinstance(reply, ErrorReply)]
        check(not errors, "carts is not served: %s", errors[:1])
        return replies

    conn.must("KEYSPACE", "USE", "carts")
    conn.must("CONSISTENCY", level)
    for (command, want), got in zip(expected, eventually(served)):
        check_equal(got, want, "carts, " + " ".join(command))
    _check_error(conn.call("SET", "q0", "x", "NX"), b"NEEDSTRONG", "a command that quorum keyspaces refuse")


def compare_user(conn):
    """Checks the user's password and permissions. Leaves the connection logged in as that user."""
    _check_error(conn.call("AUTH", USER, "not " + PASSWORD), b"WRONGPASS", "the user with a wrong password")
    check(not isinstance(conn.call("AUTH", USER, PASSWORD), ErrorReply), "the user's password is refused")
    check_equal(conn.call("GET", "user:1"), _value(1), "a key that the user may read")
    _check_error(conn.call("GET", "counter"), b"NOPERM", "a key that the user may not read")
    _check_error(conn.call("SET", "user:1", _value(1)), b"NOPERM", "a command that the user may not run")
