<?php

// Claims and accepts keys as the user app: php pay_as_app.php CLIENT MODE PORT KEY...

declare(strict_types=1);

const HOST = '127.0.0.1';
const LOGIN = ['app', 'secret'];

/** Each of these connects, and returns a function that sends DEDUP. */
function phpredis(string $mode, int $port): callable
{
    if ($mode === 'cluster') {
        $cluster = new RedisCluster(null, [HOST . ":$port"], 60, 60, false, LOGIN);
        return fn (string $key, string ...$words) => $cluster->rawCommand($key, 'DEDUP', $key, ...$words);
    }
    if ($mode === 'sentinel') {
        [, $port] = (new RedisSentinel(HOST, $port, 60, null, 0, 60, LOGIN))->getMasterAddrByName('mymaster');
    }
    $redis = new Redis();
    $redis->connect(HOST, (int) $port);
    $redis->auth(LOGIN);
    return fn (string ...$words) => $redis->rawCommand('DEDUP', ...$words);
}

function predis(string $mode, int $port): callable
{
    require 'Predis/Autoloader.php';
    Predis\Autoloader::register();
    $login = array_combine(['username', 'password'], LOGIN);
    $node = ['host' => HOST, 'port' => $port] + $login;
    $predis = match ($mode) {
        'standalone' => new Predis\Client($node),
        // Predis 1.1 drops the login from a Sentinel's parameters, so it gets a connection.
        'sentinel' => new Predis\Client(
            [(new Predis\Connection\Factory())->create($node)],
            ['replication' => 'sentinel', 'service' => 'mymaster', 'parameters' => $login],
        ),
        'cluster' => new Predis\Client([$node], ['cluster' => 'redis', 'parameters' => $login]),
    };
    if ($mode === 'cluster') {
        eval(getenv('SET_COMMAND_HANDLER'));
    }
    return fn (string ...$words) => $predis->executeRaw(['DEDUP', ...$words]);
}

[, $client, $mode, $port] = $argv;
$dedup = $client($mode, (int) $port);
foreach (array_slice($argv, 4) as $key) {
    $claim = $dedup($key, 'CLAIM', '60000', 'HOLD');
    $dedup($key, 'ACCEPT', is_array($claim) ? $claim[1] : throw new RuntimeException("CLAIM gets $claim"));
}
