# Sidekiq for failovers.py. Run by ruby, it sends jobs; required by sidekiq, it runs them.

ENV["REDIS_URL"] = "redis://#{ENV.fetch("NODES")}"
$stdout.sync = true

require "sidekiq"

Sidekiq.logger.level = Logger::WARN
# Sidekiq 6.4 makes calls that redis-rb 4.8 warns about. Sidekiq 7 doesn't use that library.
Redis.silence_deprecations = true if defined?(Redis)

class NumberedJob
  include Sidekiq::Job

  def perform(number)
    $stdout.write("ran #{number}\n")
  end
end

if $PROGRAM_NAME == __FILE__
  stop = Thread.new { $stdin.gets }
  (1..).each do |number|
    break unless stop.alive?

    NumberedJob.perform_async(number)
    puts "sent #{number}"
    sleep 0.002
  end
  puts "stopped"
end
