// Limits of requests: usage in run.mjs.
import assert from 'node:assert/strict';
import fastifyLimit from '@fastify/rate-limit';
import AsyncLimiter from 'async-ratelimiter';
import Bottleneck from 'bottleneck';
import fastify from 'fastify';
import gcra from 'redis-gcra';
import { address, atEnd, ioredis, run, sleep, until } from './run.mjs';

const ALLOWED = 20;
const ASKED = 50;
const WINDOW_MS = 60000;

// ask(n): whether a request at server n is let through. Of many at a time exactly the allowed ones are, and others after the window.
async function limits({ key, ask }) {
  const client = ioredis(0);
  await client.del(key);
  const answers = await Promise.all([...Array(ASKED).keys()].map(ask));
  assert.equal(answers.filter(Boolean).length, ALLOWED, 'requests that were let through');
  const left = await client.pttl(key);
  assert.ok(left > 0 && left <= WINDOW_MS, `the window is over in ${left} ms`);
  await client.pexpire(key, 1);
  await until('others are let through after the window', () => ask(1));
}

run({
  '@fastify/rate-limit': {
    use: async () => {
      const servers = await Promise.all([0, 1].map(async (n) => {
        const server = fastify();
        await server.register(fastifyLimit, { max: ALLOWED, timeWindow: WINDOW_MS, redis: ioredis(n), nameSpace: 'limit:fast:' });
        server.get('/', () => 'ok');
        atEnd(() => server.close());
        return server;
      }));
      await limits({ key: 'limit:fast:127.0.0.1', ask: async (n) => (await servers[n % 2].inject('/')).statusCode === 200 });
    },
  },
  'redis-gcra': {
    use: () => {
      const limiters = [0, 1].map((n) => gcra({ redis: ioredis(n), keyPrefix: 'limit', burst: ALLOWED, rate: ALLOWED, period: WINDOW_MS }));
      return limits({ key: 'limit/gcra', ask: async (n) => !(await limiters[n % 2].limit({ key: 'gcra' })).limited });
    },
  },
  'async-ratelimiter': {
    use: () => {
      const limiters = [0, 1].map((n) => new AsyncLimiter({ db: ioredis(n), namespace: 'limit', max: ALLOWED, duration: WINDOW_MS }));
      return limits({ key: 'limit:async', ask: async (n) => (await limiters[n % 2].get({ id: 'async' })).remaining > 0 });
    },
  },
  bottleneck: {
    plainOnly: true,
    use: async () => {
      const limiters = [];
      atEnd(() => Promise.all(limiters.map((limiter) => limiter.disconnect(false))));
      for (const n of [0, 1]) { // in turn, or the first one may clear the second one's registration
        limiters.push(new Bottleneck({ id: 'bottle', datastore: 'ioredis', clearDatastore: n === 0, clientOptions: address(n), maxConcurrent: 1 }));
        await limiters[n].ready();
      }
      let working = 0;
      await Promise.all([...Array(ALLOWED).keys()].map((n) => limiters[n % 2].schedule(async () => {
        working += 1;
        assert.equal(working, 1, 'jobs at a time');
        await sleep(1);
        working -= 1;
      })));
    },
  },
});
