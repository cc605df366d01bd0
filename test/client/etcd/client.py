"""Tests python3-etcd3 against 127.0.0.1, on the port given as the argument."""

import sys

import etcd3

client = etcd3.client("127.0.0.1", int(sys.argv[1]))
events, cancel = client.watch_prefix("/py/")
lease = client.lease(600)
client.put("/py/a", "1")
client.put("/py/b", "2", lease=lease)
assert [value for value, _ in client.get_prefix("/py/")] == [b"1", b"2"]
assert client.replace("/py/a", "1", "3") and not client.replace("/py/a", "1", "4")
assert lease.refresh()[0].TTL == 600 and lease.keys == [b"/py/b"]
lease.revoke()
seen = [next(events) for _ in range(4)]
assert [(type(event).__name__, event.key, event.value) for event in seen] == [
    ("PutEvent", b"/py/a", b"1"), ("PutEvent", b"/py/b", b"2"), ("PutEvent", b"/py/a", b"3"), ("DeleteEvent", b"/py/b", b"")], seen
cancel()
with client.lock("py", ttl=600) as lock:
    assert lock.is_acquired()
assert client.status().version == "3.5.13" and len(list(client.members)) == 3
print("ok")
