# A worker of Sidekiq that also enqueues jobs through Sentinel until it is killed. Each job prints its time.
# The variable ARGUMENTS has the access token, the port and the hosts. The options are those of docs/guides/failover.md.
password, port, *hosts = ENV.fetch("ARGUMENTS").split
sentinels = hosts.map { |host| { host: host, port: port.to_i, password: password } }

$stdout.sync = true
Redis.silence_deprecations = true # this Sidekiq is older than its redis-rb
Sidekiq.logger.level = :error
Sidekiq.error_handlers.replace([->(error, _) { puts "error: #{error.message}" }])

class Stamp
  include Sidekiq::Worker

  def perform = $stdout.write("#{(Time.now.to_f * 1000).to_i}\n")
end

Sidekiq.configure_server do |config|
  config.redis = { url: "redis://mymaster", sentinels: sentinels, password: password, timeout: 1, connect_timeout: 0.5 }

  config.on(:startup) do
    Thread.new do
      loop do
        sleep 0.05
        Stamp.perform_async
      rescue Redis::BaseError, SystemCallError => error # redis-rb does not wrap a reset during connect
        puts "error: #{error.message}"
      end
    end
  end
end
