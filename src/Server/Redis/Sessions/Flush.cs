using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Scripts;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// Executes one FLUSHDB, FLUSHALL or SCRIPT FLUSH. It lists the keys of a snapshot, page by page, and deletes them
/// whatever their versions are. The flush is complete when the client gets the reply: nothing goes on in the
/// background. Not thread-safe.
/// </summary>
/// <param name="backend">The cluster.</param>
/// <param name="client">The connection.</param>
/// <param name="database">The client's database.</param>
/// <param name="unsettled">
/// The idempotency token of an earlier run of this client whose outcome is unknown. That run may still take effect.
/// </param>
internal sealed partial class Flush(Backend backend, IClient client, int database, IdempotencyToken? unsettled)
{
    // Once a flush may have deleted keys, it retries after an error, so that it survives a failover. The flush gives up
    // after this time without progress.
    private static readonly TimeSpan MaxStall = TimeSpan.FromMinutes(1);

    private readonly long _began = backend.Time.GetTimestamp();
    private bool _mayHaveDeleted;

    /// <summary>
    /// The idempotency token of a run that may still take effect; null if there is none, as after a successful flush.
    /// </summary>
    public IdempotencyToken? Unsettled { get; private set; } = unsettled;

    private bool IsAbandoned =>
        client.Disconnected.IsCancellationRequested
        && backend.Time.GetElapsedTime(_began) >= Backend.MaxWaitWithoutClient;

    /// <summary>Returns whether a command is a flush.</summary>
    public static bool IsFlushCommand(string name, byte[][] arguments)
    {
        bool isScriptFlush = name == "script" && Call.Option(arguments[1]) == "FLUSH";
        return isScriptFlush || name is "flushdb" or "flushall";
    }

    /// <summary>Executes the command. Writes its reply, or returns the error.</summary>
    public async Task<string?> ExecuteAsync(string name, byte[][] arguments, RespWriter reply)
    {
        if (FindRefusal(name, arguments) is { } refusal)
        {
            return refusal;
        }

        if (!backend.FlushSlots.Wait(TimeSpan.Zero))
        {
            return Errors.NothingDone("too many flushes are in progress");
        }

        try
        {
            string? error = await DeleteKeysOfCommandAsync(name);
            if (error is null)
            {
                reply.Ok();
                return null;
            }

            if (!_mayHaveDeleted)
            {
                return error;
            }

            LogEndedEarly(backend.Logger, Errors.ReasonOf(error));
            return Errors.UnknownOutcome("the flush has ended early, so some keys may be left; repeat it");
        }
        finally
        {
            backend.FlushSlots.Release();
        }
    }

    private string? FindRefusal(string name, byte[][] arguments)
    {
        if (name == "script" && client.AllowedKeyPrefix != "")
        {
            return "NOPERM all clients share the scripts, so SCRIPT FLUSH needs a token without a prefix";
        }

        // Database 0 also holds the keys of HTTP clients, such as configuration and leases. Some caching libraries send
        // FLUSHDB to clear their cache, and would delete the keys of HTTP clients too. So a flush of database 0 needs
        // an admin's access token and Redis:AllowFlush.
        bool deletesDatabase0 = name == "flushall" || (name == "flushdb" && database == 0);
        if (deletesDatabase0 && client.Rights < Rights.Admin)
        {
            return "NOPERM FLUSHALL, and FLUSHDB in database 0, need the token of an admin";
        }

        if (deletesDatabase0 && !backend.AllowsFlush)
        {
            return "ERR FLUSHALL, and FLUSHDB in database 0, also delete the keys of HTTP clients, "
                + "so they need Redis:AllowFlush=true; or use another database";
        }

        byte[][] options = name == "script" ? arguments[2..] : arguments[1..];
        if (options.Length == 0)
        {
            return null;
        }

        // ASYNC is accepted and ignored. In Redis, ASYNC only delays the release of the memory.
        bool isValid = options.Length == 1 && Call.Option(options[0]) is "SYNC" or "ASYNC";
        return isValid ? null : Errors.Syntax;
    }

