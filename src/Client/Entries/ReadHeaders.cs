using System.Globalization;

namespace Diststore.Client;

/// <summary>Request headers for the consistency of a read.</summary>
internal static class ReadHeaders
{
    public static Call WithConsistency(this Call call, ReadOptions? options, Session? session)
    {
        long? sequence =
            session is { Sequence: > 0 and var own } && !(options?.MinSequence > own) ? own : options?.MinSequence;
        return call.WithHeader("Cache-Control", options is null ? null : Directives(options))
            .WithHeader("Diststore-Min-Sequence", sequence?.ToString(CultureInfo.InvariantCulture));
    }

    private static string? Directives(ReadOptions options)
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

    private static string Seconds(TimeSpan time) =>
        time >= TimeSpan.Zero
            ? ((long)time.TotalSeconds).ToString(CultureInfo.InvariantCulture)
            : throw new ArgumentException(
                $"The {nameof(ReadOptions.MaxAge)} and {nameof(ReadOptions.MaxStale)} of a read must not be negative."
            );
}
