return call('HSET', route, 'attended', digits(now))
