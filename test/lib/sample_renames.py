"""Additions to sample_deletes.py for releases from baa54608 on: commands on whole keys, scripts and transactions. They are written last,
so a killed node has their effects only in its log. The archives of clusters without collections hold a part of them, and nothing else.

These rows stay as they are, because the archives of test/data/released hold them.
"""

import collections

from report import check_equal

DATABASE, OTHER_DATABASE = 9, 10
PREFIXES = "{near}", ""  # of keys: in one partition, and in several
ITEMS = [b"%d" % n for n in range(900)]
SCRIPT = "redis.call('INCRBY', KEYS[1], 5) redis.call('INCRBY', KEYS[2], -5)"

Variant = collections.namedtuple("Variant", "scripts lists")
WHOLE = Variant(scripts=True, lists=True)


def write(conn, variant=WHOLE):
    conn.must("SELECT", DATABASE)
    for prefix in PREFIXES:
        def run(*words):
            return conn.must(*(word.replace("@", prefix) if isinstance(word, str) else word for word in words))

        run("SET", "@draft", "text", "EX", 10 ** 9)
        run("RENAME", "@draft", "@final")
        run("COPY", "@final", "@copy")
        run("RESTORE", "@restored", 0, run("DUMP", "@final"))
        run("SET", "@away", "gone")
        run("MOVE", "@away", OTHER_DATABASE)
        if variant.lists:
            run("RPUSH", "@todo", *ITEMS)
            run("RENAME", "@todo", "@done")
        if variant.scripts:
            run("EVAL", SCRIPT, 2, "@plus", "@minus")
        else:
            run("MSET", "@plus", 5, "@minus", -5)
        for words in ("MULTI",), ("INCR", "@plus"), ("INCRBYFLOAT", "@minus", "0.5"), ("EXEC",):
            run(*words)


def compare(conn, variant=WHOLE):
    strings = {"draft": None, "final": b"text", "copy": b"text", "restored": b"text", "away": None, "plus": b"6", "minus": b"-4.5"}
    conn.must("SELECT", DATABASE)
    for prefix in PREFIXES:
        for name, value in strings.items():
            check_equal(conn.must("GET", prefix + name), value, "GET " + prefix + name)
        for name, expires in ("final", True), ("copy", True), ("restored", False):
            check_equal(conn.must("TTL", prefix + name) > 10 ** 8, expires, "whether %s has its TTL" % (prefix + name))
        if variant.lists:
            check_equal(conn.must("LRANGE", prefix + "done", 0, -1), ITEMS, "LRANGE " + prefix + "done")
    check_equal(conn.must("DBSIZE"), len(PREFIXES) * (5 + variant.lists), "DBSIZE of database %d" % DATABASE)
    conn.must("SELECT", OTHER_DATABASE)
    for prefix in PREFIXES:
        check_equal(conn.must("GET", prefix + "away"), b"gone", "the moved key " + prefix + "away")
