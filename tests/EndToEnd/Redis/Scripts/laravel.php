<?php
// Uses the cache of Laravel. It adds values and releases locks by scripts. Arguments: host, port.
require 'Illuminate/Cache/autoload.php';
require 'Illuminate/Redis/autoload.php';

[, $host, $port] = $argv;
$redis = new Illuminate\Redis\RedisManager(null, 'phpredis', ['default' => ['host' => $host, 'port' => $port]]);
$cache = new Illuminate\Cache\Repository(new Illuminate\Cache\RedisStore($redis, 'laravel'));
$show = fn (string $label, ...$values) => print("$label: " . json_encode($values) . "\n");

$show('put', $cache->put('cart', ['tea'], 600), $cache->putMany(['a' => 1, 'b' => 'two'], 600), $cache->many(['cart', 'a', 'b', 'missing']));
$show('add', $cache->add('count', 1, 600), $cache->add('count', 7, 600), $redis->ttl('laravel:count') > 500);
$show('increment', $cache->increment('count', 10), $cache->decrement('count'), $cache->get('count'));
$show('forget', $cache->forget('count'), $cache->has('count'));

[$ann, $bob] = [$cache->lock('lock', 600), $cache->lock('lock', 600)];
$show('lock', $ann->get(), $bob->get());
$show('release', $bob->release(), $cache->restoreLock('lock', $ann->owner())->release(), $bob->get(fn () => 'ran'), $ann->get());
