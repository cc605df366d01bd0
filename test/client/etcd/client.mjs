// npm's etcd3 against the endpoints in the arguments.
import assert from "node:assert/strict";
import { Etcd3 } from "etcd3";

const client = new Etcd3({ hosts: process.argv.slice(2) });
const watcher = await client.watch().prefix("/npm/").withPreviousKV().create();
const seen = [];
const deleted = new Promise((resolve) => watcher.on("delete", (pair, previous) => resolve(`${pair.key}=${previous.value}`)));
watcher.on("put", (pair) => seen.push(`${pair.key}=${pair.value}`));

const lease = client.lease(600);
assert.ok(Number((await client.put("/npm/a").value("1").exec()).header.revision) > 1);
await lease.put("/npm/b").value("2");
await lease.keepaliveOnce();
assert.deepEqual(await client.getAll().prefix("/npm/").strings(), { "/npm/a": "1", "/npm/b": "2" });
await client.stm().transact(async (txn) => txn.put("/npm/a").value((await txn.get("/npm/a").number()) + 1));
await lease.revoke();
assert.equal(await deleted, "/npm/b=2");
assert.deepEqual(seen, ["/npm/a=1", "/npm/b=2", "/npm/a=2"]);
await client.lock("npm").do(() => assert.rejects(client.lock("npm").acquire()));
await watcher.cancel();
client.close();
console.log("ok");
process.exit(0);
