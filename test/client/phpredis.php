<?php
// phpredis: strings, and scans of types that the server may lack: php phpredis.php PORT
// It leaves an error to these scans unread. After one, two commands may fail; none may get the reply of another.

function check(bool $condition, string $what): void
{
    if (!$condition) {
        fwrite(STDERR, "phpredis.php: $what\n");
        exit(1);
    }
}

$redis = new Redis();
$redis->connect('127.0.0.1', (int) $argv[1]);
$names = array_map(fn ($number) => "php$number", range(0, 9));
foreach ($names as $name) {
    check($redis->set($name, "value of $name"), "SET $name");
}
foreach (['sScan', 'hScan', 'zScan'] as $scan) {
    $cursor = null;
    $failed = 0;
    try {
        $redis->$scan('absent', $cursor, '*', 10);
    } catch (RedisException $e) {
        $failed++;
    }
    foreach ($names as $name) {
        try {
            $got = $redis->get($name); // false: it could not be sent
        } catch (RedisException $e) {
            $got = false;
        }
        if ($got === false) {
            check(++$failed <= 2, "$scan() breaks more than two commands");
        } else {
            check($got === "value of $name", "GET $name after $scan(): " . json_encode($got));
        }
    }
}
foreach ($names as $name) { // false also stands for a missing key
    check($redis->get($name) === "value of $name", "GET $name at the end");
}
