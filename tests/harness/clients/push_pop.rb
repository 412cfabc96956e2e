# Sidekiq with its defaults: one process enqueues numbers, and a worker reports them. See README.md.
require "json"
require "sidekiq"

SETTINGS = JSON.parse(ARGV[0])
$stdout.sync = true

def say(text) = $stdout.write("#{text.tr("\n", " ")}\n")

class Work
  include Sidekiq::Worker

  def perform(number) = say("done #{number}")
end

def redis_options
  sentinels = SETTINGS["sentinels"].map { |port| { host: "127.0.0.1", port: port } }
  return { url: "redis://127.0.0.1:#{SETTINGS["port"]}" } if sentinels.empty?

  { url: "redis://mymaster", sentinels: sentinels, role: :master }
end

def run_worker
  require "sidekiq/cli"
  Sidekiq.configure_server do |config|
    config.redis = redis_options
    config.error_handlers.replace([->(error, _context, _config = nil) { say("error #{error.inspect}") }])
  end
  $LOADED_FEATURES << File.expand_path(__FILE__) # The worker needs a file to load, and has this one already.
  Sidekiq::CLI.instance.parse(["--require", File.expand_path(__FILE__)])
  Sidekiq.logger.level = Logger::WARN
  Sidekiq::CLI.instance.run
end

def produce
  Sidekiq.configure_client { |config| config.redis = redis_options }
  (0..).each do |count|
    break if IO.select([$stdin], nil, nil, SETTINGS["interval"])

    number = "#{Process.pid}-#{count}"
    Work.perform_async(number)
    say("ok #{number}")
  rescue StandardError => e
    say("error #{e.inspect}")
    sleep 0.1
  end
end

say("version #{Sidekiq::VERSION}")
ARGV[1] == "worker" ? run_worker : produce
