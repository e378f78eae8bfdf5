using System.Diagnostics;
using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using StackExchange.Redis;

// Keep one multiplexer for the life of the process, also after a timeout: it discards a late reply by itself.
await using var hapax = await ConnectionMultiplexer.ConnectAsync(Setting("HAPAX"));
var payments = new Uri($"{Setting("BANK_URL")}/payments");
using var bank = new HttpClient(new SocketsHttpHandler { AllowAutoRedirect = false });
bank.Timeout = TimeSpan.FromSeconds(20); // Shorter than the lease, so that a running charge never shows as unknown.

foreach (var pair in args.Chunk(2))
{
    try
    {
        var request = JsonSerializer.Serialize(new { reference = $"pay:{pair[0]}", cents = long.Parse(pair[1]) });
        Console.WriteLine(await hapax.GetDatabase().Once($"hapax:pay:{pair[0]}", request, () => Charge(request)));
    }
    catch (Exception e)
    {
        Console.Error.WriteLine($"Order {pair[0]}: {e.Message}");
        Environment.ExitCode = 1;
    }
}

static string Setting(string name) => Environment.GetEnvironmentVariable(name) ?? throw new($"Set {name}");

async Task<string> Charge(string request)
{
    try
    {
        using var reply = await bank.PostAsync(payments, new StringContent(request, Encoding.UTF8, "application/json"));
        if ((int)reply.StatusCode is 201 or 402) return await reply.Content.ReadAsStringAsync();
        throw new HttpRequestException($"The bank answered {(int)reply.StatusCode}");
    }
    // A failure to connect proves that the bank did nothing only if this call has sent no request before. So follow
    // no redirect, add no retry handler, and always send a body: if the bank closes the connection without an answer,
    // HttpClient sends a POST that has no body again.
    catch (HttpRequestException e) when (e.HttpRequestError is HttpRequestError.ConnectionError
        or HttpRequestError.NameResolutionError or HttpRequestError.SecureConnectionError)
    {
        throw new NothingDoneException($"Nothing was charged, so you can retry: {e.Message}", e);
    }
}

/// <summary>Throw this only with proof that the work had no effect. A timeout or a reset is no proof.</summary>
public sealed class NothingDoneException(string message, Exception cause) : Exception(message, cause);

public static class Hapax
{
    const long LeaseMs = 30_000, RetainMs = 30 * 86_400_000L;

    /// <summary>Runs the work at most once in 30 days for this key, and gives later calls its result.</summary>
    public static async Task<string> Once(this IDatabase db, RedisKey key, string request, Func<Task<string>> work)
    {
        // Each try sends the same ATTEMPT, so a CLAIM whose reply was lost gets the same claim again.
        var claim = (string[])(await Dedup(db, key, "CLAIM", LeaseMs, "HOLD", "RETAIN", RetainMs,
            "FINGERPRINT", Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(request))),
            "ATTEMPT", RandomNumberGenerator.GetHexString(32)))!;
        if (claim is ["duplicate", var saved]) return saved;
        if (claim is ["duplicate"]) throw new InvalidOperationException($"{key} has run, but has no result");
        if (claim is not ["claimed", var token, ..])
            throw new InvalidOperationException($"{key} did not run now: {claim[0]}");

        string result;
        try { result = await work(); }
        catch (NothingDoneException) // Any other exception keeps the claim, because the work may have taken effect.
        {
            try { await Dedup(db, key, "ABANDON", token); }
            catch (RedisServerException e) when (Code(e) is "STALE") { } // An earlier try has released the claim.
            throw;
        }

        try { await Dedup(db, key, "ACCEPT", token, "RESULT", result, "RETAIN", RetainMs); }
        catch (RedisServerException e) when (Code(e) is "SETTLED") { } // An earlier try has stored the result.
        // The work is done, so do not throw: the caller would lose the only copy of the result, and might retry.
        catch (Exception e) { Console.Error.WriteLine($"{key} has run, but its result may be unsaved: {e.Message}"); }
        return result;
    }

    // Retries through a restart or a failover. The limit is a time, because a try may fail at once or time out.
    static async Task<RedisResult> Dedup(IDatabase db, RedisKey key, params object[] words)
    {
        for (var clock = Stopwatch.StartNew(); ; await Task.Delay(500))
        {
            // In cluster mode, only an argument of type RedisKey tells the client which node to ask.
            try { return await db.ExecuteAsync("DEDUP", [key, .. words]); }
            catch (Exception e) when (IsTransient(e) && clock.Elapsed < TimeSpan.FromSeconds(90)) { }
        }
    }

    // Catching RedisException would miss timeouts: RedisTimeoutException does not derive from it.
    static bool IsTransient(Exception e) => e is RedisServerException
        ? Code(e) is not ("STALE" or "SETTLED" or "OOM" or "NOPERM" or "ERR" or "WRONGTYPE" or "BADRECORD")
        : e is RedisTimeoutException or RedisConnectionException;

    static string Code(Exception e) => e.Message.Split(' ')[0];
}
