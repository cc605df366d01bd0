"""Long and large requests, as programs send them when they have a backlog. Each workload fills an empty database through `conn`, sends
its requests, and checks their replies and effects."""

import re

from report import check, check_equal
from resp import Closed, ErrorReply, encode

STEP = 50000  # elements that one command adds
TYPES = ("hash", "set", "list", "zset", "stream")
ADD = {"hash": "HSET", "set": "SADD", "list": "RPUSH", "zset": "ZADD"}
COUNT = {"hash": "HLEN", "set": "SCARD", "list": "LLEN", "zset": "ZCARD", "stream": "XLEN"}
READ = {"hash": ("HGETALL",), "set": ("SMEMBERS",), "list": ("LRANGE", 0, -1), "zset": ("ZRANGE", 0, -1), "stream": ("XRANGE", "-", "+")}

XADDS = "for n = ARGV[1] + 0, ARGV[2] - 1 do redis.call('XADD', KEYS[1], n .. '-1', 'f', string.format('e%015d', n)) end"
MOVE_DUE = """local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', ARGV[1])
for _, job in ipairs(due) do redis.call('RPUSH', KEYS[2], job) end
return redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', ARGV[1])"""
POP_EACH = "for i = 1, ARGV[1] do redis.call('RPUSH', KEYS[2], redis.call('ZPOPMIN', KEYS[1])[1]) end return ARGV[1] + 0"
TRIM = """for _, job in ipairs(redis.call('ZRANGE', KEYS[1], 0, -ARGV[1] - 1)) do
  redis.call('HGET', job, 'parent')
  redis.call('DEL', job, job .. ':a', job .. ':b', job .. ':c', job .. ':d', job .. ':e')
end
return redis.call('ZREMRANGEBYRANK', KEYS[1], 0, -ARGV[1] - 1)"""


def elements(first, end):
    """Each has 16 bytes."""
    return [b"e%015d" % n for n in range(first, end)]


def steps(items, step):
    return (items[at:at + step] for at in range(0, len(items), step))


def pipelined(conn, commands):
    for part in steps(commands, 2000):
        errors = [reply for reply in conn.pipeline(part) if isinstance(reply, ErrorReply)]
        check(not errors, "%s: %s", part[0][0], errors[:1])


def read_elements(conn, *command):
    """Returns the elements in the command's reply. Conn.reply() would take seconds to parse it."""
    conn.send_raw(encode(*command) + encode("PING"))
    reply = bytearray()
    while not reply.endswith(b"+PONG\r\n"):
        if not (more := conn.sock.recv(1 << 20)):
            raise Closed()
        reply += more
    check(not reply.startswith(b"-"), "%s: %r", command[0], bytes(reply[:300]))
    return re.findall(rb"\n(e\d{15})\r", reply)


