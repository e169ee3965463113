# Uses redis-rb with its default options. Arguments: host, port.
require "redis"

client, other = Array.new(2) { Redis.new(host: ARGV[0], port: ARGV[1].to_i) }
show = ->(label, value) { puts "#{label}: #{value.inspect}" }

show.("set", [client.set("rb:object", Marshal.dump([1, :two]), ex: 600), client.set("rb:object", "other", nx: true)])
show.("get", Marshal.load(client.get("rb:object")))
show.("expires", client.ttl("rb:object") > 500)
show.("pipeline", client.pipelined { |all| all.mset("rb:count", 1, "rb:text", "a"); all.append("rb:text", "b"); all.mget("rb:text", "rb:missing") })
show.("error", (client.incr("rb:text") rescue $!.message))

conflict = client.watch("rb:count") do
  other.incr("rb:count")
  client.multi { |all| all.set("rb:count", 0) }
end
show.("conflict", conflict)
show.("transaction", client.watch("rb:count") { client.multi { |all| all.incr("rb:count"); all.getset("rb:text", "c") } })

keys = client.scan_each(match: "rb:*").to_a.uniq.sort
show.("scan", keys)
show.("deleted", client.del(keys))
