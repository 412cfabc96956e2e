# Sidekiq on Ruby's Sentinel client: enqueues numbered jobs until its standard input ends. See README.md.
require 'json'
require 'openssl'
require 'sidekiq'

settings = JSON.parse(ARGV[0])
options = {
  url: 'redis://mymaster', role: :master, network_timeout: settings['timeout'],
  sentinels: settings['sentinels'].map do |port|
    { host: 'localhost', port: port, password: settings['sentinel_password'] }
  end
}
if (folder = settings['tls'])
  options[:ssl] = true
  options[:ssl_params] = { ca_file: "#{folder}/ca.crt",
                           cert: OpenSSL::X509::Certificate.new(File.read("#{folder}/client.crt")),
                           key: OpenSSL::PKey.read(File.read("#{folder}/client.key")) }
end
Redis.silence_deprecations = true
Sidekiq.redis = options
$stdout.sync = true

number = 0
until IO.select([$stdin], nil, nil, settings['interval'])
  number += 1
  begin
    Sidekiq::Client.push('queue' => settings['key'].delete_prefix('queue:'), 'class' => 'Work', 'args' => [number])
    puts "ok #{number}"
  rescue Redis::BaseError, OpenSSL::SSL::SSLError, SystemCallError => e
    puts "error #{number} #{e.inspect}"
  end
end
