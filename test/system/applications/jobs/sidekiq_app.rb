# Sidekiq: the application of a worker, or as a program the sender. See ../jobs.test.ts.
require "sidekiq"

# The default of 5 seconds could end during a failover on a busy machine.
redis = { url: ENV.fetch("REDIS_URL"), network_timeout: 60 }
Sidekiq.configure_client { |config| config.redis = redis }
Sidekiq.configure_server { |config| config.redis = redis }

class Job
  include Sidekiq::Worker

  def perform(number)
    Sidekiq.redis { |connection| connection.rpush("done:Sidekiq", number) }
  end
end

if $PROGRAM_NAME == __FILE__
  sent = 0
  until Sidekiq.redis { |connection| connection.get("stop") }
    Job.perform_async(sent)
    sent += 1
    sleep 0.1
  end
  puts "sent #{sent}"
end
