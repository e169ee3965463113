<?php
// Locks PHP's sessions. php-redis releases the lock by a script. Arguments: host, port.
[, $host, $port] = $argv;
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', "tcp://$host:$port");
ini_set('redis.session.locking_enabled', '1');
ini_set('redis.session.lock_expire', '600');
ob_start(); // PHP refuses to start a session after output
$redis = new Redis();
$redis->connect($host, (int) $port);
$lock = 'PHPREDIS_SESSION:cat_LOCK';

session_id('cat');
foreach (['tea', 'milk'] as $item) {
    session_start();
    $_SESSION['cart'][] = $item;
    echo 'locked: ', $redis->exists($lock), "\n";
    session_write_close();
    echo 'released: ', json_encode([!$redis->exists($lock), $_SESSION]), "\n";
}

// A request that has lost its lock must neither write nor release.
session_start();
$_SESSION['cart'] = [];
$redis->set($lock, 'other');
@session_write_close();
echo 'lost: ', $redis->get($lock), ' ', $redis->get('PHPREDIS_SESSION:cat'), "\n";
