"""A recipe for each data command, and the data that recipes run on: for the suite `containers`, every_command.py and bench/growth.py.

A recipe is a paragraph of RECIPES, and each line of it is a step. All requests of one step are answered before the next step begins, and
later steps undo earlier ones. A line is one or more forms, separated by `|`, of which each request takes one:

    [!] KIND COMMAND argument ... | KIND {COMMAND,COMMAND} argument ... | KIND COMMAND ... ; COMMAND ...

KIND is that of the last reply: ok (a status), int, str, list, nil or error, or several with `/`. `!` marks a step whose work grows with the key,
or with $keys. `@on COMMAND` is what each connection sends first. `@last` marks a recipe that destroys the data. Data.words() has the
meaning of each $word.
"""

import collections
import hashlib
import itertools
import math
import random
import re

from resp import ErrorReply, encode

RECIPES = """
str {GET,READ} $s | str GETEX $s | str {GETRANGE,SUBSTR} $s $from $to

str DUMP $s

str AT LOCAL GET $s | nil/str AT LOCAL GET $t

int {STRLEN,TTL,PTTL,EXPIRETIME,PEXPIRETIME} $s | ok TYPE $s | int MEMORY USAGE $s

str OBJECT ENCODING $s | int OBJECT {IDLETIME,REFCOUNT} $s | int/error OBJECT FREQ $s

int GETBIT $s $to | list BITFIELD_RO $s GET u8 $to | int BITCOUNT $s | int BITPOS $s 1

! list MGET $keys

! int {EXISTS,TOUCH} $keys | ok WATCH $keys ; UNWATCH

int SETRANGE $s 0 x | int SETBIT $s $i 1 | list BITFIELD $s INCRBY u8 8 1 | int APPEND $s x

int {EXPIRE,PEXPIRE} $s 900000000 | int EXPIREAT $s 4102444800 | int PEXPIREAT $s 4102444800000 | str GETEX $s EX 900000
int PERSIST $s

ok {SET,PUT} $t $v | int SETNX $t $v | ok {SETEX,PSETEX} $t 900000000 $v
str GETSET $t $v | str SET $t $v GET | int CAS $t $v $v
str GETDEL $t | int DELIFEQ $t $v | int DELEX $t IFEQ $v

ok {MSET,BATCHPUT} $t $v $t2 x | int MSETNX $t $v $t2 x | int MSETEX 2 $t $v $t2 x EX 900000
int {DEL,UNLINK,DELETE} $t $t2

int COPY $s $t | ok RESTORE $t 0 $dump
ok RENAME $t $t2 | int RENAMENX $t $t2 | int MOVE $t 1
int DEL $t2

! int BITOP OR $t $keys
int DEL $t

int SETRANGE $t $side x
! int LCS $t $t LEN
int DEL $t

int {INCR,DECR} $t | int {INCRBY,DECRBY} $t 5 | str INCRBYFLOAT $t 0.5
int DEL $t

int PFADD $t $n
int PFCOUNT $t | ok PFMERGE $t2 $t
int DEL $t $t2

! list MULTI ; GETRANGE $each $from $to ; EXEC

! list MULTI ; SETRANGE $each 0 x ; EXEC

! str {EVAL,EVAL_RO} $script $numkeys $keys | str {EVALSHA,EVALSHA_RO} $sha $numkeys $keys | str {FCALL,FCALL_RO} last $numkeys $keys

@on SESSION NEW
int REQ $i SETRANGE $s 0 x | list RECEIPT SETRANGE $s 0 x

str RANDOMKEY | int DBSIZE | list SCAN 0 COUNT 10

! list {KEYS,LIST} *:1

! list RANGE $s + LIMIT $numkeys | list PREFIX $prefix LIMIT $numkeys

@on KEYSPACE USE feed
ok SET $t $w
str CHANGES BEGIN FROM OLDEST | list CHANGES READ $cursor COUNT 1
int DEL $t

@on KEYSPACE USE siblings
str/ok/list VSET $t $empty $w
list VGET $t
str/ok/int/list VDEL $t $empty

@on KEYSPACE USE quorum
ok SET $t $w
str GET $t | list CONFLICTS $t
int DEL $t

str HGET $h $f | list HMGET $h $f $u | int {HSTRLEN,HEXISTS} $h $f | int HLEN $h

! list {HGETALL,HVALS,HKEYS} $h | list HRANDFIELD $h $count WITHVALUES | list HSCAN $h 0 COUNT $count

int {HSET,HSETNX} $h $u $w | ok HMSET $h $u $w | int HSETEX $h EX 900000 FIELDS 1 $u $w
int HDEL $h $u | list HGETDEL $h FIELDS 1 $u

int HINCRBY $h $u 1 | str HINCRBYFLOAT $h $u 0.5
int HDEL $h $u

list {HEXPIRE,HPEXPIRE} $h 900000000 FIELDS 1 $f | list HEXPIREAT $h 4102444800 FIELDS 1 $f | list HPEXPIREAT $h 4102444800000 FIELDS 1 $f \
| list HGETEX $h EX 900000 FIELDS 1 $f
list {HTTL,HPTTL,HEXPIRETIME,HPEXPIRETIME} $h FIELDS 1 $f | int/ok HPURGE $h 1
list HPERSIST $h FIELDS 1 $f

int EXPIRE $h 900000 | int MEMORY USAGE $h
int PERSIST $h

! str DUMP $h

! int COPY $h $t
! ok RENAME $t $t2 | int MOVE $t 1
int DEL $t $t2

ok RESTOREROWS $t $u NODES 1 $node

int LLEN $l | str LINDEX $l $at | ok LSET $l $at $m

! list LRANGE $l $first $last

! nil LPOS $l absent | int LREM $l 0 absent | int LINSERT $l BEFORE absent x

int {LPUSH,LPUSHX} $l $w
str LPOP $l | list BLPOP $l 1

int {RPUSH,RPUSHX} $l $w
str RPOPLPUSH $l $t | str BRPOPLPUSH $l $t 1 | str LMOVE $l $t RIGHT LEFT | str BLMOVE $l $t RIGHT LEFT 1
str RPOP $t | list BRPOP $t 1

! list {SORT,SORT_RO} $l ALPHA

! int COPY $l $t | int SORT $l ALPHA STORE $t
! list {LPOP,RPOP} $t $count | list LMPOP 1 $t LEFT COUNT $count | list BLMPOP 1 1 $t RIGHT COUNT $count | ok LTRIM $t $count -1
int DEL $t

int SCARD $e | int SISMEMBER $e $m | list SMISMEMBER $e $m absent

! list SMEMBERS $e | list SRANDMEMBER $e $count | list SSCAN $e 0 COUNT $count

! list {SINTER,SUNION} $e $e | list SDIFF $e $t | int SINTERCARD 2 $e $e

int SADD $e $n
int SREM $e $n | int SMOVE $e $t $n
int DEL $t

! int COPY $e $t | int {SINTERSTORE,SUNIONSTORE} $t $e $e | int SDIFFSTORE $t $e $t2
! list SPOP $t $count
int DEL $t

int ZCARD $z | str ZSCORE $z $m | list ZMSCORE $z $m absent | int {ZRANK,ZREVRANK} $z $m | int ZCOUNT $z $min +inf | int ZLEXCOUNT $z $lexmin +

! list {ZRANGE,ZREVRANGE} $z $first $last | list ZRANGEBYSCORE $z $min $max | list ZREVRANGEBYSCORE $z $max $min \
| list ZRANGEBYLEX $z $lexmin $lexmax | list ZREVRANGEBYLEX $z $lexmax $lexmin | list ZRANDMEMBER $z $count | list ZSCAN $z 0 COUNT $count

! list {ZINTER,ZUNION} 2 $z $z | list ZDIFF 2 $z $t | int ZINTERCARD 2 $z $z

int ZADD $z $min $n | str ZINCRBY $z $min $n | int GEOADD $z 10 50 $n
int ZREM $z $n

! int COPY $z $t | int {ZINTERSTORE,ZUNIONSTORE} $t 2 $z $z | int ZDIFFSTORE $t 2 $z $t2
! int ZREMRANGEBYRANK $t $first $last | int ZREMRANGEBYLEX $t $lexmin $lexmax | int ZREMRANGEBYSCORE $t 0 $span \
| list {ZPOPMIN,ZPOPMAX} $t $count | list ZMPOP 1 $t MIN COUNT $count | list BZMPOP 1 1 $t MAX COUNT $count | list {BZPOPMIN,BZPOPMAX} $t 1
int DEL $t

! int ZRANGESTORE $t $z $first $last | int GEOSEARCHSTORE $t $z FROMMEMBER $m BYRADIUS $radius km
int DEL $t

list {GEOPOS,GEOHASH} $z $m | str GEODIST $z $m $m

! list GEOSEARCH $z FROMMEMBER $m BYRADIUS $radius km ASC | list {GEORADIUSBYMEMBER,GEORADIUSBYMEMBER_RO} $z $m $radius km \
| list {GEORADIUS,GEORADIUS_RO} $z -179.99 -85.05 $radius km

int XLEN $x | list XINFO STREAM $x

! list XRANGE $x $first + COUNT $count | list XREVRANGE $x + $first COUNT $count | list XREAD COUNT $count STREAMS $x $first \
| list XINFO STREAM $x FULL COUNT $count

! int COPY $x $t
! int XTRIM $t MINID $count
ok XSETID $t 9999999999999-0
int DEL $t

ok XGROUP CREATE $x $u $first
int XGROUP CREATECONSUMER $x $u ann
! list XREADGROUP GROUP $u ann COUNT $count STREAMS $x >
! list XAUTOCLAIM $x $u bob 0 0 COUNT $count | list XPENDING $x $u - + $count
list XCLAIM $x $u ann 0 $last | int XACK $x $u $last | list XINFO CONSUMERS $x $u | ok XGROUP SETID $x $u 0
int XGROUP DELCONSUMER $x $u bob
int XGROUP DESTROY $x $u

list XINFO GROUPS $x

str XADD $x * f $w
int XDEL $x $at | list XDELEX $x DELREF IDS 1 $at

str XGROUP CREATE $x $u 0 ; XADD $x * f $w
list XCLAIM $x $u ann 0 $at FORCE JUSTID
list XACKDEL $x $u IDS 1 $at
int XGROUP DESTROY $x $u

str ETCD GET $etcd $f | int ETCD DUE $etcd 9999 | int/ok ETCD UPKEEP $etcd 9999 | int/ok ETCD INIT $etcd

! list ETCD RANGE $etcd 0 9 LIMIT $count | list ETCD READ $etcd RANGE $range | list ETCD EVENTS $etcd 2 0

list ETCD WRITE $etcd PUT $put
list ETCD FREE $etcd DELETE $delete

! int SETRANGE $t $far x | ok SET $t $v
! str GET $t
! int APPEND $t x
int DEL $t

@last
! int ZREMRANGEBYRANK $z 1 $half | list/nil SPOP $e $half | list/nil LPOP $l $half | int XTRIM $x MINID $half

@last
! int UNLINK $keys $h $l $e $z $x

@last
! ok/error SWAPDB 0 2
! ok {FLUSHDB,FLUSHALL}
"""

