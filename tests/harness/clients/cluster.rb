# Ruby's redis as a Redis Cluster client, until it is killed. See README.md.
require "redis"

LIBRARY = ARGV.shift
$stdout.sync = true

def connect(**options) = Redis.new(cluster: ARGV.map { |port| "redis://127.0.0.1:#{port}" }, **options)
def key(activity, tag) = "#{LIBRARY}:#{activity}:{#{tag}}"

ACTIVITIES = {
  single: ->(client, n) { client.rpush(key(:single, "a"), n) },
  script: ->(client, n) { client.eval("return redis.call('RPUSH', KEYS[1], ARGV[1])", [key(:script, "b")], [n]) },
  pipeline: ->(client, n) { client.pipelined { |batch| %w[a b c].each { |tag| batch.rpush(key(:pipeline, tag), n) } } },
  replica: lambda do |client, _|
    written, read = client.incr(LIBRARY), client.get(LIBRARY).to_i
    print "stale read #{written} #{read}\n" if read < written
  end,
}

threads = ACTIVITIES.map do |activity, run|
  client = connect(replica: activity == :replica)
  Thread.new do
    1.step do |number|
      begin
        run.call(client, number)
        print "ok #{activity} #{number}\n"
      rescue Redis::BaseError => error
        print "error #{activity} #{number} #{error.inspect}\n"
      end
      sleep 0.05
    end
  end
end
threads.each(&:join)
