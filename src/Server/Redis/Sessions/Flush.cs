using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Scripts;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// Executes one FLUSHDB, FLUSHALL or SCRIPT FLUSH. It lists the keys of a snapshot, page by page, and deletes them
/// whatever their versions are. It ends with its reply: nothing goes on in the background. Not thread-safe.
/// </summary>
/// <param name="backend">The cluster.</param>
/// <param name="client">The connection.</param>
/// <param name="database">The client's database.</param>
/// <param name="unsettled">The token of an earlier run of this client that may still take effect.</param>
internal sealed partial class Flush(Backend backend, IClient client, int database, IdempotencyToken? unsettled)
{
    // A flush that has begun to delete retries, so it survives a failover. It gives up after this time without
    // progress.
    private static readonly TimeSpan MaxStall = TimeSpan.FromMinutes(1);

    private readonly long _began = backend.Time.GetTimestamp();
    private bool _mayHaveDeleted;

    /// <summary>The token of a run that may still take effect. There is none after OK.</summary>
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

        if (!backend.Flushes.Wait(TimeSpan.Zero))
        {
            return Errors.NothingDone("too many flushes are in progress");
        }

        try
        {
            string? error = await DeleteAllAsync(name);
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
            return Errors.Unknown("the flush has ended early, so some keys may be left; repeat it");
        }
        finally
        {
            backend.Flushes.Release();
        }
    }

    private string? FindRefusal(string name, byte[][] arguments)
    {
        if (name == "script" && client.Prefix != "")
        {
            return "NOPERM all clients share the scripts, so SCRIPT FLUSH needs a token without a prefix";
        }

        // Database 0 also holds configuration and leases. Some caching libraries send FLUSHDB to clear their cache.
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

        // ASYNC is accepted and ignored. In Redis it only delays the release of the memory.
        bool isValid = options.Length == 1 && Call.Option(options[0]) is "SYNC" or "ASYNC";
        return isValid ? null : Errors.Syntax;
    }

    private async Task<string?> DeleteAllAsync(string name)
    {
        // An empty run settles the earlier one first. Otherwise that could still create a key that the listing misses.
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
            return await DeleteAsync(ScriptStore.Prefix, includes: static _ => true);
        }

        if (name == "flushall")
        {
            return await DeleteAsync(prefix: "", includes: static key => !IsScript(key));
        }

        if (database == 0)
        {
            return await DeleteAsync(prefix: "", includes: IsInDatabase0);
        }

        return await DeleteAsync(Databases.PrefixOf(database), includes: static _ => true);
    }

    private static bool IsScript(string storedKey) =>
        storedKey.StartsWith(ScriptStore.Prefix, StringComparison.Ordinal);

    private static bool IsInDatabase0(string storedKey) => Databases.FromStored(database: 0, storedKey) is not null;

    // Lists a snapshot. Otherwise the flush would never end if clients add keys faster than it deletes them.
    private async Task<string?> DeleteAsync(string prefix, Func<string, bool> includes)
    {
        if (KeyScans.Narrow(prefix, client.Prefix) is not { } allowed)
        {
            return null;
        }

        var query = new ListQuery(
            allowed,
            After: null,
            ListQuery.MaxLimit,
            IsStrong: true,
            Snapshot: backend.NewSnapshotId()
        );
        long progressAt = backend.Time.GetTimestamp();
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
                progressAt = backend.Time.GetTimestamp();
                await client.YieldAsync();
            }
            else if (_mayHaveDeleted && backend.Time.GetElapsedTime(progressAt) < MaxStall)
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

        // After an unknown outcome, even an empty page needs a run. It settles the delete that may still be on its way.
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

    private async Task<string?> RunAsync(Command command)
    {
        RunOutcome outcome = await backend.RunAsync(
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