# These look like data commands in the catalog, but touch no key.
NO_DATA = {"lolwut", "spublish", "ssubscribe", "sunsubscribe",
           "backup|endsessions", "keyspace|create", "keyspace|alter", "keyspace|drop",
           "function|load", "function|delete", "function|restore", "function|flush"}
CONTAINERS = {"OBJECT", "MEMORY", "XGROUP", "XINFO", "ETCD", "CHANGES"}
COLLECTIONS = {"$h", "$l", "$e", "$z", "$x", "$etcd"}
KEYSPACES = {"feed": ["HISTORY", 3600], "siblings": ["MODE", "quorum", "SIBLINGS"], "quorum": ["MODE", "quorum"]}
SCRIPT = "local value for _, key in ipairs(KEYS) do value = redis.call('GET', key) end return value"
LIBRARY = "#!lua name=recipes\nredis.register_function{function_name='last', flags={'no-writes'}, callback=function(KEYS) %s end}" % SCRIPT
SCORE_STEP = 1 << 30  # as geohashes, such scores are kilometres apart
BATCH_BYTES = 1 << 20

Step = collections.namedtuple("Step", "forms grows")


class Form:
    """One way to make a request of a step: one command, or several. `name` is that of the first data command, as the catalog has it."""

    def __init__(self, text):
        kinds, self.text = text.split(None, 1)
        self.kinds = kinds.split("/")
        self.commands = [command.split() for command in self.text.split(" ; ")]
        words = self.commands[-1 if self.commands[0] == ["MULTI"] else 0]
        self.name = "|".join(words[:2 if words[0] in CONTAINERS else 1]).lower()


