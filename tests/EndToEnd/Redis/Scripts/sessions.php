<?php
// Keeps PHP's sessions in Redis. Each call of visit() stands for one request. Arguments: host, port.
[, $host, $port] = $argv;
ini_set('session.save_handler', 'redis');
ini_set('session.save_path', "tcp://$host:$port");
ini_set('session.gc_maxlifetime', '600');
ob_start(); // PHP refuses to start a session after output

function visit(string $user, ?string $item = null): void
{
    session_id($user);
    session_start() or exit(1);
    if ($item !== null) {
        $_SESSION['cart'][] = $item;
    }
    echo "$user: ", json_encode($_SESSION), "\n";
    session_write_close();
    $_SESSION = [];
}

visit('ann', 'tea');
visit('bob', 'jam');
visit('ann', 'milk');
visit('ann');

$redis = new Redis();
$redis->connect($host, (int) $port);
echo 'stored: ', $redis->get('PHPREDIS_SESSION:ann'), "\n";
echo 'expires: ', json_encode($redis->ttl('PHPREDIS_SESSION:ann') > 500), "\n";

session_start();
session_regenerate_id(true);
$renamed = session_id();
session_write_close();
echo 'old id: ', $redis->exists('PHPREDIS_SESSION:ann'), "\n";
session_start();
echo 'new id: ', json_encode($_SESSION), "\n";
session_destroy();
echo 'destroyed: ', $redis->exists("PHPREDIS_SESSION:$renamed"), "\n";
visit('bob');
