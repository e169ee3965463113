<?php
// Uses the queue of Laravel with several processes. It pushes, reserves and releases jobs by scripts, and ignores their
// errors. Arguments: host, port.
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

define('JOBS', (int) getenv('DISTSTORE_BACKLOG'));
const JOB_BYTES = 1024;
const PROCESSES = 25;

function connect(): Illuminate\Queue\RedisQueue
{
    [, $host, $port] = $GLOBALS['argv'];
    $redis = new Illuminate\Redis\RedisManager(null, 'phpredis', ['default' => ['host' => $host, 'port' => $port]]);
    $queue = new Illuminate\Queue\RedisQueue($redis, 'mail', retryAfter: 600);
    $queue->setContainer(new Illuminate\Container\Container());
    return $queue;
}

function text(int $number): string
{
    return str_pad('', JOB_BYTES, "job/$number ");
}

// Runs a function in each process, and returns the elements of all its results.
function inProcesses(callable $work): array
{
    $pipes = [];
    for ($process = 0; $process < PROCESSES; $process++) {
        [$pipes[], $output] = stream_socket_pair(STREAM_PF_UNIX, STREAM_SOCK_STREAM, 0);
        if (pcntl_fork() === 0) {
            $queue = connect();
            fwrite($output, json_encode($work($queue, $process)));
            echo $queue->getConnection()->client()->getLastError();
            exit;
        }
        fclose($output);
        stream_set_timeout(end($pipes), 600); // the default is a minute; the test has its own deadline
    }
    return array_merge(...array_map(fn ($pipe) => json_decode(stream_get_contents($pipe)), $pipes));
}

$show = fn (string $label, ...$values) => print("$label: " . json_encode($values) . "\n");

// All jobs wait before the first worker starts.
inProcesses(function ($queue, int $process) {
    foreach (range($process, JOBS - 1, PROCESSES) as $number) {
        $queue->push('Mail', ['number' => $number, 'text' => text($number)]);
    }
    return [];
});
$show('waiting', connect()->size());

$worked = inProcesses(function ($queue) {
    $numbers = [];
    while ($job = $queue->pop()) {
        ['number' => $number, 'text' => $text] = $job->payload()['data'];
        if ($text === text($number) && $job->attempts() === 1) {
            $numbers[] = $number;
        }
        $job->delete();
    }
    return $numbers;
});
$queue = connect();
$show('worked', count($worked), count(array_unique($worked)), $queue->size());

$queue->later(600, 'Mail');
$show('delayed', $queue->pop(), $queue->size());

$queue->later(0, 'Mail');
$attempts = [];
while (count($attempts) < 3) {
    $job = $queue->pop();
    $attempts[] = $job->attempts();
    $job->release();
}
$show('attempts', ...$attempts);
$show('cleared', $queue->clear('mail'), $queue->size());
