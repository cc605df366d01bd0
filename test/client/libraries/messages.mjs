// Messages between servers: usage in run.mjs.
import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { Bus } from '@boringnode/bus';
import { RedisTransport } from '@boringnode/bus/transports/redis';
import { createRedisEventTarget } from '@graphql-yoga/redis-event-target';
import { createAdapter } from '@socket.io/redis-adapter';
import { Emitter } from '@socket.io/redis-emitter';
import moleculer from 'moleculer';
import mqemitter from 'mqemitter-redis';
import NodeRedisPubSub from 'node-redis-pubsub';
import ShareDbPubSub from 'sharedb-redis-pubsub';
import { Server } from 'socket.io';
import { io } from 'socket.io-client';
import { address, atEnd, ioredis, ports, readyIoredis, redis, run, until } from './run.mjs';
import Redis from 'ioredis';

const COUNT = 100;

// Two servers, { on: async (then) => ..., send: (n) => ... }: each hears everything once and in order, also what is said after its
// connection to the server was lost.
async function messages(servers) {
  const heard = servers.map(() => []);
  await Promise.all(servers.map((server, n) => server.on((message) => heard[n].push(message))));
  for (const [from, server] of servers.entries()) {
    for (let n = 0; n < COUNT; n++) await server.send({ from, n });
  }
  const sent = servers.flatMap((_, from) => [...Array(COUNT).keys()].map((n) => ({ from, n })));
  for (const [n, got] of heard.entries()) {
    await until(`server ${n} hears all messages`, () => got.length >= sent.length);
    for (const from of servers.keys()) {
      assert.deepEqual(got.filter((each) => each.from === from), sent.filter((each) => each.from === from), `what server ${n} hears of ${from}`);
    }
  }

  await Promise.all(ports.map(async (port) => {
    const client = new Redis({ host: '127.0.0.1', port });
    await client.client('KILL', 'TYPE', 'pubsub');
    client.disconnect();
  }));
  for (const from of servers.keys()) {
    let n = COUNT;
    await until(`all hear server ${from} again`, async () => {
      await server(from, n++);
      return heard.every((got) => got.some((each) => each.from === from && each.n >= COUNT));
    });
  }
  for (const got of heard) {
    const keys = got.map(({ from, n }) => `${from}:${n}`);
    assert.equal(new Set(keys).size, keys.length, 'a message came twice');
  }
  function server(from, n) { return servers[from].send({ from, n }); }
}

const both = async (make) => messages(await Promise.all([0, 1].map(make)));
const called = (what) => new Promise((resolve, reject) => what((error) => (error ? reject(error) : resolve())));

