# frozen_string_literal: true

require 'digest'
require 'json'
require 'net/http'
require 'openssl'
require 'redis'
require 'securerandom'

LEASE_MS = 90_000
RETAIN_MS = 30 * 86_400_000
# The errors that a resend cannot cure.
FINAL = /\A(STALE|SETTLED|OOM|NOPERM|NOAUTH|WRONGPASS|ERR|WRONGTYPE|BADRECORD)\b|certificate verify failed/.freeze

# Raise this only with proof that the work had no effect. A timeout or a reset is no proof.
class NothingDone < StandardError; end

# Runs the block at most once in 30 days for this key, and gives later calls its result.
def once(hapax, key, request)
  # Each try sends the same ATTEMPT, so a CLAIM whose reply was lost gets the same claim again.
  state, value = dedup(hapax, key, 'CLAIM', LEASE_MS, 'HOLD', 'RETAIN', RETAIN_MS,
                       'FINGERPRINT', Digest::SHA256.hexdigest(request), 'ATTEMPT', SecureRandom.hex(16))
  return value || raise("#{key} has run, but has no result") if state == 'duplicate'
  raise "#{key} did not run now: #{state}" unless state == 'claimed'

  result = yield
  accept(hapax, key, value, result)
  result
rescue NothingDone # Any other exception keeps the claim, because the work may have taken effect.
  abandon(hapax, key, value)
  raise
end

# The work is done, so this never raises: the caller would lose the only copy of the result.
def accept(hapax, key, token, result)
  dedup(hapax, key, 'ACCEPT', token, 'RESULT', result, 'RETAIN', RETAIN_MS)
rescue StandardError => e
  return if e.message.start_with?('SETTLED') # An earlier try has stored the result.

  warn "#{key} has run, but its result may be unsaved: #{e.message}"
end

def abandon(hapax, key, token)
  dedup(hapax, key, 'ABANDON', token)
rescue Redis::CommandError => e
  raise unless e.message.start_with?('STALE') # An earlier try has released the claim.
end

# Resends through a restart or a failover. The limit is a time, because a try may fail at once or time out.
def dedup(hapax, *words)
  deadline = Process.clock_gettime(Process::CLOCK_MONOTONIC) + 90
  begin
    hapax.call('dedup', *words) # In cluster mode, redis-rb finds the key only if the name is in lower case.
  rescue Redis::BaseError, SystemCallError, OpenSSL::SSL::SSLError => e
    raise if FINAL.match?(e.message) || Process.clock_gettime(Process::CLOCK_MONOTONIC) > deadline

    hapax.close # The node may no longer lead. redis-rb connects again, with the same user and database.
    sleep 0.5
    retry
  end
end

def charge(request)
  url = URI("#{ENV.fetch('BANK_URL') { raise NothingDone, 'Set BANK_URL' }}/payments")
  # Together, the timeouts are shorter than the lease, so that a running charge does not show as unknown.
  options = { use_ssl: url.scheme == 'https', open_timeout: 10, read_timeout: 60 }
  response = Net::HTTP.start(url.hostname, url.port, options) do |bank|
    bank.post(url.request_uri, request, 'Content-Type' => 'application/json', 'Accept-Encoding' => 'identity')
  end
  receipt_of(response)
rescue Errno::ECONNREFUSED => e
  # This is proof only because Net::HTTP follows no redirect, and never sends a POST again.
  raise NothingDone, "Nothing was charged, so you can retry: #{e.message}"
end

# Net::HTTP raises no error if the connection ends before the body does.
def receipt_of(response)
  raise "the bank answered #{response.code}" unless %w[201 402].include?(response.code)
  raise 'the receipt was cut off' if response.body.bytesize < response.content_length.to_i

  response.body
end

abort 'Usage: ruby pay.rb ORDER CENTS [ORDER CENTS ...]' if ARGV.empty? || ARGV.size.odd?
hapax = Redis.new(url: ENV.fetch('HAPAX_URL', 'redis://localhost:6379'))
failed = false
ARGV.each_slice(2) do |order, cents|
  request = JSON.generate(reference: "pay:#{order}", cents: Integer(cents, 10))
  puts(once(hapax, "hapax:pay:#{order}", request) { charge(request) })
rescue StandardError => e
  warn "Order #{order}: #{e.message}"
  failed = true
end
exit 1 if failed
