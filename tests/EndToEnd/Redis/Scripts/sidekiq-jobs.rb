# Runs jobs of Sidekiq in a worker process, which loads this file too. Arguments: host, port.
require "sidekiq"
require "sidekiq/api"
require "tempfile"

BACKLOG = Integer(ENV.fetch('DISTSTORE_BACKLOG'))

Redis.silence_deprecations = true # this Sidekiq is older than its redis-rb
Sidekiq.logger.level = :error
Sidekiq.options[:poll_interval_average] = 0.2
Sidekiq.error_handlers.replace([->(error, _) { puts "error: #{error.message}" unless error.message == "out of tea" }])

class Count
  include Sidekiq::Worker

  def perform(file, number) = File.write(file, "#{number}\n", mode: "a")
end

# Sidekiq keeps no results, so the jobs store them.
class Add
  include Sidekiq::Worker

  def perform(key, left, right) = Sidekiq.redis { |redis| redis.rpush(key, left + right) }
end

class Flaky
  include Sidekiq::Worker
  sidekiq_retry_in { 1 }

  def perform(key)
    attempt = Sidekiq.redis { |redis| redis.incr("sidekiq:attempts") }
    raise "out of tea" if attempt == 1

    Sidekiq.redis { |redis| redis.rpush(key, attempt) }
  end
end

return if Sidekiq.server?

ENV["REDIS_URL"] = "redis://#{ARGV[0]}:#{ARGV[1]}"
show = ->(label, *values) { puts "#{label}: #{values.join(" ")}" }
result = ->(key) { Sidekiq.redis { |redis| redis.blpop(key, timeout: 0) }.last }
runs = Tempfile.new

Flaky.perform_async("sidekiq:retried") # comes first, because Sidekiq adds up to 9 s to the delay of a retry
Count.perform_bulk(Array.new(BACKLOG) { |number| [runs.path, number] })
show.("waiting", Sidekiq::Queue.new.size)

worker = spawn("sidekiq", "--concurrency", "25", "--require", File.expand_path(__FILE__))
begin
  sleep 0.1 until File.readlines(runs).size >= BACKLOG
  Add.perform_async("sidekiq:sum", 2, 3)
  show.("result", result.("sidekiq:sum"))

  began = Time.now
  Add.perform_in(1, "sidekiq:later", 3, 4)
  show.("delayed", result.("sidekiq:later"), Time.now - began >= 1)
  show.("attempts", result.("sidekiq:retried"))
  show.("workers", Sidekiq::ProcessSet.new.size)
ensure
  Process.kill("TERM", worker)
  Process.wait(worker)
end

show.("ran", File.readlines(runs).size, File.readlines(runs).uniq.size)
stats = Sidekiq::Stats.new
show.("left", stats.enqueued, stats.scheduled_size, stats.retry_size, stats.dead_size)