class Recipe:
    def __init__(self, text):
        lines = text.splitlines()
        self.on_connect = [line.split()[1:] for line in lines if line.startswith("@on ")]
        self.needs_cluster = "@cluster" in lines or any("quorum" in KEYSPACES.get(command[-1], ()) for command in self.on_connect)
        self.last, self.plain = "@last" in lines, "@plain" in lines
        self.steps = [Step([Form(each) for form in line.lstrip("! ").split(" | ") for each in self._expand(form)], line[0] == "!")
                      for line in lines if line[0] != "@"]
        self.names = {form.name for step in self.steps for form in step.forms}
        self.on_collections = bool(COLLECTIONS & set(text.split()))

    @staticmethod
    def _expand(form):
        choice = re.search(r"\{(.*?)\}", form)
        return [form.replace(choice[0], word) for word in choice[1].split(",")] if choice else [form]


ALL = [Recipe(text) for text in RECIPES.strip().split("\n\n")]


def data_commands(conn):
    """The names of the server's commands that have keys, or read or write data."""
    rows = conn.must("COMMAND")
    rows = [sub for row in rows for sub in row[9] or [row]]
    return {row[0].decode() for row in rows if row[3] or row[8] or {b"write", b"readonly"} & set(row[2])} - NO_DATA | {"exec", "conflicts"}


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def message(*fields):
    """Protobuf, with the fields numbered from 1."""
    return b"".join(bytes([n << 3]) + varint(field) if isinstance(field, int) else bytes([n << 3 | 2]) + varint(len(field)) + field
                    for n, field in enumerate(fields, 1))


