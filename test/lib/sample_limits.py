"""Additions to sample_fields.py for releases from a26fbfb7 on: a cache, a quota, and a long string with small edits.
They are written last, so a killed node has the edits only in its log.

These rows stay as they are, because the archives of test/data/released hold them.
"""

from cluster import fields
from report import check, check_equal

LIMITS = {"pages": (50 << 20, b"allkeys-lru"), "uploads": (70 << 20, b"noeviction")}  # keyspace: MAXSIZE, POLICY
STRINGS = {"k%d" % i: b"%d" % i for i in range(100)}
EDITED = "uploads"  # the keyspace of the long string
LONG_BYTES = 200000
OFFSETS = range(7, LONG_BYTES, 9973)


def write(conn):
    for keyspace, (size, policy) in LIMITS.items():
        conn.must("KEYSPACE", "CREATE", keyspace, "MAXSIZE", size, "POLICY", policy)
        conn.must("SELECT", keyspace)
        for key, value in STRINGS.items():
            conn.must("SET", key, value)
    conn.must("SELECT", EDITED)
    conn.must("SET", "long", "." * LONG_BYTES)
    for offset in OFFSETS:
        conn.must("SETRANGE", "long", offset, "x")
        conn.must("APPEND", "long", "+")


def compare(conn):
    for keyspace, limit in LIMITS.items():
        info = fields(conn.must("KEYSPACE", "INFO", keyspace))
        check_equal((info.get(b"maxsize"), info.get(b"policy")), limit, "the limit of " + keyspace)
        conn.must("SELECT", keyspace)
        check_equal(conn.must("MGET", *STRINGS), list(STRINGS.values()), keyspace + ", MGET")
        check_equal(conn.must("DBSIZE"), len(STRINGS) + (keyspace == EDITED), keyspace + ", DBSIZE")
    edited = bytearray(b"." * LONG_BYTES + b"+" * len(OFFSETS))
    for offset in OFFSETS:
        edited[offset] = ord("x")
    conn.must("SELECT", EDITED)
    check(conn.must("GET", "long") == edited, "the edited string differs")
