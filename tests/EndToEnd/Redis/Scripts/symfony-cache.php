<?php
// Uses Symfony's cache with tags. Each tag is a set, and one script deletes all its items. Arguments: host, port.
require 'Symfony/Component/Cache/autoload.php';

use Symfony\Component\Cache\Adapter\{RedisAdapter, RedisTagAwareAdapter};

const ITEMS = 5000;

[, $host, $port] = $argv;
$redis = RedisAdapter::createConnection("redis://$host:$port/6");
$cache = new RedisTagAwareAdapter($redis, 'symfony');

// The cache only logs its errors.
$cache->setLogger(new class extends Psr\Log\AbstractLogger {
    public function log($level, $message, array $context = []): void
    {
        echo "$level: $message\n";
    }
});
$show = fn (string $label, ...$values) => print("$label: " . json_encode($values) . "\n");
$keys = array_map(fn (int $number) => "product.$number", range(1, ITEMS));
$hits = fn () => count(array_filter([...$cache->getItems($keys)], fn ($item) => $item->get() === $item->getKey()));

$cache->get('other', function ($item) {
    $item->tag('other');
    return 'kept';
});
foreach (array_values([...$cache->getItems($keys)]) as $index => $item) {
    $cache->saveDeferred($item->set($item->getKey())->tag(['products', $index % 2 === 0 ? 'even' : 'odd']));
}
$show('saved', $cache->commit(), $hits());
$show('deleted', $cache->deleteItem($keys[0]), $hits());
$show('by one tag', $cache->invalidateTags(['odd']), $hits());
$show('by the other', $cache->invalidateTags(['products']), $hits(), $cache->get('other', fn () => 'lost'));
$show('cleared', $cache->clear(), $redis->keys('*'));
