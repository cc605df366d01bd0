"""A recipe for each command and subcommand of the catalog: those of recipes.py on small data, and here all the others.

The language is that of recipes.py, with these additions:

    @cluster            the replies have their kinds only on a member
    @plain              the commands end or take over their connection, so `states` does not send them inside MULTI or a script
    @last               also marks what may change the node's role, or what other recipes rely on
    $got                the first reply of this run of the recipe; of BACKUP BEGIN, its id

A recipe runs on the first of four members n1 to n4, or on a standalone node n1. The kind `error` is for a command that is always
refused, or whose work needs a fault. SHUTDOWN has only a harmless form here.
"""

import binascii
import collections
import re

import recipes
from resp import ErrorReply, parse

RECIPES = """
list BACKUP BEGIN | list BACKUP BEGIN PARTIAL | list BACKUP BEGIN ONCE
list/error BACKUP READ $got 0 ROWS 0 | list/error BACKUP READ $got 0 LOCKS 0 | nil/error BACKUP READ $got 0 ROWS 0 SINCE $got
ok BACKUP END $got

list BACKUP {CLUSTER,USERS} | list BACKUP CLUSTER NODES | ok BACKUP ENDSESSIONS 1

ok/error BACKUP REPORT OVERFILL ON
ok BACKUP REPORT OVERFILL OFF

ok BACKUP REPORT MADE $i 1 1 1
ok BACKUP REPORT {CHECKED,VERIFIED,MARKED} $i | ok BACKUP REPORT FAILED | ok BACKUP REPORT FAILED VERIFY

ok BACKUP REPORT ARCHIVED $i 60000
ok BACKUP REPORT FAILED ARCHIVE
ok BACKUP REPORT ENDED

list {ACL,CHANGES,CLIENT,CLUSTER,COMMAND,CONFIG,DEBUG,ETCD,FUNCTION,KEYSPACE,LATENCY,MEMORY,MODULE,OBJECT,PUBSUB,SCRIPT} HELP \
| list {SENTINEL,SLOWLOG,XGROUP,XINFO} HELP

ok {PING,HEARTBEAT,UNWATCH} | str ECHO x | list {TIME,ROLE,TOP} | str {LOLWUT,INFO} | str INFO everything \
| list/str STATUS | list/str EXPLAIN $s | list MODULE LIST | ok DEBUG SLEEP 0 | list HELLO 2 SETNAME name | ok SELECT 1 \
| error SHUTDOWN ABORT

@plain
ok {QUIT,RESET,MONITOR} | ok MULTI ; SET $t x ; DISCARD

list HELLO 3
ok CLIENT TRACKING ON OPTIN
ok CLIENT CACHING YES
str GET $s
list CLIENT TRACKINGINFO | int CLIENT GETREDIR

ok CLIENT TRACKING ON BCAST PREFIX $t
ok CLIENT TRACKING OFF

ok SET $t x
int WAIT 1 1 | list WAITAOF 1 0 1000
int DEL $t

str SESSION TOKEN
ok SESSION TOKEN $got

str SESSION NEW
ok/str SESSION $got

ok CONSISTENCY {one,all}
str CONSISTENCY
str GET $s

list COMMAND | int COMMAND COUNT | list COMMAND LIST FILTERBY ACLCAT hash | list COMMAND {INFO,DOCS} get cluster \
| list COMMAND {GETKEYS,GETKEYSANDFLAGS} COPY $s $t

list CONFIG GET * | ok CONFIG SET slowlog-log-slower-than 0 latency-monitor-threshold 1 | ok CONFIG RESETSTAT | ok CONFIG REWRITE

ok CONFIG SET notify-keyspace-events KEA
ok SET $t x PX 1
ok CONFIG SET notify-keyspace-events $empty

list SLOWLOG GET 128 | int SLOWLOG LEN | ok SLOWLOG RESET

str LATENCY DOCTOR | str/error LATENCY GRAPH command | list LATENCY HISTORY command | list LATENCY {HISTOGRAM,LATEST} | int LATENCY RESET

str MEMORY {DOCTOR,MALLOC-STATS} | list MEMORY STATS | ok MEMORY PURGE

ok SAVE | ok BGSAVE | ok/error BGSAVE SCHEDULE | ok BGREWRITEAOF | int LASTSAVE

list ACL {CAT,LIST,LOG,USERS} | list ACL CAT read | ok ACL LOG RESET | str ACL {GENPASS,WHOAMI} | ok ACL {SAVE,LOAD}

ok ACL SETUSER $u on >secret ~* +@all
list ACL GETUSER $u | ok ACL DRYRUN $u GET $s | int CLIENT KILL USER $u
int ACL DELUSER $u

ok ACL SETUSER guest on >secret +ping
ok AUTH guest secret | list HELLO 3 AUTH guest secret

int CLIENT ID
int CLIENT UNBLOCK $got | int CLIENT KILL ID $got | str CLIENT LIST ID $got

str CLIENT SETNAME name ; CLIENT GETNAME | ok CLIENT SETINFO LIB-NAME name | str CLIENT {LIST,INFO} | ok CLIENT {REPLY,NO-EVICT,NO-TOUCH} ON

ok CLIENT PAUSE 10 {WRITE,ALL}
ok CLIENT UNPAUSE

str FUNCTION LOAD REPLACE $library
list FUNCTION LIST WITHCODE | list FUNCTION STATS | error {FUNCTION,SCRIPT} KILL
ok FUNCTION DELETE $u

str SCRIPT LOAD $script
list SCRIPT EXISTS $sha

list {SUBSCRIBE,PSUBSCRIBE,SSUBSCRIBE} $t
list {UNSUBSCRIBE,PUNSUBSCRIBE,SUNSUBSCRIBE} $t

list {UNSUBSCRIBE,PUNSUBSCRIBE,SUNSUBSCRIBE}

int {PUBLISH,SPUBLISH} $t x | list PUBSUB {CHANNELS,SHARDCHANNELS} | int PUBSUB NUMPAT | list PUBSUB {NUMSUB,SHARDNUMSUB} $t

list SENTINEL {GET-MASTER-ADDR-BY-NAME,MASTER,REPLICAS,SLAVES,SENTINELS} mymaster | list SENTINEL MASTERS

list KEYSPACE LIST | list KEYSPACE LIST DETAILS | list KEYSPACE INFO 0 | ok KEYSPACE USE feed

ok KEYSPACE CREATE $u | ok KEYSPACE CREATE $u MODE strong | ok KEYSPACE CREATE $u {TTL,HISTORY} 900 | ok KEYSPACE CREATE $u DB $db \
| ok KEYSPACE CREATE $u PARTITIONS {1,ALL} | ok KEYSPACE CREATE $u MAXSIZE 1mb | ok KEYSPACE CREATE $u MAXSIZE 1mb POLICY allkeys-lru
list KEYSPACE INFO $u
ok KEYSPACE DROP $u

@cluster
ok KEYSPACE CREATE $u REPLICAS 3 | ok KEYSPACE CREATE $u MODE quorum SIBLINGS | ok KEYSPACE CREATE $u MODE quorum READ 1 WRITE 3 \
| ok KEYSPACE CREATE $u ATOMIC yes
ok KEYSPACE DROP $u

ok KEYSPACE ALTER $space {TTL,HISTORY} 900 | ok KEYSPACE ALTER $space DB $db \
| ok KEYSPACE ALTER $space PARTITIONS 1 FLUSH | ok KEYSPACE ALTER $space MAXSIZE 1 POLICY allkeys-lru FORCE \
| ok KEYSPACE ALTER $space MAXSIZE 1gb ; KEYSPACE ALTER $space POLICY volatile-lru
ok KEYSPACE ALTER $space {TTL,HISTORY} 0 | ok KEYSPACE ALTER $space DB NONE \
| ok KEYSPACE ALTER $space PARTITIONS ALL FLUSH | ok KEYSPACE ALTER $space MAXSIZE 0 | ok KEYSPACE ALTER $space MAXSIZE 0

@cluster
ok KEYSPACE ALTER quorum READ 2 WRITE 2 | ok KEYSPACE ALTER $space ATOMIC yes ; KEYSPACE ALTER $space ATOMIC no

@cluster
ok KEYSPACE CREATE $u PARTITIONS 1
ok KEYSPACE ALTER $u PARTITIONS ALL ONLINE
ok KEYSPACE DROP $u

@cluster
str CLUSTER {INFO,NODES,MYID,MYSHARDID} | list CLUSTER {SLOTS,SHARDS,LINKS,STATUS,MOVES,GET} | int CLUSTER KEYSLOT $s \
| str CLUSTER SHOW {INFO,NODES,MYID} | list CLUSTER SHOW {SLOTS,SHARDS,LINKS} | int CLUSTER COUNTKEYSINSLOT $slot \
| list CLUSTER GETKEYSINSLOT $slot 10 | int CLUSTER COUNT-FAILURE-REPORTS n2 | ok/list CLUSTER SAFE-TO-STOP | ok/list CLUSTER SAFE-TO-STOP n2 \
| list CLUSTER PLAN JOIN ZONE b WEIGHT 200 COUNT 2 | list CLUSTER PLAN {LEAVE,REMOVE} n3 | list CLUSTER PLAN {WEIGHT,ZONE} n3 50 \
| ok/int CLUSTER SCRUB {0,ALL} | ok CLUSTER FEATURE 20 | ok {READONLY,READWRITE,ASKING}

ok CLUSTER FINISH-UPGRADE

@cluster
ok CLUSTER SET name recipes
list/str CLUSTER GET name
ok CLUSTER UNSET name

error CLUSTER {RESET,FAILOVER,FLUSHSLOTS,BUMPEPOCH,SAVECONFIG} | error CLUSTER {FORGET,REPLICATE,REPLICAS,SLAVES} n2 \
| error CLUSTER {ADDSLOTS,DELSLOTS,SET-CONFIG-EPOCH} 1 | error CLUSTER {ADDSLOTSRANGE,DELSLOTSRANGE} 1 2 | error CLUSTER SETSLOT 1 STABLE

@last
str FUNCTION DUMP
ok FUNCTION FLUSH
ok FUNCTION RESTORE $got

@last
ok SCRIPT FLUSH
str SCRIPT LOAD $script

@last
ok BACKUP REPORT RESTORING 1 $i | ok BACKUP REPORT RESTORING 1 $i SOME
ok BACKUP REPORT RESTORED $i | ok BACKUP REPORT DISMISSED

@last
@cluster
ok/int CLUSTER TRANSFER | ok/int/error CLUSTER TRANSFER 0 n2 | error CLUSTER FOUND | list/error CLUSTER REBUILD \
| list/error CLUSTER ACCEPTLOSS 0 | ok/int/list/error CLUSTER ACCEPTLOSS ALL FORCE

@last
@cluster
ok CLUSTER WEIGHT n1 50 | ok CLUSTER ZONE n1 b | ok KEYSPACE ALTER $space REPLICAS 4 TOGETHER
ok CLUSTER WEIGHT n1 100 | ok CLUSTER ZONE n1 $empty | ok KEYSPACE ALTER $space REPLICAS 3 TOGETHER

@last
@cluster
ok {JOIN,ADD_BACKUP} 127.0.0.1 $peer | ok CLUSTER MEET 127.0.0.1 $peer $peer

@last
@cluster
error CLUSTER REBUILD n2 n3 FORCE | list/error CLUSTER REBUILD-LOG | error CLUSTER REBUILD-LOG n1 n2 n3 FORCE

@last
@cluster
ok LEAVE n1 FORCE
ok CLUSTER KEEP n1

@last
@cluster
ok CLUSTER REMOVE n3 FORCE | ok CLUSTER REPLACE n3 n1 FORCE
"""

