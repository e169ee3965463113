# Enqueues so many jobs. Argument: their number.
require_relative "worker"

Integer(ARGV[0]).times do |number|
  SendMail.perform_async(number)
rescue Redis::BaseError, SystemCallError # redis-rb does not wrap a reset during connect
  # The job may or may not be stored. Enqueuing it again risks a duplicate, but no loss.
  sleep 0.1
  retry
end
