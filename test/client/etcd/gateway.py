"""OpenStack's etcd3gw, which uses the JSON gateway. The argument is the port."""

import sys

from etcd3gw.client import Etcd3Client

client = Etcd3Client("127.0.0.1", int(sys.argv[1]), api_path="/v3/")
client.session.trust_env = False  # no proxy
events, cancel = client.watch_prefix("gw/")
try:
    lease = client.lease(600)
    assert client.create("gw/a", "1", lease) and not client.create("gw/a", "2")
    assert lease.refresh() == 600 and lease.keys() == [b"gw/a"]
    assert client.replace("gw/a", "1", "x" * 100000) and client.get("gw/a") == [b"x" * 100000]
    assert [len(next(events)["kv"]["value"]) for _ in range(2)] == [1, 100000]
finally:
    cancel()
with client.lock("gw", ttl=600) as lock:
    assert lock.is_acquired() and not client.lock("gw").acquire()
assert lease.revoke() and client.delete_prefix("gw/") and client.members()[0]["clientURLs"]
print("ok")
