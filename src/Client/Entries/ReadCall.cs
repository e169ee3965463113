using System.Globalization;

namespace Diststore.Client;

/// <summary>Creates the call of a read, with the headers and the query parameter for its consistency.</summary>
internal static class ReadCall
{
    public static Call Create(
        string operation,
        HttpMethod method,
        string target,
        ReadOptions? options,
        Session? session
    )
    {
        // The read must show both the write with the sequence ReadOptions.MinSequence and the last write of the
        // session.
        long? minSequence = options?.MinSequence;
        if (session?.Sequence is long sessionSequence and > 0)
        {
            minSequence = Math.Max(sessionSequence, minSequence ?? 0);
        }

        // Some proxies, such as Varnish, remove Cache-Control from a request.
        if (options?.Consistency == Consistency.Strong)
        {
            target += target.Contains('?') ? "&consistency=strong" : "?consistency=strong";
        }

        var call = new Call(operation, method, target, RetryCondition.Always) { Timeout = options?.Timeout };
        return call.WithHeader("Cache-Control", options is null ? null : CacheControlValue(options))
            .WithHeader("Diststore-Min-Sequence", minSequence?.ToString(CultureInfo.InvariantCulture));
    }

    private static string? CacheControlValue(ReadOptions options)
    {
        var directives = new List<string>();
        if (options.Consistency == Consistency.Strong)
        {
            directives.Add("no-cache");
        }

        if (options.MaxAge is { } age)
        {
            directives.Add($"max-age={Seconds(age)}");
        }

        if (options.MaxStale is { } stale)
        {
            directives.Add(stale == TimeSpan.MaxValue ? "max-stale" : $"max-stale={Seconds(stale)}");
        }

        if (options.OnlyIfCached)
        {
            directives.Add("only-if-cached");
        }

        if (options.NoStore)
        {
            directives.Add("no-store");
        }

        return directives.Count == 0 ? null : string.Join(", ", directives);
    }

    private static long Seconds(TimeSpan time)
    {
        if (time < TimeSpan.Zero)
        {
            throw new ArgumentException(
                $"The {nameof(ReadOptions.MaxAge)} and {nameof(ReadOptions.MaxStale)} of a read must not be negative."
            );
        }

        return (long)time.TotalSeconds;
    }
}
