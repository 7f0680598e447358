# Sends jobs for ENV["SECONDS"], and waits until they are done. Prints how many were.
require "json"
require_relative "sidekiq_jobs"

puts "sending"
$stdout.flush
finish = Time.now + ENV.fetch("SECONDS").to_f
sent = []
repeated = 0
while Time.now < finish
  begin
    Job.perform_async(sent.size)
    sent << sent.size
  rescue StandardError
    repeated += 1
    sleep 0.1
  end
  sleep 0.01
end
done = []
120.times do
  done = Sidekiq.redis { |connection| connection.smembers("jobs:done") }.map(&:to_i)
  break if (sent - done).size <= ENV.fetch("LOST_MAX").to_i
  sleep 0.5
end
puts JSON.generate(sent: sent.size, repeated: repeated, missing: sent - done)
