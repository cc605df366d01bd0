// Runs programs that use libraries as their users would, and says of each whether it worked:
//
//     node locks.mjs [--cluster] [--only NAME] PORT [PORT...]     each port is a way to the same keys
//
// prints a line for each library: its name, a tab, and `ok` or what went wrong. One that does not end in time has failed.
// With --cluster libraries get cluster clients; those that can't take one are left out.
import Redis from 'ioredis';
import { createClient, createCluster } from 'redis';
import { createClient as createClient4 } from 'redis-4';

const LIMIT_MS = 100000;

const words = process.argv.slice(2);
export const cluster = words[0] === '--cluster' && Boolean(words.shift());
const only = words[0] === '--only' && words.splice(0, 2)[1];
export const ports = words.map(Number);

const made = [];
const port = (n) => ports[n % ports.length];
const ignore = () => {}; // a lost connection is made again; what can't be is seen by what the library answers

// Connections of ioredis and of node-redis: with another number by another port.
export const address = (n) => ({ host: '127.0.0.1', port: port(n) });
export const url = (n) => `redis://127.0.0.1:${port(n)}`;

export function ioredis(n, options = {}) {
  const client = cluster ? new Redis.Cluster([address(n)], { redisOptions: options }) : new Redis({ ...address(n), ...options });
  client.on('error', ignore);
  made.push(() => client.disconnect());
  return client;
}

// For publishers that don't wait for replies: until it is ready, ioredis sends a PUBLISH ahead of those that it queued while connecting.
export async function readyIoredis(n) {
  const client = ioredis(n);
  await new Promise((resolve) => client.once('ready', resolve));
  return client;
}

async function connect(client) {
  client.on('error', ignore);
  await client.connect();
  made.push(() => (client.destroy ? client.destroy() : client.disconnect()));
  return client;
}

export const redis = (n) => connect(cluster ? createCluster({ rootNodes: [{ url: url(n) }] }) : createClient({ url: url(n) }));
export const redis4 = (n) => connect(createClient4({ url: url(n) }));

export const atEnd = (end) => made.push(end);
export const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

export async function until(what, ready) {
  for (const end = Date.now() + LIMIT_MS / 2; !await ready(); await sleep(5)) if (Date.now() > end) throw new Error(`not in time: ${what}`);
}

// libraries: { NAME: { use: async () => ..., plainOnly: true when it can't take a cluster client } }
export async function run(libraries) {
  let fail;
  process.on('uncaughtException', (error) => fail(error));
  process.on('unhandledRejection', (error) => fail(error));
  for (const [name, { use, plainOnly }] of Object.entries(libraries)) {
    if ((only && only !== name) || (cluster && plainOnly)) continue;
    const failed = new Promise((_, reject) => { fail = reject; });
    const late = setTimeout(() => fail(new Error('did not end')), LIMIT_MS);
    const result = await Promise.race([use(), failed]).then(() => 'ok', (error) => `${error?.stack ?? error}`);
    clearTimeout(late);
    process.stdout.write(`${name}\t${JSON.stringify(result).slice(1, -1)}\n`);
    for (const end of made.splice(0).reverse()) await Promise.resolve().then(end).catch(ignore);
  }
  process.exit(0);
}
