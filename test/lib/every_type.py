"""Keys of every type and encoding, and a comparison of what two servers hold, for the tests that move data."""

from report import check, check_equal

YEAR_2100_MS = 4102444800000
NUMBERS = [sign * 2 ** bits + near for bits in (0, 4, 7, 12, 15, 23, 31, 62) for sign in (1, -1) for near in (-1, 0)]
ODD = [b"", b"\xff\x00", b"007", "é\n\"".encode(), b"x" * 63]
# In a listpack, 16378 bytes make an item of 2^14 - 1, whose own length takes 3 bytes in Redis 7.0 and 2 in later servers.
LONG = [b"y" * length for length in (64, 300, 4096, 16377, 16378, 16379)]


def fill(conn, size):
    """Writes each type in each of the server's encodings. `size` is the number of elements in the large collections."""
    many = range(size)
    commands = [
        ("SET", "string", "z" * 100), ("SET", "integer", -70000), ("SET", b"\xfe", ""),
        ("RPUSH", "list", *NUMBERS, *ODD, *LONG), ("RPUSH", "list:large", *["item %d" % i for i in many]),
        ("SADD", "set", *ODD), ("SADD", "set:16", 1, -5), ("SADD", "set:32", 70000), ("SADD", "set:64", *NUMBERS),
        ("SADD", "set:large", *["m%d" % i for i in many]),
        ("HSET", "hash", *[word for word in NUMBERS + ODD for _ in "fv"]),
        ("HSET", "hash:large", "long", LONG[0] + b"y", *[word for i in many for word in ("f%d" % i, i)]),
        ("ZADD", "zset", "-inf", "a", 0.1, "b", 3, 12, "1e300", b"\xff", "inf", ""),
        ("ZADD", "zset:large", "-inf", "a", *[word for i in many for word in (i / 3, "m%d" % i)]),
        *[("XADD", "stream", "%d-%d" % (1 + i // 2, 5 * (i % 2)), "n", i) for i in many],
        ("XADD", "stream", "1000000-0", *LONG), ("XADD", "stream", "18446744073709551615-1", *ODD, -1),
        ("XDEL", "stream", "30-0"), ("XGROUP", "CREATE", "stream", "idle", "$"), ("XGROUP", "CREATE", "stream", b"\xff", 0),
        ("XREADGROUP", "GROUP", b"\xff", "ann", "COUNT", size - 10, "STREAMS", "stream", ">"),
        ("XCLAIM", "stream", b"\xff", "bob", 0, "2-5", "TIME", 1000, "RETRYCOUNT", 7), ("XACK", "stream", b"\xff", "1-0"),
        ("XGROUP", "CREATECONSUMER", "stream", b"\xff", "cid"),
        ("XGROUP", "CREATE", "stream:new", "import", "$", "MKSTREAM"), ("XADD", "stream:empty", "MAXLEN", 0, "9-9", "f", "v"),
        *[("PEXPIREAT", key, YEAR_2100_MS) for key in ("string", "set", "list:large", "stream")]]
    for command in commands:
        conn.must(*command)


def named(flat, *wanted):
    return [dict(zip(flat[::2], flat[1::2]))[name.encode()] for name in wanted]


def stream_of(conn, key, counters):
    """Returns the stream's entries and groups. `counters` adds the counters that Redis 6 lacks."""
    found = [conn.must("XRANGE", key, "-", "+"),
             named(conn.must("XINFO", "STREAM", key), "last-generated-id", *["entries-added", "max-deleted-entry-id"] * counters)]
    for flat in conn.must("XINFO", "GROUPS", key):
        group = named(flat, "name", "last-delivered-id", *["entries-read"] * counters)
        pending = conn.must("XPENDING", key, group[0], "-", "+", 10 ** 6)
        found += [group, [named(consumer, "name", "pending") for consumer in conn.must("XINFO", "CONSUMERS", key, group[0])],
                  [(entry, owner, idle_ms > 10 ** 12, deliveries) for entry, owner, idle_ms, deliveries in pending]]
    return found


def contents(server, counters=True, database=0):
    with server.connect() as conn:
        if database:
            conn.must("SELECT", database)

        def pairs(flat):
            return list(zip(flat[::2], flat[1::2]))
        readers = {"string": lambda key: conn.must("GET", key), "list": lambda key: conn.must("LRANGE", key, 0, -1),
                   "set": lambda key: sorted(conn.must("SMEMBERS", key)), "hash": lambda key: sorted(pairs(conn.must("HGETALL", key))),
                   "zset": lambda key: [(m, float(score)) for m, score in pairs(conn.must("ZRANGE", key, 0, -1, "WITHSCORES"))],
                   "stream": lambda key: stream_of(conn, key, counters)}
        found = {}
        for key in conn.must("KEYS", "*"):
            kind = conn.must("TYPE", key)
            kind = kind if isinstance(kind, str) else kind.decode()
            found[key] = kind, conn.must("PEXPIRETIME", key), readers[kind](key)
        return found


def check_same(server, wanted, what, counters=True, database=0):
    found = contents(server, counters, database)
    check_equal(sorted(found), sorted(wanted), "the keys %s" % what)
    for key in wanted:
        check(found[key] == wanted[key], "%r differs %s: %.300r, wanted %.300r", key, what, found[key], wanted[key])