    private async Task<string?> DeleteKeysOfCommandAsync(string name)
    {
        // An earlier run with an unknown outcome could still create a key that the listing misses. An empty run
        // prevents that: before it sends a run that may write, RunSender makes sure that the earlier run cannot
        // take effect later.
        if (Unsettled is not null)
        {
            string? error = await RunAsync(InternalCommands.Literal([]));
            if (error is not null)
            {
                return error;
            }
        }

        if (name == "script")
        {
            return await DeleteByPrefixAsync(ScriptStore.Prefix, includes: static _ => true);
        }

        if (name == "flushall")
        {
            return await DeleteByPrefixAsync(prefix: "", includes: static key => !IsScript(key));
        }

        if (database == 0)
        {
            return await DeleteByPrefixAsync(prefix: "", includes: IsInDatabase0);
        }

        return await DeleteByPrefixAsync(Databases.PrefixOf(database), includes: static _ => true);
    }

    private static bool IsScript(string storedKey) =>
        storedKey.StartsWith(ScriptStore.Prefix, StringComparison.Ordinal);

    private static bool IsInDatabase0(string storedKey) => Databases.FromStored(database: 0, storedKey) is not null;

    // Deletes each key that begins with the prefix, passes the filter "includes", and is allowed by the client's access
    // token. Returns the error, or null. The keys come from a snapshot. Otherwise the flush would never end if clients
    // add keys faster than the flush deletes them.
    private async Task<string?> DeleteByPrefixAsync(string prefix, Func<string, bool> includes)
    {
        if (KeyScans.IntersectPrefixes(prefix, client.AllowedKeyPrefix) is not { } allowedPrefix)
        {
            return null; // the client may use no key with this prefix, so there is nothing to delete
        }

        var query = new ListQuery(
            allowedPrefix,
            After: null,
            ListQuery.MaxLimit,
            IsStrong: true,
            Snapshot: backend.NewSnapshotId()
        );
        long lastProgressAt = backend.Time.GetTimestamp();
        while (!IsAbandoned && !backend.Stopping.IsCancellationRequested)
        {
            ListResult page = await backend.ListAsync(query, backend.Time.GetTimestamp());
            string? error;
            if (page.IsAvailable)
            {
                error = await DeletePageAsync(page, includes);
            }
            else
            {
                error = Errors.NothingDone(page.Detail);
            }

            if (error is null && page.Next is null)
            {
                return null;
            }

            if (error is null)
            {
                query = query with { After = page.Next };
                lastProgressAt = backend.Time.GetTimestamp();
                await client.YieldAsync();
            }
            else if (_mayHaveDeleted && backend.Time.GetElapsedTime(lastProgressAt) < MaxStall)
            {
                await Task.Delay(Backend.RetryPause, backend.Time);
            }
            else
            {
                return error;
            }
        }

        return Errors.NothingDone(IsAbandoned ? "the client has gone" : "this process stops");
    }

    private async Task<string?> DeletePageAsync(ListResult page, Func<string, bool> includes)
    {
        string[] keys = [.. page.Keys.Select(static key => key.Key).Where(includes)];

        // After an unknown outcome, even an empty page needs a run. Otherwise the earlier delete could still be on its
        // way, and take effect after the flush has replied.
        if (keys.Length == 0 && Unsettled is null)
        {
            return null;
        }

        string? error = await RunAsync(InternalCommands.Delete(keys));
        if (error is null || error.StartsWith("UNKNOWN", StringComparison.Ordinal))
        {
            _mayHaveDeleted = true;
        }

        return error;
    }

    // Sends one command to the primary as a run. Returns the error of the run or of the command, or null.
    private async Task<string?> RunAsync(Command command)
    {
        RunOutcome outcome = await backend.Runs.SendAsync(
            [command],
            mayWrite: true,
            Unsettled,
            clientGone: client.Disconnected
        );
        Unsettled = outcome.Unsettled;
        return outcome.Error ?? Errors.TextOf(outcome.Result!.Replies[0]);
    }

    [LoggerMessage(
        1200,
        LogLevel.Warning,
        "A flush of a Redis client has ended before all keys were deleted: {Reason}"
    )]
    private static partial void LogEndedEarly(ILogger logger, string reason);
}