KINDS = {b"+": "ok", b":": "int", b"$": "str", b"=": "str", b"*": "list", b"%": "list", b"~": "list", b"_": "nil", b"-": "error"}
# Such an error shows that the arguments did not reach the command's work.
MALFORMED = re.compile(rb"syntax error|wrong number of arguments|unknown (sub)?command|not an integer")
CONTAINERS = {"ACL", "BACKUP", "CLIENT", "CLUSTER", "COMMAND", "CONFIG", "FUNCTION", "KEYSPACE", "LATENCY", "MODULE", "PUBSUB", "SCRIPT",
              "SENTINEL", "SLOWLOG", *recipes.CONTAINERS}
SPACE = "altered"

ALL = recipes.ALL + [recipes.Recipe(text) for text in RECIPES.strip().split("\n\n")]


class Run(collections.namedtuple("Run", "recipe forms")):
    """One way through a recipe, for a connection of its own: a form of each step."""

    def __str__(self):
        return " ; ".join(form.text for form in self.forms)


def runs(chosen=ALL):
    """Each form of the recipes is in at least one of these."""
    return [Run(recipe, [step.forms[n % len(step.forms)] for step in recipe.steps])
            for recipe in chosen for n in range(max(len(step.forms) for step in recipe.steps))]


def name_of(words):
    """As the catalog has it."""
    return "|".join(words[:2 if words[0] in CONTAINERS else 1]).lower()


