// Limits of npm's `rate-limiter-flexible` and `rate-limit-redis`, which count by scripts: node library_limits.mjs PORT [PORT...]
// Each port is a way to the same keys.
import assert from 'node:assert/strict';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import Redis from 'ioredis';
import { RateLimiterRedis, RateLimiterRes } from 'rate-limiter-flexible';
import { RedisStore } from 'rate-limit-redis';

const ALLOWED = 20;
const ASKED = 50;
const clients = process.argv.slice(2).map((port) => new Redis({ host: '127.0.0.1', port: Number(port) }));
const client = (n) => clients[n % clients.length];
const times = [...Array(ASKED).keys()];

async function flexible() {
  const limiters = clients.map((storeClient) => new RateLimiterRedis({
    storeClient, keyPrefix: 'limit:flexible', points: ALLOWED, duration: 60, blockDuration: 100,
  }));
  const results = await Promise.allSettled(times.map((n) => limiters[n % limiters.length].consume('user')));
  assert.equal(results.filter((each) => each.status === 'fulfilled').length, ALLOWED);
  for (const { reason } of results.filter((each) => each.status === 'rejected')) {
    assert.ok(reason instanceof RateLimiterRes, String(reason));
    assert.ok(reason.msBeforeNext > 50000);
  }
  await limiters[0].delete('user');
  assert.equal((await limiters[0].consume('user')).remainingPoints, ALLOWED - 1);
}

async function website() {
  const servers = await Promise.all(clients.map((each) => new Promise((resolve) => {
    const app = express();
    const store = new RedisStore({ prefix: 'limit:site:', sendCommand: (...words) => each.call(...words) });
    app.use(rateLimit({ windowMs: 60000, limit: ALLOWED, store }));
    app.get('/', (_, response) => response.send('ok'));
    const server = app.listen(0, '127.0.0.1', () => resolve(server));
    server.keepAliveTimeout = 0; // else it may close an idle connection just when fetch() uses it again
  })));
  const answers = await Promise.all(times.map((n) => fetch(`http://127.0.0.1:${servers[n % servers.length].address().port}/`)));
  assert.equal(answers.filter((each) => each.status === 200).length, ALLOWED);
  assert.equal(answers.filter((each) => each.status === 429).length, ASKED - ALLOWED);
  for (const server of servers) {
    server.closeAllConnections();
    server.close();
  }
}

await flexible();
await website();
await Promise.all(clients.map((each) => each.quit()));
