# Sidekiq, with the settings of the manual. As a script, it sends jobs.
require "sidekiq"

$stdout.sync = true
password = ENV.fetch("PASSWORD")
sentinels = ENV.fetch("HOSTS").split.map { |host| { host:, port: 6379, password: } }
redis = { url: "redis://mymaster/0", password:, sentinels:, network_timeout: 1.5 }
proxy = ENV.fetch("PROXY")
redis = { url: "redis://127.0.0.1:#{proxy}/0", password:, network_timeout: 1.5 } unless proxy.empty?
Sidekiq.configure_client { |config| config.redis = redis }
Sidekiq.configure_server { |config| config.redis = redis }

class Job
  include Sidekiq::Worker

  def perform(start_ms)
    puts "done #{start_ms}"
  end
end

while $PROGRAM_NAME == __FILE__
  begin
    Job.perform_async((Time.now.to_f * 1000).to_i)
  rescue StandardError => error
    puts "failed #{error.message}"
  end
  sleep 0.5
end
