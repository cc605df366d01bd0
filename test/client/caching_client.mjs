// For test/suites/tracking_clients: node-redis with its client-side cache. Argument: a port.
// For each line of keys on its input it prints how many reads its cache has answered, and their distinct values.
import { createInterface } from "node:readline";
import { BasicClientSideCache, createClient } from "redis-6";

const cache = new BasicClientSideCache();
const db = createClient({ url: `redis://127.0.0.1:${process.argv[2]}`, RESP: 3, clientSideCache: cache });
db.on("error", console.error);
await db.connect();

for await (const line of createInterface({ input: process.stdin })) {
  const before = cache.stats().hitCount;
  const values = await Promise.all(line.split(" ").map((key) => db.get(key).catch(String)));
  console.log(`${cache.stats().hitCount - before} ${[...new Set(values)]}`);
}
db.destroy();
