# Sidekiq with a queue that fills the memory. See README.md.
require "securerandom"
require "sidekiq"

$stdout.sync = true
Redis.silence_deprecations = true

class Job
  include Sidekiq::Worker

  def perform(number, _payload)
    $stdout.write("done #{number}\n")
  end
end

Sidekiq.logger.level = Logger::WARN

# The worker loads this file too. Both find their server in REDIS_URL.
unless Sidekiq.server?
  payload = SecureRandom.hex(10_000)
  begin
    (1..).each do |number|
      Job.perform_async(number, payload)
      puts "ok #{number}"
    end
  rescue Redis::CommandError => error
    puts "error #{error.message}"
  end
end
