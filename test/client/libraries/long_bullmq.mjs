// BullMQ's scripts on a backlog, for test/suites/long_commands. Any error ends the program.
//   PORT DB trim COUNT    a job with removeOnComplete ends after COUNT others that were kept
//   PORT DB drain COUNT   drain() removes COUNT jobs, a tenth of them delayed
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { Queue, Worker } from 'bullmq';

const [port, db, verb, count] = process.argv.slice(2);
const AT_ONCE = 1000;
const KEPT = 10;
const connection = { host: '127.0.0.1', port: Number(port), db: Number(db) };
const fail = (error) => {
  console.error(String(error));
  process.exit(1);
};
const queue = new Queue('jobs', { connection }).on('error', fail);
const client = await queue.client;

for (let added = 0; added < Number(count); added += AT_ONCE) {
  const delay = (i) => (verb === 'drain' && i % 10 === 0 ? 3600000 : 0);
  const jobs = await queue.addBulk(Array.from({ length: AT_ONCE }, (_, i) => ({ name: 'old', data: { i }, opts: { delay: delay(i) } })));
  // Marks them as completed, since a worker would need minutes.
  if (verb === 'trim') await client.multi().del(queue.toKey('wait')).zadd(queue.toKey('completed'), jobs.flatMap(({ id }) => [id, id])).exec();
}
assert.equal(await queue.getJobCountByTypes('waiting', 'delayed', 'completed'), Number(count));
if (verb === 'drain') await queue.drain(true);

const last = await queue.add('new', {}, { removeOnComplete: KEPT });
const worker = new Worker('jobs', async () => 'done', { connection }).on('error', fail).on('failed', (_, error) => fail(error));
const [job] = await once(worker, 'completed');
assert.equal(job.id, last.id);
await worker.close();

const completed = verb === 'trim' ? KEPT : 1;
assert.deepEqual([await queue.getCompletedCount(), await queue.getJobCountByTypes('waiting', 'delayed', 'active', 'failed')], [completed, 0]);
assert.equal((await client.keys(queue.toKey('[0-9]*'))).length, completed);
await queue.close();