run({
  '@socket.io/redis-emitter': { // a program without sockets speaks to those at two servers
    use: async () => {
      const guests = await Promise.all([0, 1].map(async (n) => {
        const http = createServer();
        const server = new Server(http, { adapter: createAdapter(ioredis(n), ioredis(n)) });
        atEnd(() => server.close());
        server.on('connection', (socket) => socket.join(`room-${n}`));
        await new Promise((resolve) => http.listen(0, '127.0.0.1', resolve));
        const guest = io(`http://127.0.0.1:${http.address().port}`, { transports: ['websocket'] });
        atEnd(() => guest.disconnect());
        await new Promise((resolve) => guest.once('connect', resolve));
        return guest;
      }));
      const emitter = new Emitter(await readyIoredis(0));
      const heard = guests.map(() => []);
      guests.forEach((guest, n) => guest.on('news', (text) => heard[n].push(text)));
      await until('guests of both servers hear an emitter', () => { emitter.emit('news', 'all'); return heard.every((each) => each.length); });
      emitter.to('room-1').emit('news', 'one');
      emitter.emit('news', 'end');
      await until('the last word', () => heard.every((each) => each.at(-1) === 'end'));
      assert.deepEqual(heard.map((each) => each.filter((text) => text === 'one').length), [0, 1], 'who hears what is said in a room');
    },
  },
  'mqemitter-redis': {
    use: () => both((n) => {
      const emitter = mqemitter({ subConn: ioredis(n), pubConn: ioredis(n) });
      atEnd(() => called((done) => emitter.close(done)));
      return {
        on: (then) => called((done) => emitter.on('mq/+', ({ body }, next) => { then(body); next(); }, done)),
        send: (body) => called((done) => emitter.emit({ topic: 'mq/news', body }, done)),
      };
    }),
  },
  'node-redis-pubsub': { // has a node-redis 3 of its own
    plainOnly: true,
    use: () => both((n) => {
      const hub = new NodeRedisPubSub({ ...address(n), scope: 'nrp' });
      hub.on('error', () => {});
      atEnd(() => hub.end());
      return { on: (then) => called((done) => hub.on('news.*', then, done)), send: (message) => hub.emit('news.all', message) };
    }),
  },
  'sharedb-redis-pubsub': {
    use: () => both(async (n) => {
      const hub = new ShareDbPubSub({ client: await redis(n), observer: await redis(n) });
      return {
        on: async (then) => {
          const stream = await new Promise((resolve, reject) => hub.subscribe('share', (error, each) => (error ? reject(error) : resolve(each))));
          stream.on('data', ({ from, n: number }) => then({ from, n: number }));
        },
        send: (message) => called((done) => hub.publish(['share', 'share-too'], message, done)),
      };
    }),
  },
  '@graphql-yoga/redis-event-target': {
    use: () => both(async (n) => {
      const subscribeClient = ioredis(n);
      const target = createRedisEventTarget({ publishClient: await readyIoredis(n), subscribeClient });
      return {
        on: async (then) => {
          target.addEventListener('yoga', ({ detail }) => then(detail));
          await subscribeClient.subscribe('yoga-is-subscribed'); // answered after the first one
        },
        send: (detail) => target.dispatchEvent({ type: 'yoga', detail }),
      };
    }),
  },
  '@boringnode/bus': { // a bus does not hear itself
    use: async () => {
      const [one, other] = [0, 1].map((n) => new Bus(new RedisTransport(ioredis(n))));
      atEnd(() => Promise.all([one.disconnect(), other.disconnect()]));
      for (const [from, to] of [[one, other], [other, one]]) {
        const heard = [];
        await to.subscribe('bus', (n) => heard.push(n));
        for (let n = 0; n < COUNT; n++) await from.publish('bus', n);
        await until('the bus has brought all', () => heard.length >= COUNT);
        assert.deepEqual(heard, [...Array(COUNT).keys()]);
      }
    },
  },
  moleculer: { // services at two nodes call each other, and share a cache
    plainOnly: true,
    use: async () => {
      let made = 0;
      const brokers = [0, 1].map((n) => new moleculer.ServiceBroker({
        nodeID: `node-${n}`,
        logger: false,
        transporter: { type: 'Redis', options: address(n) },
        cacher: { type: 'Redis', options: { prefix: 'moleculer', redis: address(n) } },
      }));
      const heard = [[], []];
      brokers.forEach((broker, n) => broker.createService({
        name: `service${n}`,
        actions: {
          add: ({ params }) => params.a + params.b,
          slow: { cache: { ttl: 100 }, handler: () => { made += 1; return made; } },
        },
        events: { news: { handler(ctx) { heard[n].push(ctx.params); } } },
      }));
      atEnd(() => Promise.all(brokers.map((broker) => broker.stop())));
      await Promise.all(brokers.map((broker) => broker.start()));
      await Promise.all(brokers.map((broker, n) => broker.waitForServices(`service${1 - n}`)));
      const sums = await Promise.all([...Array(COUNT).keys()].map((n) => brokers[n % 2].call(`service${1 - (n % 2)}.add`, { a: n, b: 1 })));
      assert.deepEqual(sums, [...Array(COUNT).keys()].map((n) => n + 1));
      for (let n = 0; n < COUNT; n++) brokers[0].broadcast('news', n);
      await until('all hear the news', () => heard.every((each) => each.length >= COUNT));
      assert.deepEqual(heard, [0, 1].map(() => [...Array(COUNT).keys()]));
      await brokers[0].cacher.clean();
      assert.equal(await brokers[0].call('service1.slow'), await brokers[1].call('service1.slow'), 'an answer that is kept');
      await brokers[1].cacher.clean('service1.**');
      assert.equal(await brokers[0].call('service1.slow'), 2, 'an answer that was dropped');
    },
  },
});
