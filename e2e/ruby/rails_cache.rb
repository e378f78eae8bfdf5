# frozen_string_literal: true

# Stores a page in the cache of Rails, clears the cache, and prints what has happened. The arguments are the cache's URL
# and, optionally, its namespace.
require 'logger'
require 'active_support'
require 'active_support/cache'

url, namespace = ARGV
cache = ActiveSupport::Cache.lookup_store(:redis_cache_store, url: url, namespace: namespace, read_timeout: 60,
                                                              write_timeout: 60)
cache.write('page', 'old')
cache.clear
puts "page: #{cache.read('page') || 'gone'}"