def fill(conn, kind, key, first, end):
    for part in steps(range(first, end), STEP // 5 if kind == "stream" else STEP):
        if kind == "stream":
            conn.must("EVAL", XADDS, 1, key, part.start, part.stop)
            continue
        words = elements(part.start, part.stop)
        if kind in ("hash", "zset"):
            words = [word for pair in zip(part if kind == "zset" else words, words) for word in pair]
        conn.must(ADD[kind], key, *words)


def check_holds(conn, kind, key, first, end):
    found = read_elements(conn, READ[kind][0], key, *READ[kind][1:])
    if kind == "hash":
        check(found[::2] == found[1::2], "%s has fields with wrong values", key)
        found = found[::2]
    if kind in ("hash", "set"):
        found.sort()
    check(found == elements(first, end), "%s has %d elements, which are not those from %d to %d", key, len(found), first, end)


def remove_first(conn, kind, key, count):
    conn.must(*{"hash": ("HDEL", key, *elements(0, count)), "set": ("SREM", key, *elements(0, count)), "list": ("LTRIM", key, count, -1),
                "zset": ("ZREMRANGEBYSCORE", key, 0, count - 1), "stream": ("XTRIM", key, "MINID", count)}[kind])


def collection(conn, kind, count, other_db):
    """COPY, RENAME and MOVE keep all of a collection. Removing a fiftieth of the source does not change its copy."""
    def describe(key):
        groups = kind == "stream" and [conn.must("XINFO", "GROUPS", key), conn.must("XPENDING", key, "workers")]
        return conn.must("PEXPIRETIME", key), conn.must(COUNT[kind], key), groups

    fill(conn, kind, "a", 0, count)
    conn.must("EXPIRE", "a", 100000)
    if kind == "stream":
        conn.must("XGROUP", "CREATE", "a", "workers", 0)
        conn.must("XREADGROUP", "GROUP", "workers", "one", "COUNT", 1000, "STREAMS", "a", ">")
    source = describe("a")
    for command, reply in (("COPY", "a", "b"), 1), (("RENAME", "b", "c"), b"OK"), (("MOVE", "c", other_db), 1):
        check_equal(conn.must(*command), reply, command)
    remove_first(conn, kind, "a", count // 50)
    check_equal([conn.must(COUNT[kind], "a"), conn.must("EXISTS", "b", "c")], [count - count // 50, 0], "what is left")
    conn.must("SELECT", other_db)
    check_equal(describe("c"), source, "the copy's TTL, length and groups")
    check_holds(conn, kind, "c", 0, count)


def due_jobs(conn, count, script=MOVE_DUE):
    """One script moves the jobs that are due, of 1 kB each. One more job is not due."""
    jobs = [job * 64 for job in elements(0, count + 1)]
    for part in steps(list(enumerate(jobs, 1)), 1000):
        conn.must("ZADD", "delayed", *[word for pair in part for word in pair])
    check_equal(conn.must("EVAL", script, 2, "delayed", "ready", count), count, "jobs that were moved")
    check(conn.must("LRANGE", "ready", 0, -1) == jobs[:-1], "the list does not have the jobs in their order")
    check_equal(conn.must("ZRANGE", "delayed", 0, -1), jobs[-1:], "jobs that are not due")


def finished_jobs(conn, count, kept=10):
    """One script deletes all but the newest jobs. It finds their keys, six each, in a sorted set."""
    jobs = elements(0, count + kept)
    fill(conn, "zset", "finished", 0, len(jobs))
    pipelined(conn, [("HSET", job, "parent", "none") for job in jobs])
    for part in steps(jobs, 2000):
        conn.must("MSET", *[word for job in part for letter in b"abcde" for word in (b"%s:%c" % (job, letter), 1)])
    check_equal(conn.must("EVAL", TRIM, 1, "finished", kept), count, "jobs that were trimmed")
    check_holds(conn, "zset", "finished", count, len(jobs))
    check_equal(conn.must("DBSIZE"), 1 + 6 * kept, "keys that are left")


def union(conn, count):
    """Two sorted sets share a fifth of their union."""
    fill(conn, "zset", "a", 0, count * 3 // 5)
    fill(conn, "zset", "b", count * 2 // 5, count)
    check_equal(conn.must("ZUNIONSTORE", "c", 2, "a", "b", "AGGREGATE", "MAX"), count, "ZUNIONSTORE")
    check_holds(conn, "zset", "c", 0, count)


def group_read(conn, count):
    fill(conn, "stream", "events", 0, count)
    conn.must("XGROUP", "CREATE", "events", "workers", 0)
    found = read_elements(conn, "XREADGROUP", "GROUP", "workers", "one", "BLOCK", 100, "STREAMS", "events", ">")
    check(found == elements(0, count), "XREADGROUP has %d entries, which are not those of the stream", len(found))
    check_equal(conn.must("XPENDING", "events", "workers")[0], count, "pending entries")


def transaction(conn, count, with_list):
    """Each command writes a string of its own, or each second one pushes to a list."""
    commands = [("RPUSH", "list", key) if with_list and n % 2 else ("INCRBY", key, n) for n, key in enumerate(elements(0, count))]
    pipelined(conn, [("MULTI",), *commands])
    check(conn.must("EXEC") == [(n + 1) // 2 if with_list and n % 2 else n for n in range(count)], "EXEC has wrong replies")
    check_equal(conn.must("DBSIZE"), count // 2 + 1 if with_list else count, "keys")
