<?php
// Due jobs of Laravel, for RedisBacklogTests. A pop first moves all of them in one script. Arguments: see there.
require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Redis/autoload.php';

ini_set('memory_limit', '1G'); // the script returns all jobs that it has moved

const JOB_BYTES = 1024;
const JOBS_PER_COMMAND = 500;
const DELAYED = 'queues:backlog:delayed';

[, $step, $host, $port, $size] = $argv;
$manager = new Illuminate\Redis\RedisManager(null, 'phpredis', ['default' => ['host' => $host, 'port' => $port]]);
$queue = new Illuminate\Queue\RedisQueue($manager, 'backlog', retryAfter: 600);
$queue->setContainer(new Illuminate\Container\Container());
$redis = $queue->getConnection()->client();

if ($step === 'fill') {
    // The library makes one job. The others are copies of it, which is much quicker.
    $queue->later(0, 'Mail', ['text' => '']);
    $job = json_decode($redis->zRange(DELAYED, 0, 0)[0], true);
    $job['data']['text'] = str_repeat('x', JOB_BYTES - strlen(json_encode($job)));
    foreach (array_chunk(range(2, $size), JOBS_PER_COMMAND) as $numbers) {
        $arguments = [];
        foreach ($numbers as $number) {
            $job['uuid'] = (string) Illuminate\Support\Str::uuid();
            array_push($arguments, time() - $size + $number, json_encode($job));
        }
        $redis->zAdd(DELAYED, ...$arguments);
    }
} else {
    $due = $redis->zCard(DELAYED);
    $began = hrtime(true);
    $job = $queue->pop();
    $time = intdiv(hrtime(true) - $began, 1_000_000);
    $popped = $job ? 1 : 0;
    $waiting = $redis->lLen('queues:backlog');
    echo "$due due, then {$redis->zCard(DELAYED)}; ", $popped + $waiting, " moved; $popped popped ($time ms)\n";
    $queue->clear('backlog');
}
echo $redis->getLastError(); // Laravel ignores the errors of its scripts
