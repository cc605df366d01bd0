// BullMQ with removeOnComplete, for test/suites/full_store. Errors go to standard error.
//   PORT add PREFIX COUNT   tries each job once, every second one with a delay, and prints those that were acknowledged
//   PORT work               prints each job that it does. One in ten fails at its first attempt
import { randomBytes } from 'node:crypto';
import { Queue, Worker } from 'bullmq';

const [port, verb, prefix, count] = process.argv.slice(2);
const connection = { host: '127.0.0.1', port: Number(port) };
const inStalledCheck = (error) => error.command?.args.includes('bull:jobs:stalled-check');
const report = (error) => console.error(`${inStalledCheck(error) ? 'stalled check: ' : ''}${error}`);

if (verb === 'work') {
  const work = async ({ name, attemptsMade }) => {
    if (name.endsWith('0') && attemptsMade === 0) throw new Error('the first attempt fails');
    console.log(name);
  };
  const soon = { lockDuration: 10000, stalledInterval: 1000, maxStalledCount: 100, runRetryDelay: 500 };
  new Worker('jobs', work, { connection, concurrency: 10, ...soon }).on('error', report);
} else {
  const queue = new Queue('jobs', { connection, defaultJobOptions: { removeOnComplete: true, attempts: 3 } }).on('error', report);
  for (let i = 0; i < Number(count); i++) {
    await queue.add(`${prefix}-${i}`, randomBytes(1000).toString('base64'), { delay: i % 2 * 100 }).then(({ name }) => console.log(name), report);
  }
  await queue.close();
}