def write_all(conn, commands):
    """In pipelines of about BATCH_BYTES."""
    commands = iter(commands)
    while True:
        batch, size = [], 0
        while size < BATCH_BYTES and len(batch) < 1000 and (command := next(commands, None)):
            batch.append(encode(*command))
            size += len(batch[-1])
        if not batch:
            return
        conn.send_raw(b"".join(batch))
        for request in batch:
            if isinstance(reply := conn.reply(), ErrorReply):
                raise AssertionError("%r answered an error: %s" % (request[:60], reply.decode()))


class Data:
    """Keys whose names begin with `prefix`, and the requests on them.

    strings, string_bytes       how many strings there are, and their length
    collections, elements       how many there are of each type, and the elements of each; `longer` has a factor for some types
    element_bytes, new_bytes    the length of an element, and of one that a recipe adds
    value_bytes                 the length of a string that a recipe makes
    reach                       how many elements a range has, from the middle on; None: all of them
    keys                        how many strings a command on several keys names
    """

    def __init__(self, prefix, *, strings, string_bytes, collections, elements, element_bytes, new_bytes, value_bytes, keys, reach=None,
                 longer=None, string_prefix=None):
        self.prefix, self.string_prefix = prefix, string_prefix or prefix + "s:"
        self.strings, self.string_bytes, self.collections, self.elements = strings, string_bytes, collections, elements
        self.element_bytes, self.new_bytes, self.value_bytes = element_bytes, new_bytes, value_bytes
        self.keys, self.reach, self.longer = keys, reach, longer or {}
        longest = max(string_bytes, element_bytes, new_bytes, value_bytes)
        self.noise = random.Random(1).randbytes(4000) * (longest // 4000 + 1)
        self.dump = self.cursor = None

    def member(self, n):
        return b"%08d" % n + self.noise[:self.element_bytes - 8]

    def fill_strings(self, conn):
        write_all(conn, (("SET", self.string_prefix + str(n), self.noise[:self.string_bytes]) for n in range(self.strings)))

    def fill_collections(self, conn, types=COLLECTIONS):
        def add(kind, key, part):
            if kind == "$x":
                return [("XADD", key, n + 1, "f", self.member(n)) for n in part]
            if kind == "$etcd":
                return [("ETCD", "INIT", key)] + [("ETCD", "WRITE", key, "PUT", message(b"%08d" % n, self.member(n))) for n in part]
            command, before = {"$h": ("HSET", lambda n: [b"%08d" % n]), "$z": ("ZADD", lambda n: [n * SCORE_STEP]),
                               "$l": ("RPUSH", lambda n: []), "$e": ("SADD", lambda n: [])}[kind]
            return [(command, key, *(word for n in part for word in (*before(n), self.member(n))))]

        step = min(1000, BATCH_BYTES // 2 // self.element_bytes)
        for kind in sorted(types):
            numbers = range(int(self.elements * self.longer.get(kind, 1)))
            write_all(conn, (command for n in range(self.collections) for at in numbers[::step]
                             for command in add(kind, self.key(kind, n), numbers[at:at + step])))

    def prepare(self, conn):
        """After create_shared() and the strings."""
        self.dump = conn.must("DUMP", self.string_prefix + "0")
        conn.must("KEYSPACE", "USE", "feed")
        self.cursor = conn.must("CHANGES", "BEGIN")
        conn.must("SELECT", 0)

    def key(self, kind, i):
        return "%s%s:%d" % (self.prefix, kind[1:], i % self.collections)

    def words(self, i):
        """What each $word is in request number i. No two runs of a recipe have the same i."""
        at, count = i * 7919 % self.elements, self.reach or self.elements
        first = self.elements // 2 if self.reach else 0
        last, new = first + count - 1, b"new%d" % i
        return {
            # Keys: a string, one collection of each type (hash, list, set, sorted set, stream, etcd store), and two that don't exist yet.
            "$s": lambda: self.string_prefix + str(i % self.strings), "$prefix": lambda: self.string_prefix,
            **{kind: lambda kind=kind: self.key(kind, i) for kind in COLLECTIONS},
            "$t": lambda: "%st:%d" % (self.prefix, i), "$t2": lambda: "%su:%d" % (self.prefix, i),
            # Several strings. A command with $each is sent once for each of them.
            "$keys": lambda: [self.string_prefix + str((i * self.keys + n) % self.strings) for n in range(self.keys)],
            "$numkeys": lambda: self.keys,
            # Strings: a new one, the offset of its end, the side of a square of that size, and a range of bytes.
            "$v": lambda: self.noise[:self.value_bytes], "$far": lambda: self.value_bytes, "$side": lambda: math.isqrt(self.value_bytes),
            "$from": lambda: self.string_bytes - (self.reach or self.string_bytes), "$to": lambda: self.string_bytes - 1,
            # Elements: the index, field and member of one that exists; a new field, member and value.
            "$at": lambda: at, "$f": lambda: b"%08d" % at, "$m": lambda: self.member(at),
            "$u": lambda: new, "$n": lambda: new + self.noise[:self.new_bytes], "$w": lambda: self.noise[:self.new_bytes],
            # A range of elements: by index, score, member and distance.
            "$first": lambda: first, "$last": lambda: last, "$count": lambda: count, "$half": lambda: count // 2,
            "$min": lambda: first * SCORE_STEP, "$max": lambda: last * SCORE_STEP, "$span": lambda: count * SCORE_STEP,
            "$lexmin": lambda: b"[%08d" % first, "$lexmax": lambda: b"(%08d" % (last + 1), "$radius": lambda: 0.001 if self.reach else 20000,
            # Payloads.
            "$i": lambda: i + 1, "$empty": lambda: "", "$dump": lambda: self.dump, "$cursor": lambda: self.cursor,
            "$script": lambda: SCRIPT, "$sha": lambda: hashlib.sha1(SCRIPT.encode()).hexdigest(),
            "$node": lambda: b"\0\0\0" + varint(self.element_bytes) + self.member(at),
            "$range": lambda: message(b"%08d" % first, b"%08d" % (last + 1)),
            "$put": lambda: message(new, self.noise[:self.new_bytes]), "$delete": lambda: message(new),
        }

    def request(self, form, i):
        """Returns the commands of request number i, encoded."""
        words = self.words(i)

        def fill(command, each=None):
            values = (each if word == "$each" else words[word]() if word[0] == "$" else word for word in command)
            return encode(*itertools.chain.from_iterable(value if isinstance(value, list) else [value] for value in values))

        return [fill(command, each) for command in form.commands for each in (words["$keys"]() if "$each" in command else [None])]


def create_shared(conn, is_cluster):
    """The keyspaces and scripts that recipes name."""
    create_keyspaces(conn, is_cluster)
    load_scripts(conn)


def create_keyspaces(conn, is_cluster):
    for name, options in KEYSPACES.items():
        if is_cluster or "quorum" not in options:
            conn.must("KEYSPACE", "CREATE", name, *options)


def load_scripts(conn):
    conn.must("FUNCTION", "LOAD", LIBRARY)
    conn.must("SCRIPT", "LOAD", SCRIPT)
