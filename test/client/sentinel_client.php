<?php
// Predis for test/suites/sentinel_clients, which describes the arguments, input and output.
require_once 'Predis/autoload.php';

$password = $argv[2];
$sentinels = array_map(fn ($port) => ['host' => '127.0.0.1', 'port' => $port], array_slice($argv, 4));
$db = new Predis\Client($sentinels, ['replication' => 'sentinel', 'service' => 'mymaster', 'parameters' => ['password' => $password ?: null]]);
while ([$a, $b, $value] = fscanf(STDIN, '%s %s %s')) {
    try {
        $db->exists($a); // until its first write, Predis reads from a replica
        $db->set($a, $value);
        echo implode(' ', $db->mget($a, $b)), "\n";
    } catch (Predis\PredisException $error) {
        echo 'error ', json_encode($error->getMessage()), "\n";
    }
}
