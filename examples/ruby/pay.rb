# frozen_string_literal: true

require 'digest'
require 'json'
require 'net/http'
require 'redis'
require 'securerandom'

DAY_MS = 86_400_000

def once(hapax, key, request)
  # With ATTEMPT, a CLAIM that redis-rb sends again gets the same claim.
  state, value = hapax.call('DEDUP', key, 'CLAIM', 30_000, 'HOLD', 'RETAIN', 30 * DAY_MS,
                            'FINGERPRINT', Digest::SHA256.hexdigest(request), 'ATTEMPT', SecureRandom.hex(16))
  return value || raise("#{key} has run, but has no result") if state == 'duplicate'
  raise "#{key} did not run now: #{state}" unless state == 'claimed'

  result = yield
  accept(hapax, key, value, result)
  result
end

def accept(hapax, key, token, result)
  hapax.call('DEDUP', key, 'ACCEPT', token, 'RESULT', result, 'RETAIN', DAY_MS)
rescue Redis::CommandError => e
  # If the reply is lost, redis-rb sends ACCEPT again. SETTLED then says that the first one has arrived.
  raise unless e.message.start_with?('SETTLED')
end

def charge(request)
  response = Net::HTTP.post(URI("#{ENV.fetch('BANK_URL')}/payments"), request, 'Content-Type' => 'application/json')
  raise "the bank answered #{response.code}" unless %w[201 402].include?(response.code)

  response.body
end

hapax = Redis.new(url: ENV.fetch('HAPAX_URL', 'redis://localhost:6379'))
reference = "pay:#{ARGV.fetch(0)}"
request = JSON.generate(reference: reference, cents: Integer(ARGV.fetch(1), 10))
puts(once(hapax, "hapax:#{reference}", request) { charge(request) })
