# Sidekiq as a client of a single Redis. See README.md.
require "sidekiq"

$stdout.sync = true
Redis.silence_deprecations = true

class Job
  include Sidekiq::Worker

  def perform(number)
    puts "done #{number}"
  end
end

Sidekiq.logger.level = Logger::WARN
Sidekiq.logger.formatter = ->(_severity, _time, _name, message) { "error #{message}\n" }

# The worker loads this file too. Both find their server in REDIS_URL.
unless Sidekiq.server?
  (1..).each do |number|
    Job.set(queue: ARGV[0]).perform_async(number)
    puts "ok #{number}"
    break if IO.select([$stdin], nil, nil, 0.05)
  end
end
