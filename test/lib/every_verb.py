"""A recipe for each verb of torc, and for each HTTP route of a node. The tables of both are read from the source."""

import pathlib
import re

import names

# The command lines of a recipe run one after the other. $new is a path that does not exist, and $peer the peer port of an empty node.
# $source is the port of another node, of which $backup, $export and $snapshot were made.
VERBS = [
    ["backup create $new --with-users", "backup list $new", "backup verify $new", "backup prune $new --keep 1"], ["backup mark $new name"],
    ["backup create $new --partial"], ["backup verify $backup --restore"], ["backup restore $backup -n 0 --into 5 --dry-run"],
    ["backup restore $backup --replace --dry-run"],
    ["export $new --all --partial --format jsonl"], ["export $new -n 0 --partial --format rdb"], ["import $export -n 6"],
    ["import redis://127.0.0.1:$source/0 -n 7", "import redis://127.0.0.1:$source/0 -n 7 --verify"], ["restore $snapshot $new"],
    ["etcd init"], ["bench a -n 9 --keys 20 --clients 2 --for 100ms"], ["status"], ["status --json"], ["cluster status"], ["top"],
    ["certs create n1 --dir $new"],
]
OF_CLUSTERS = [["ring"], ["cluster ring"], ["cluster moves"], ["cluster plan leave n3"], ["cluster rebuild"], ["cluster rebuild-log"]]
# These may fail in any state. A removal that is accepted would not end in most.
WAITING = ["status --wait --timeout 1s", "cluster safe-to-stop --watch --timeout 1s", "cluster remove nobody --watch", "cluster replace n3 nobody --watch"]
# These run until they are interrupted.
ENDLESS = ["backup archive $new --every 5s", "watch -n feed --from oldest"]
# These may end the node's state.
LAST = ["backup restore $backup --merge", "cluster join 127.0.0.1:$peer"]
LAST_OF_CLUSTERS = ["cluster leave n1"]

PAGES = ["/", "/status.css", "/status.js", "/livez", "/readyz", "/healthz", "/metrics", "/status.json", "/top.json"]

# Of etcd's port: (path, body), one after the other. A request without a body is a GET.
_LEADER = {"name": b"vote", "key": b"vote/8", "lease": 8}
GATEWAY = [
    *([(path, None)] for path in ("/version", "/livez", "/readyz", "/health")),
    [("kv/put", {"key": b"k", "value": b"v"}), ("kv/range", {"key": b"k"}), ("watch", {"create_request": {"key": b"k"}}),
     ("kv/txn", {"success": [{"request_put": {"key": b"k"}}]}), ("kv/deleterange", {"key": b"k"}), ("kv/compaction", {"revision": 2})],
    [("lease/grant", {"ID": 7, "TTL": 900}), ("lease/keepalive", {"ID": 7}), ("lease/timetolive", {"ID": 7, "keys": True}), ("lease/leases", {}),
     ("lock/lock", {"name": b"lock", "lease": 7}), ("lock/unlock", {"key": b"lock/7"}), ("lease/revoke", {"ID": 7})],
    [("lease/grant", {"ID": 8, "TTL": 900}), ("election/campaign", {"name": b"vote", "lease": 8, "value": b"v"}),
     ("election/leader", {"name": b"vote"}), ("election/observe", {"name": b"vote"}), ("election/proclaim", {"leader": _LEADER, "value": b"w"}),
     ("election/resign", {"leader": _LEADER})],
    *([(path, {})] for path in ("cluster/member/list", "maintenance/status", "maintenance/alarm", "maintenance/defragment")),
]
# These wait for a leader by design, until the request's deadline.
GATEWAY_WAITS = {"watch", "election/observe"}
# Every node without a password refuses these.
GATEWAY_REFUSED = [("auth/authenticate", {"name": "guest", "password": "secret"}),
                   *((path, {}) for path in ("maintenance/snapshot", "maintenance/hash", "maintenance/transfer-leadership", "auth/", "cluster/"))]


def _rows(pattern, *paths):
    return {row for path in paths for row in re.findall(pattern, pathlib.Path(names.ROOT, "src", path).read_text(), re.M)}


def tables():
    """For verbs, pages and routes of etcd's port: (those in the source, those that have a recipe)."""
    verbs = {" ".join(words).strip() for words in _rows(r'^X\(\w+, "(\w+)", "([\w-]*)"', "tool/cli/verbs.def")}
    lines = [line.split() for line in sum(VERBS + OF_CLUSTERS, WAITING + ENDLESS + LAST + LAST_OF_CLUSTERS)]
    return [(verbs, {words[0] if words[0] in verbs else " ".join(words[:2]) for words in lines}),
            (_rows(r'\{"(/[^"]*)",', "runtime/run/http/server_http.c", "runtime/run/http/page_files.c"), set(PAGES)),
            (_rows(r'(?:^    \{|\(path, slice_str\()"([^"]+)"', "serving/grpc/gateway.c"), {path for path, _ in sum(GATEWAY, GATEWAY_REFUSED)})]
