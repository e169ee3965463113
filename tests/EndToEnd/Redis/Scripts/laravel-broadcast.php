<?php
// Broadcasts events of Laravel. A script publishes each event to all its channels. Arguments: host, port.
require 'Illuminate/Broadcasting/autoload.php';
require 'Illuminate/Redis/autoload.php';

[, $host, $port] = $argv;

// A plain socket, because php-redis does not tell when a subscription has begun.
$subscriber = stream_socket_client("tcp://$host:$port");
$readLines = fn (int $count) => array_map(fn () => trim(fgets($subscriber)), range(1, $count));
fwrite($subscriber, "SUBSCRIBE orders private-ann\r\n");
$readLines(2 * 6);

$redis = new Illuminate\Redis\RedisManager(null, 'phpredis', ['default' => ['host' => $host, 'port' => $port]]);
$broadcaster = new Illuminate\Broadcasting\Broadcasters\RedisBroadcaster($redis);
$broadcaster->broadcast(['orders', 'private-ann', 'private-bob'], 'shipped', ['order' => 1]);
$broadcaster->broadcast(['orders'], 'paid', ['order' => 2]);

for ($received = 0; $received < 3; $received++) {
    [4 => $channel, 6 => $json] = $readLines(7);
    $message = json_decode($json);
    echo "$channel $message->event {$message->data->order}\n";
}