def uncovered(conn, chosen=ALL):
    """The server's commands, and the options of KEYSPACE, that none of these recipes has."""
    sent = [words for run in runs(chosen) for form in run.forms for words in form.commands]
    catalog = {sub[0].decode() for row in conn.must("COMMAND") for sub in row[9] or [row]}
    for line in conn.must("KEYSPACE", "HELP"):
        if found := re.match(r"(CREATE|ALTER|LIST) (.*)", line.decode()):
            catalog |= {"keyspace|%s %s" % (found[1].lower(), option) for option in re.findall(r"\b[A-Z]+\b", found[2])}
    return sorted(catalog - set(map(name_of, sent)) - {"%s %s" % (name_of(words), word) for words in sent for word in words})


def kind_of(raw):
    return "nil" if raw[1:3] == b"-1" and raw[:1] in b"$*" else KINDS[raw[:1]]


class Data(recipes.Data):
    """Small keys that begin with `prefix`. KEYSPACE ALTER changes the keyspace `space`. `peer_port` is that of a node to join."""

    def __init__(self, prefix, space=SPACE, peer_port=None):
        super().__init__(prefix, strings=8, string_bytes=100, collections=2, elements=20, element_bytes=20, new_bytes=20, value_bytes=100,
                         keys=4)
        self.space, self.peer_port = space, peer_port
        self.got = {}

    def fill(self, conn):
        """After create_shared()."""
        self.fill_strings(conn)
        self.fill_collections(conn)
        self.prepare(conn)

    def words(self, i):
        words = super().words(i)
        return {**words, "$got": lambda: self.got.get(i) or 1, "$space": lambda: self.space, "$peer": lambda: self.peer_port,
                "$db": lambda: 16 + i % 200, "$slot": lambda: binascii.crc_hqx(words["$s"]().encode(), 0) % 16384,
                "$library": lambda: "#!lua name=new%d\nredis.register_function('new%d', function() return 1 end)" % (i, i)}

    def send(self, conn, run, i, wrap=lambda commands: commands):
        """Yields each form of the run with its raw replies. No two runs have the same i. `wrap` may change a form's encoded commands."""
        conn.pipeline(run.recipe.on_connect)
        for form in run.forms:
            commands = wrap(self.request(form, i))
            conn.send_raw(b"".join(commands))
            replies = [conn.raw_reply() for _ in commands]
            self.note(i, parse(replies[-1], 0)[0])
            yield form, replies

    def note(self, i, got):
        """Keeps the first reply of run i for $got."""
        if isinstance(got, list) and got[:1] == [b"id"]:
            got = got[1]
        self.got.setdefault(i, got if isinstance(got, (int, bytes)) and not isinstance(got, ErrorReply) else None)


def create_shared(conn, is_cluster):
    """The keyspaces and scripts that recipes name."""
    recipes.create_shared(conn, is_cluster)
    conn.must("KEYSPACE", "CREATE", SPACE)
