<?php
// Uses the queue of Laravel with block_for: a worker waits in BLPOP until a script pushes a job. Arguments: host, port.
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

const JOBS = 200;

function connect(int $blockFor): Illuminate\Queue\RedisQueue
{
    [, $host, $port] = $GLOBALS['argv'];
    $redis = new Illuminate\Redis\RedisManager(null, 'phpredis', ['default' => ['host' => $host, 'port' => $port]]);
    $queue = new Illuminate\Queue\RedisQueue($redis, 'blocking', retryAfter: 600, blockFor: $blockFor);
    $queue->setContainer(new Illuminate\Container\Container());
    return $queue;
}

$show = fn (string $label, ...$values) => print("$label: " . json_encode($values) . "\n");

$began = microtime(true);
$show('empty', connect(blockFor: 1)->pop(), microtime(true) - $began >= 1);

// The producer pushes each job only when the worker is done with the one before, so the worker often has to wait.
[$done, $next] = stream_socket_pair(STREAM_PF_UNIX, STREAM_SOCK_STREAM, 0);
if (pcntl_fork() === 0) {
    fclose($done);
    $queue = connect(blockFor: 1);
    for ($number = 0; fgets($next); $number++) {
        $queue->push('Mail', $number);
    }
    exit;
}

$queue = connect(blockFor: 30);
$numbers = [];
while (count($numbers) < JOBS) {
    fwrite($done, "\n");
    $job = $queue->pop();
    $numbers[] = $job->payload()['data'];
    $job->delete();
}
$show('worked', count($numbers), $numbers === range(0, JOBS - 1), $queue->size());
