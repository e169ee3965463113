# Load for RedisFaultTests with redis-rb. Harness/RedisLoadClient.cs describes the arguments and the output.
require "redis"

PAUSE_SECONDS = 0.05
KEY_NANOSECONDS = 2_000_000_000

# An operation failed, and its line is printed.
class Failed < StandardError; end

def now = Process.clock_gettime(Process::CLOCK_MONOTONIC, :nanosecond)

def current(name) = "#{name}-#{now / KEY_NANOSECONDS}"

def run(kind, key, value, expected)
  began = now
  reply = begin
    case result = yield
    when nil, false then "nil"
    when true, [1], ["OK"] then "OK"
    else result.to_s
    end
  rescue Redis::CommandError => e
    "-#{e.message}"
  rescue Redis::BaseConnectionError, SystemCallError
    "lost"
  end
  puts [kind, key, value, expected, began, now, reply].join(" ")
  sleep PAUSE_SECONDS
  raise Failed if reply == "lost" || reply.start_with?("-")

  reply
end

def watch(client, key)
  run("get", key, 0, 0) do
    client.watch(key)
    client.get(key)
  end
end

def work(client, values)
  key, value = current("counter"), values.next
  run("incrby", key, value, 0) { client.incrby(key, value) }

  key, value = current("lock"), values.next
  if run("setnx", key, value, 0) { client.set(key, value, nx: true) } == "OK"
    if watch(client, key) == value.to_s
      run("exec", key, 0, value) { client.multi { |multi| multi.del(key) } }
    else
      client.unwatch
    end
  end

  key, value = current("register"), values.next
  seen = watch(client, key)
  run("exec", key, value, seen.to_i) { client.multi { |multi| multi.set(key, value) } }
end

$stdout.sync = true
values = (Integer(ARGV[2])..).each
until File.exist?("stop")
  client = Redis.new(host: ARGV[0], port: Integer(ARGV[1]), timeout: 5, reconnect_attempts: 0)
  begin
    client.ping
    work(client, values) until File.exist?("stop")
  rescue Failed, Redis::BaseError, SystemCallError
    sleep PAUSE_SECONDS
  end
  client.close
end
