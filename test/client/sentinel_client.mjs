// ioredis and node-redis for test/suites/sentinel_clients, which describes the arguments, input and output.
import { createInterface } from 'node:readline';

const [library, password, sentinelPassword, ...ports] = process.argv.slice(2).map((word) => word || undefined);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const report = (error) => console.error(String(error));

async function connect() {
  if (library === 'ioredis') {
    const { Redis } = await import('ioredis');
    return new Redis({ name: 'mymaster', sentinels, password, sentinelPassword }).on('error', report);
  }
  const { createSentinel } = await import('redis-6');
  const logins = { nodeClientOptions: { password }, sentinelClientOptions: { password: sentinelPassword } };
  return createSentinel({ name: 'mymaster', sentinelRootNodes: sentinels, ...logins }).on('error', report).connect();
}

const db = await connect();
for await (const line of createInterface({ input: process.stdin })) {
  const [a, b, value] = line.split(' ');
  try {
    await db.set(a, value);
    console.log((await (library === 'ioredis' ? db.mget(a, b) : db.mGet([a, b]))).join(' '));
  } catch (error) {
    console.log('error', JSON.stringify(String(error)));
  }
}
process.exit(0);
