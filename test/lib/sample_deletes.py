"""Additions to sample_limits.py for releases from bc468217 on: streams with the holes that XDELEX, XACKDEL and trimming by reference leave,
conditional writes, a dense HyperLogLog, pipelined transactions, a quota above its limit, and a user whose rules name the new commands.
A cluster also has the setting `slow-node-yields`.

These rows stay as they are, because the archives of test/data/released hold them.
"""

from cluster import fields
from report import check_equal

QUOTA, QUOTA_BYTES = "brimful", 1 << 20
FILLERS = {"k%d" % i: b"full " * 2000 for i in range(120)}
KEYSPACE = "acks"
STREAMS = {"stream30": 30, "stream600": 600}  # key: entries before the deletes
VISITORS, SINGLE_VISITORS = 6000, 200  # the last ones are added one by one
SUMS = 20
USER, RULES = "acker", [b"+delex", b"+xackdel", b"+xdelex"]


def ids(numbers):
    return [b"%d-0" % n for n in numbers]


def write_stream(conn, key, count):
    for entry in ids(range(1, count + 1)):
        conn.must("XADD", key, entry, "f", b"entry " + entry)
    for group in "ab":
        conn.must("XGROUP", "CREATE", key, group, 0)
        conn.must("XREADGROUP", "GROUP", group, "worker", "COUNT", count - 5, "STREAMS", key, ">")
    conn.must("XACK", key, "a", *ids(range(10, count)))
    conn.must("XACK", key, "b", *ids(n for n in range(5, count) if n % 10))
    conn.must("XTRIM", key, "MINID", 3, "DELREF")
    conn.must("XDELEX", key, "KEEPREF", "IDS", 1, "3-0")
    conn.must("XDELEX", key, "DELREF", "IDS", 1, "4-0")
    conn.must("XACKDEL", key, "a", "ACKED", "IDS", 1, "5-0")
    last, = ids([count + 1])
    conn.must("XADD", key, "ACKED", "MINID", count, last, "f", b"entry " + last)


def write(conn):
    conn.must("KEYSPACE", "CREATE", QUOTA, "MAXSIZE", 2 * QUOTA_BYTES)
    conn.must("SELECT", QUOTA)
    for key, value in FILLERS.items():
        conn.must("SET", key, value)
    conn.must("KEYSPACE", "ALTER", QUOTA, "MAXSIZE", QUOTA_BYTES, "FORCE")
    conn.must("KEYSPACE", "CREATE", KEYSPACE, "PARTITIONS", 1)
    conn.must("SELECT", KEYSPACE)
    for key, count in STREAMS.items():
        write_stream(conn, key, count)
    for line in "SET lock mine", "DELEX lock IFEQ mine", "SET leader old", "SET leader new IFNE new", "DELEX leader IFNE new":
        conn.must(*line.split())
    conn.must("PFADD", "visitors", *range(VISITORS - SINGLE_VISITORS))
    conn.pipeline([("PFADD", "visitors", n) for n in range(VISITORS - SINGLE_VISITORS, VISITORS)])
    conn.must("INCRBYFLOAT", "sum", "0.5")
    conn.pipeline([each for n in range(SUMS) for each in (("MULTI",), ("INCRBYFLOAT", "sum", "0.25"), ("RPUSH", "sums", n), ("EXEC",))])
    conn.must("ACL", "SETUSER", USER, "on", ">sample", "~*", *RULES)


def write_cluster(conn):
    conn.must("CLUSTER", "SET", "slow-node-yields", "no")


def compare_stream(conn, key, count):
    tens = range(10, count - 4, 10)
    kept = ids([6, 7, 8, 9, *tens, *range(count - 4, count + 2)])
    check_equal(conn.must("XRANGE", key, "-", "+"), [[entry, [b"f", b"entry " + entry]] for entry in kept], "XRANGE " + key)
    for group, pending in ("a", [3, 6, 7, 8, 9]), ("b", [3, *tens]):
        check_equal([row[0] for row in conn.must("XPENDING", key, group, "-", "+", count)], ids(pending), "XPENDING %s %s" % (key, group))


def compare(conn):
    check_equal(fields(conn.must("KEYSPACE", "INFO", QUOTA)).get(b"maxsize"), QUOTA_BYTES, "the limit of " + QUOTA)
    conn.must("SELECT", QUOTA)
    check_equal([key for key, value in FILLERS.items() if conn.must("GET", key) != value], [], "the keys that differ in " + QUOTA)
    conn.must("SELECT", KEYSPACE)
    for key, count in STREAMS.items():
        compare_stream(conn, key, count)
    for line, want in (("MGET lock leader sum", [None, b"new", b"5.5"]), ("LRANGE sums 0 -1", [b"%d" % n for n in range(SUMS)]),
                       ("STRLEN visitors", 12304), ("PFCOUNT visitors", 5984), ("DBSIZE", 6)):
        check_equal(conn.must(*line.split()), want, line)
    rules = fields(conn.must("ACL", "GETUSER", USER))[b"commands"].split()
    check_equal(sorted(rule for rule in rules if rule.startswith(b"+")), RULES, "the rules of " + USER)


def compare_cluster(conn):
    check_equal(conn.must("CLUSTER", "GET", "slow-node-yields"), b"no", "the cluster's setting")
