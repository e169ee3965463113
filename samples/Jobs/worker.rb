# A job of Sidekiq. The command `sidekiq --require ./worker.rb` runs such jobs.
require "sidekiq"

Redis.silence_deprecations = true # Debian's Sidekiq is older than its redis-rb

# Each node answers as a Sentinel, so Sidekiq finds one that runs.
nodes = ["127.0.0.11", "127.0.0.12", "127.0.0.13"].map { |host| { host: host, port: 6400 } }
Sidekiq.redis = { url: "redis://mymaster", sentinels: nodes }

class SendMail
  include Sidekiq::Worker

  def perform(number) = File.write("sent", "#{number}\n", mode: "a")
end
