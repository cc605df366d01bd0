<?php
// Laravel's queue when many delayed jobs are due at once, for test/suites/long_commands: php long_laravel.php PORT DB COUNT
require_once 'Illuminate/Queue/autoload.php';
require_once 'Illuminate/Redis/autoload.php';

use Illuminate\Container\Container;
use Illuminate\Queue\RedisQueue;
use Illuminate\Redis\RedisManager;

const WORKED = 100;
const PIPELINED = 1000;

function check(bool $condition, string $what): void
{
    global $redis;
    if (!$condition) {
        fwrite(STDERR, "long_laravel.php: $what; last error: " . $redis->connection()->client()->getLastError() . "\n");
        exit(1);
    }
}

[$port, $db, $count] = array_map('intval', array_slice($argv, 1));
$redis = new RedisManager(null, 'phpredis', ['default' => ['host' => '127.0.0.1', 'port' => $port, 'database' => $db]]);
$queue = new RedisQueue($redis);
$queue->setContainer(new Container());

// Jobs of about 1 kB, which became due in the order of their numbers.
foreach (array_chunk(range(0, $count - 1), PIPELINED) as $numbers) {
    $redis->connection()->pipeline(function () use ($queue, $numbers) {
        foreach ($numbers as $number) {
            $queue->later(new DateTime("@$number"), 'Job', [$number, str_repeat('x', 800)]);
        }
    });
}
check($queue->size() === $count, 'not all jobs were enqueued');

// The first pop moves all of them.
for ($number = 0; $number < WORKED; $number++) {
    $job = $queue->pop();
    check($job !== null && $job->payload()['data'][0] === $number, "job $number did not come");
    $job->delete();
}
check($redis->connection()->llen('queues:default') === $count - WORKED, 'the other jobs are not ready');
check($queue->clear('default') === $count - WORKED && $queue->size() === 0, 'the queue was not cleared');
