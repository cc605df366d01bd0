// For test/suites/tracking_clients: undici caches a page in Redis and in its own memory, and another store purges it.
// Arguments: the port of a balancer, and that of a node.
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "iovalkey";
import { Agent, interceptors } from "undici";
import { RedisCacheStore } from "undici-cache-redis";

const [balancer, node] = process.argv.slice(2).map((port) => ({ host: "127.0.0.1", port: Number(port) }));

async function until(what, condition) {
  for (const end = Date.now() + 30000; !(await condition()); await sleep(20))
    if (Date.now() > end) throw new Error(`waited in vain for ${what}`);
}

function errorCallback(error) {
  throw error;
}

let version = 1;
const origin = createServer((request, response) => {
  response.writeHead(200, { "cache-control": "public, max-age=3600", "cache-tag": "news" }).end(`page ${version}`);
}).listen(0, "127.0.0.1");
await once(origin, "listening");

const store = new RedisCacheStore({ clientOpts: balancer, cacheTagsHeader: "cache-tag", errorCallback });
const purger = new RedisCacheStore({ clientOpts: node, tracking: false, errorCallback });
const admin = new Redis(node);
const agent = new Agent().compose(interceptors.cache({ store }));
const get = async () => (await agent.request({ origin: `http://127.0.0.1:${origin.address().port}`, path: "/", method: "GET" })).body.text();

await until("the subscription", async () => (await admin.pubsub("NUMSUB", "__redis__:invalidate"))[1] === 1);
const clients = (await admin.client("LIST")).split("\n").filter((line) => / flags=[tP]/.test(line));
console.log(`nodes: ${new Set(clients.map((line) => line.match(/laddr=\S+/)[0])).size}`);

let lookups = 0; // in Redis
const find = store.findCacheByKey.bind(store);
store.findCacheByKey = (key) => (lookups++, find(key));
await until("a page from memory", async () => lookups === (await get(), lookups));
version = 2;
const before = lookups;
console.log(`before the purge: ${await get()}, from ${lookups === before ? "memory" : "Redis"}`);

await purger.deleteTags(["news"]);
await until("the purge", async () => (await get()) !== "page 1");
console.log(`after the purge: ${await get()}`);
process.exit(0);
