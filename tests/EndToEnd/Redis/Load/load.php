<?php
// Load for RedisFaultTests with php-redis. Harness/RedisLoadClient.cs describes the arguments and the output.

const PAUSE_MICROSECONDS = 50_000;
const KEY_NANOSECONDS = 2_000_000_000;

// An operation failed, and its line is printed.
class Failed extends Exception
{
}

function currentKey(string $name): string
{
    return $name . '-' . intdiv(hrtime(true), KEY_NANOSECONDS);
}

function run(Redis $client, string $kind, string $key, int $value, int $expected, callable $operation): string
{
    $began = hrtime(true);
    try {
        // php-redis returns false for errors that begin with ERR, and throws for the others.
        $client->clearLastError();
        $result = @$operation();
        $error = $client->getLastError();
        $reply = $error !== null ? '-' . trim($error) : match ($result) {
            false, [] => 'nil',
            true, [1], [true] => 'OK',
            default => (string) $result,
        };
    } catch (RedisException $exception) {
        $reply = preg_match('/^[A-Z]+ /', $exception->getMessage()) ? '-' . trim($exception->getMessage()) : 'lost';
    }
    echo "$kind $key $value $expected $began " . hrtime(true) . " $reply\n";
    usleep(PAUSE_MICROSECONDS);
    return $reply === 'lost' || $reply[0] === '-' ? throw new Failed() : $reply;
}

function watch(Redis $client, string $key): string
{
    return run($client, 'get', $key, 0, 0, fn () => $client->watch($key) ? $client->get($key) : throw new RedisException('no watch'));
}

// Sends plain commands, because exec() does not report an error that is the reply to EXEC.
function execute(Redis $client, string|int ...$command): mixed
{
    return $client->rawCommand('MULTI') && $client->rawCommand(...$command) ? $client->rawCommand('EXEC') : throw new RedisException('not queued');
}

function work(Redis $client, int &$next): void
{
    [$key, $value] = [currentKey('counter'), $next++];
    run($client, 'incrby', $key, $value, 0, fn () => $client->incrBy($key, $value));

    [$key, $value] = [currentKey('lock'), $next++];
    if (run($client, 'setnx', $key, $value, 0, fn () => $client->set($key, $value, ['nx'])) === 'OK') {
        if (watch($client, $key) === (string) $value) {
            run($client, 'exec', $key, 0, $value, fn () => execute($client, 'DEL', $key));
        } else {
            $client->unwatch();
        }
    }

    [$key, $value] = [currentKey('register'), $next++];
    $seen = (int) watch($client, $key);
    run($client, 'exec', $key, $value, $seen, fn () => execute($client, 'SET', $key, $value));
}

$next = (int) $argv[3];
while (!file_exists('stop')) {
    $client = new Redis();
    try {
        @$client->connect($argv[1], (int) $argv[2], 5, null, 0, 5);
        $client->setOption(Redis::OPT_MAX_RETRIES, 0);
        @$client->ping();
        while (!file_exists('stop')) {
            work($client, $next);
        }
    } catch (Failed | RedisException) {
        usleep(PAUSE_MICROSECONDS);
    }
}
