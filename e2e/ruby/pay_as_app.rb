# frozen_string_literal: true

# Claims and accepts keys as the user app: ruby pay_as_app.rb CLIENT MODE PORT KEY...
require 'redis'

_client, mode, port, *keys = ARGV
login = { username: 'app', password: 'secret' }
node = { host: '127.0.0.1', port: Integer(port), **login }
options = {
  'standalone' => node,
  'sentinel' => { host: 'mymaster', sentinels: [node], **login },
  'cluster' => { cluster: [node], **login }
}
redis = Redis.new(timeout: 60, **options.fetch(mode))
keys.each do |key|
  _, token = redis.call('dedup', key, 'CLAIM', 60_000, 'HOLD')
  redis.call('dedup', key, 'ACCEPT', token)
end
