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
  payloads = ENV["JOB_BYTES"].split.map { |size| SecureRandom.hex(size.to_i / 2) }
  (1..).each do |number|
    break if payloads.empty?

    Job.perform_async(number, payloads[number % payloads.size])
    puts "ok #{number}"
  rescue Redis::CommandError => error
    puts "error #{error.message}"
    payloads.delete_at(number % payloads.size)
  end
end
