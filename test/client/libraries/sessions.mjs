// Sessions of websites: usage in run.mjs.
import assert from 'node:assert/strict';
import Koa from 'koa';
import koaRedis from 'koa-redis';
import koaSession from 'koa-session';
import { atEnd, ioredis, run } from './run.mjs';

const USERS = 10;
const VISITS = 6;

// ports: of two web servers that count a user's visits at /, and forget the user at /leave. Each request goes to the next server.
async function sessions(ports) {
  await Promise.all([...Array(USERS).keys()].map(async (user) => {
    let cookie;
    let requests = user;
    const visit = async (path) => {
      const answer = await fetch(`http://127.0.0.1:${ports[requests++ % ports.length]}${path}`, { headers: cookie ? { cookie } : {} });
      assert.equal(answer.status, 200);
      const set = answer.headers.get('set-cookie') ?? '';
      const fresh = set.split(/, (?=[^ ;]+=)/).map((each) => each.split(';')[0]).filter(Boolean);
      if (fresh.length) cookie = fresh.join('; ');
      return Number(await answer.text());
    };
    for (let count = 1; count <= VISITS; count++) assert.equal(await visit('/'), count, `visit ${count} of user ${user}`);
    await visit('/leave');
    assert.equal(await visit('/'), 1, 'the first visit after leaving');
  }));
}

run({
  'koa-redis': {
    use: async () => sessions(await Promise.all([0, 1].map(async (n) => {
      const app = new Koa();
      app.keys = ['a'];
      app.use(koaSession({ store: koaRedis({ client: ioredis(n) }), maxAge: 100000 }, app));
      app.use((context) => {
        if (context.path === '/leave') {
          context.session = null;
          context.body = '0';
        } else {
          context.session.visits = (context.session.visits ?? 0) + 1;
          context.body = String(context.session.visits);
        }
      });
      const server = app.listen(0, '127.0.0.1');
      server.keepAliveTimeout = 0; // else it may close an idle connection just when fetch() uses it again
      await new Promise((resolve) => server.once('listening', resolve));
      atEnd(() => { server.closeAllConnections(); server.close(); });
      return server.address().port;
    }))),
  },
});
