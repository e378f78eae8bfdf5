<?php

declare(strict_types=1);

/** Throw this only with proof that the work had no effect. A timeout or a reset is no proof. */
final class NothingDone extends RuntimeException
{
}

final class Hapax
{
    private const LEASE_MS = 90_000;
    private const RETAIN_MS = 30 * 86_400_000;
    /** The errors that a resend cannot cure. */
    private const FINAL_ERROR = '/^(STALE|SETTLED|OOM|NOPERM|NOAUTH|WRONGPASS|ERR|WRONGTYPE|BADRECORD)\b/';

    private array $url;
    private ?Redis $connection;

    public function __construct(string $url)
    {
        $this->url = parse_url($url) ?: [];
        $this->connection = self::connect($this->url);
    }

    /** Runs the work at most once in 30 days for this key, and gives later calls its result. */
    public function once(string $key, string $request, callable $work): string
    {
        // Each try sends the same ATTEMPT, so a CLAIM whose reply was lost gets the same claim again.
        $identity = ['FINGERPRINT', hash('sha256', $request), 'ATTEMPT', bin2hex(random_bytes(16))];
        $claim = $this->dedup($key, 'CLAIM', self::LEASE_MS, 'HOLD', 'RETAIN', self::RETAIN_MS, ...$identity);
        if ($claim[0] === 'duplicate') {
            return $claim[1] ?? throw new RuntimeException("$key has run, but has no result");
        } elseif ($claim[0] !== 'claimed') {
            throw new RuntimeException("$key did not run now: $claim[0]");
        }
        try {
            $result = $work($request);
        } catch (NothingDone $error) { // Any other exception keeps the claim: the work may have taken effect.
            $this->abandon($key, $claim[1]);
            throw $error;
        }
        $this->accept($key, $claim[1], $result);
        return $result;
    }

    /** The work is done, so this does not throw: the caller would lose the only copy of the result. */
    private function accept(string $key, string $token, string $result): void
    {
        try {
            $this->dedup($key, 'ACCEPT', $token, 'RESULT', $result, 'RETAIN', self::RETAIN_MS);
        } catch (RedisException $error) {
            if (!str_starts_with($error->getMessage(), 'SETTLED')) { // An earlier try has stored the result.
                error_log("$key has run, but its result may be unsaved: {$error->getMessage()}");
            }
        }
    }

    private function abandon(string $key, string $token): void
    {
        try {
            $this->dedup($key, 'ABANDON', $token);
        } catch (RedisException $error) {
            if (!str_starts_with($error->getMessage(), 'STALE')) { // An earlier try has released the claim.
                throw $error;
            }
        }
    }

    /** Resends through a restart or a failover. The limit is a time, because a try may fail at once or time out. */
    private function dedup(string|int ...$words): mixed
    {
        for ($url = $this->url, $deadlineNs = hrtime(true) + 90e9;;) {
            try {
                $redis = $this->connection ??= self::connect($url);
                // phpredis throws for some errors, and returns false for others.
                return $redis->rawCommand('DEDUP', ...$words) ?: throw self::lastError($redis);
            } catch (RedisException $error) {
                // After a timeout, the next call on this connection would read the late reply. close() is not
                // enough, because phpredis then reconnects to database 0, where a paid key is new.
                $redis = $this->connection = null;
                if (preg_match(self::FINAL_ERROR, $error->getMessage()) || hrtime(true) > $deadlineNs) {
                    throw $error;
                }
                $moved = preg_match('/^MOVED \d+ (\S+)/', $error->getMessage(), $match);
                $url = $moved ? parse_url("//$match[1]") + $this->url : $this->url;
                usleep($moved ? 1_000 : 500_000);
            }
        }
    }

    private static function connect(array $url): Redis
    {
        $scheme = ['redis' => 'tcp', 'rediss' => 'tls'][$url['scheme'] ?? ''] ?? null;
        $path = $url['path'] ?? '';
        if (!$scheme || !isset($url['host']) || isset($url['query']) || !preg_match('~^(/\d*)?$~', $path)) {
            throw new InvalidArgumentException('HAPAX_URL must look like redis[s]://user:password@host:port/database');
        }
        $redis = new Redis();
        $user = rawurldecode($url['user'] ?? '') ?: 'default';
        $database = (int) substr($path, 1);
        $ready = $redis->connect("$scheme://$url[host]", $url['port'] ?? 6379, 5, null, 0, 5) // timeouts in seconds
            && (!isset($url['pass']) || $redis->auth([$user, rawurldecode($url['pass'])]))
            && ($database === 0 || $redis->select($database));
        return $ready ? $redis : throw self::lastError($redis);
    }

    private static function lastError(Redis $redis): RedisException
    {
        return new RedisException(trim($redis->getLastError() ?? 'Hapax is unreachable'));
    }
}

function charge(string $request): string
{
    $url = (getenv('BANK_URL') ?: throw new NothingDone('Set BANK_URL')) . '/payments';
    $post = ['method' => 'POST', 'header' => 'Content-Type: application/json', 'content' => $request];
    // The timeout is shorter than the lease, so that a running charge does not show as unknown.
    $options = ['timeout' => 60, 'follow_location' => 0, 'ignore_errors' => true];
    $context = stream_context_create(['http' => $post + $options]);
    error_clear_last();
    $receipt = @file_get_contents($url, context: $context);
    $failure = error_get_last()['message'] ?? $http_response_header[0] ?? '';
    // This is proof only without follow_location. After a redirect, PHP says the same, and the bank may have charged.
    if ($receipt === false && str_ends_with($failure, 'Connection refused')) {
        throw new NothingDone("Nothing was charged, so you can retry: $failure");
    }
    if ($receipt === false || !preg_match('/^\S+ (201|402)/', $http_response_header[0])) {
        throw new RuntimeException("the bank gave no receipt: $failure");
    }
    return isWhole($receipt, $http_response_header) ? $receipt : throw new RuntimeException('the receipt was cut off');
}

/** PHP reports no error if the connection ends before the body does, not even in the middle of a chunk. */
function isWhole(string $receipt, array $headers): bool
{
    if (preg_match('/^Content-Length: *(\d+)/mi', implode("\n", $headers), $length)) {
        return strlen($receipt) >= (int) $length[1];
    }
    // A part of a JSON object does not parse. If your bank's receipts have another format, check that format here.
    return is_array(json_decode($receipt, true));
}

if ($argc === 1 || $argc % 2 === 0) {
    throw new InvalidArgumentException('Usage: php pay.php ORDER CENTS [ORDER CENTS ...]');
}
$hapax = new Hapax(getenv('HAPAX_URL') ?: 'redis://localhost:6379');
$exitCode = 0;
foreach (array_chunk(array_slice($argv, 1), 2) as [$order, $cents]) {
    try {
        if (!preg_match('/^[+-]?\d{1,18}$/D', $cents)) {
            throw new InvalidArgumentException("$cents is not a whole number of cents");
        }
        $request = json_encode(['reference' => "pay:$order", 'cents' => (int) $cents], JSON_THROW_ON_ERROR);
        echo $hapax->once("hapax:pay:$order", $request, charge(...)), "\n";
    } catch (Exception $error) {
        error_log("Order $order: {$error->getMessage()}");
        $exitCode = 255;
    }
}
exit($exitCode);
