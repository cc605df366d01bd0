// Locks of npm's `redlock` and `redis-semaphore`, which release and extend them by scripts: node library_locks.mjs PORT [PORT...]
// Each port is a way to the same keys.
import assert from 'node:assert/strict';
import Redis from 'ioredis';
import Redlock from 'redlock';
import { Mutex } from 'redis-semaphore';

const clients = process.argv.slice(2).map((port) => new Redis({ host: '127.0.0.1', port: Number(port) }));
const client = (n) => clients[n % clients.length];

async function redlock() {
  const locks = [0, 1].map((n) => new Redlock([client(n)], { retryCount: 0 }));
  const held = await locks[0].lock('lock:red', 500000);
  await assert.rejects(locks[1].lock('lock:red', 500000), { name: 'LockError' });
  const longer = await held.extend(2000000);
  assert.ok(await client(1).pttl('lock:red') > 1500000);
  await longer.unlock();
  assert.equal(await client(1).exists('lock:red'), 0);
  const short = await locks[0].lock('lock:red', 500000); // with 100 ms it is refused when the answer takes as long
  await client(0).pexpire('lock:red', 1);
  while (await client(1).exists('lock:red'));
  const next = await locks[1].lock('lock:red', 500000);
  await assert.rejects(short.unlock(), { name: 'LockError' }); // it is another's by now
  assert.equal(await client(0).exists('lock:red'), 1);
  await next.unlock();
}

// Many add to a number by GET and SET, each with the lock: no addition is lost.
async function counted() {
  const WORKERS = 8;
  const ROUNDS = 10;
  await client(0).set('lock:sum', 0);
  await Promise.all([...Array(WORKERS).keys()].map(async (worker) => {
    const mutex = new Mutex(client(worker), 'sum', { acquireTimeout: 180000, retryInterval: 5, lockTimeout: 500000 });
    for (let round = 0; round < ROUNDS; round++) {
      await mutex.acquire();
      const sum = Number(await client(worker).get('lock:sum'));
      await client(worker).set('lock:sum', sum + 1);
      await mutex.release();
    }
  }));
  assert.equal(await client(0).get('lock:sum'), String(WORKERS * ROUNDS));
}

await redlock();
await counted();
await Promise.all(clients.map((each) => each.quit()));
