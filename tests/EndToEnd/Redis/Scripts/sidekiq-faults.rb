# A producer or a worker of Sidekiq, for JobLossTests and JobLoad. Arguments: see JobLossTests.
require "sidekiq"

$stdout.sync = true # otherwise a killed producer would lose the errors that it has printed
Redis.silence_deprecations = true # this Sidekiq is older than its redis-rb
Sidekiq.logger.level = :warn

class Record
  include Sidekiq::Worker

  def perform(id) = File.write("ran", "#{id}\n", mode: "a")
end

options = ENV.key?("NETWORK_TIMEOUT") ? { network_timeout: Integer(ENV["NETWORK_TIMEOUT"]) } : {}
Sidekiq.configure_server do |config|
  config.redis = options
  config.on(:startup) { File.write("started", "#{Process.pid}\n", mode: "a") }
end
return if Sidekiq.server?

role, host, port, jobs, per_second = ARGV
ENV["REDIS_URL"] = "redis://#{host}:#{port}"
exec("sidekiq", "--require", File.expand_path(__FILE__)) if role == "work"

Sidekiq.redis = options
began = Time.now
attempt = 0
jobs.to_i.times do |number|
  sleep [began + number / per_second.to_f - Time.now, 0].max
  begin
    id = "#{host}/#{Process.pid}/#{attempt += 1}"
    Record.perform_async(id)
    File.write("acknowledged", "#{id}\n", mode: "a")
  rescue Redis::BaseError, SystemCallError => error # redis-rb does not wrap a reset during connect
    puts "error: #{error.message}"
    sleep 0.2
    retry
  end
end
