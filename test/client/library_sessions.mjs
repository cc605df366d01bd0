// Sessions of a website in npm's `connect-redis`, with `express-session`: node library_sessions.mjs PORT [PORT...]
// Each port is a way to the same keys, and has a web server of its own.
import assert from 'node:assert/strict';
import { RedisStore } from 'connect-redis';
import express from 'express';
import session from 'express-session';
import { createClient } from 'redis';

const USERS = 30;
const TTL_S = 100;
const clients = await Promise.all(process.argv.slice(2).map((port) => createClient({ url: `redis://127.0.0.1:${port}` }).connect()));
const stores = clients.map((client) => new RedisStore({ client, prefix: 'site:', ttl: TTL_S }));
const servers = await Promise.all(stores.map((store) => new Promise((resolve) => {
  const app = express();
  app.use(session({ store, secret: 'a', resave: false, saveUninitialized: false }));
  app.get('/add', (request, response) => {
    request.session.count = (request.session.count ?? 0) + 1;
    response.json(request.session.count);
  });
  app.get('/count', (request, response) => response.json(request.session.count ?? 0));
  app.get('/leave', (request, response) => request.session.destroy((error) => response.json(error === null || error === undefined)));
  const server = app.listen(0, '127.0.0.1', () => resolve(server));
  server.keepAliveTimeout = 0; // else it may close an idle connection just when fetch() uses it again
})));

// Each request of a user goes to the next server.
async function visit(user, path) {
  const { port } = servers[user.requests++ % servers.length].address();
  const answer = await fetch(`http://127.0.0.1:${port}${path}`, { headers: user.cookie ? { cookie: user.cookie } : {} });
  assert.equal(answer.status, 200);
  user.cookie = answer.headers.get('set-cookie')?.split(';')[0] ?? user.cookie;
  return answer.json();
}

const users = [...Array(USERS).keys()].map((n) => ({ requests: n }));
await Promise.all(users.map(async (user) => {
  for (let count = 1; count <= 5; count++) {
    assert.equal(await visit(user, '/add'), count);
    assert.equal(await visit(user, '/count'), count);
  }
}));
assert.equal((await stores[0].ids()).length, USERS);

// A request that changes nothing has the session live longer: that is an EXPIRE.
const [id] = await stores[0].ids();
await clients[0].expire(`site:${id}`, 10);
await stores.at(-1).touch(id, await stores.at(-1).get(id));
const left = await clients[0].ttl(`site:${id}`);
assert.ok(left > 10 && left <= TTL_S, `${left} s`);

for (const user of users.slice(0, 10)) {
  assert.equal(await visit(user, '/leave'), true);
  assert.equal(await visit(user, '/count'), 0);
}
assert.equal(await stores.at(-1).length(), USERS - 10);
await stores[0].clear();
assert.equal(await stores.at(-1).length(), 0);

for (const server of servers) {
  server.closeAllConnections();
  server.close();
}
await Promise.all(clients.map((client) => client.quit()));
