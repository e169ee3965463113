using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Reads;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi.Handlers;

/// <summary>
/// Executes one FLUSHDB or FLUSHALL. It lists the keys of a snapshot, page by page, and deletes them
/// whatever their versions are. The flush is complete when the client gets the reply: nothing goes on in the
/// background. Not thread-safe.
/// </summary>
/// <param name="session">The client.</param>
/// <param name="database">The database; null for all.</param>
internal sealed partial class FlushCommand(Session session, int? database)
{
    private readonly long _began = session.Services.Cluster.Time.GetTimestamp();
    private bool _mayHaveDeleted;

    private RedisCalls Cluster => session.Services.Cluster;

    private bool IsAbandoned =>
        Cluster.Time.GetElapsedTime(_began) >= WaitTimes.DisconnectCheckDelay && session.HasLeft();

    /// <summary>Writes the reply, or throws <see cref="CommandException"/>.</summary>
    public async ValueTask ExecuteAsync(byte[][] arguments, RespWriter reply)
    {
        Check(arguments);
        CommandContext.Require(
            session.Services.FlushSlots.Wait(TimeSpan.Zero),
            Failure.NothingDone("too many flushes are in progress").Text
        );
        try
        {
            await DeletePopsAsync();
            await DeleteKeysAsync();
            reply.Ok();
        }
        catch (CommandException error) when (_mayHaveDeleted)
        {
            LogEndedEarly(Cluster.Logger, error.Message);
            throw Failure.Unknown("the flush has ended early, so some keys may be left; repeat it").ToException();
        }
        finally
        {
            session.Services.FlushSlots.Release();
        }
    }

    private void Check(byte[][] arguments)
    {
        // Database 0 also holds the keys of HTTP clients, such as configuration and leases. Some caching libraries send
        // FLUSHDB to clear their cache, and would delete the keys of HTTP clients too. So a flush of database 0 needs
        // an admin's access token and Redis:AllowFlush.
        bool deletesDatabase0 = database is null or 0;
        CommandContext.Require(
            !deletesDatabase0 || session.User.Rights == Rights.Admin,
            "NOPERM FLUSHALL, and FLUSHDB in database 0, need the access token of an admin"
        );
        CommandContext.Require(
            !deletesDatabase0 || session.Services.Configuration.Settings.AllowsFlush,
            "ERR FLUSHALL, and FLUSHDB in database 0, also delete the keys of HTTP clients, "
                + "so they need Redis:AllowFlush=true; or use another database"
        );

        // ASYNC is accepted and ignored. In Redis, ASYNC only delays the release of the memory.
        bool isValid =
            arguments.Length == 1
            || (arguments.Length == 2 && CommandContext.Option(arguments[1]) is "SYNC" or "ASYNC");
        CommandContext.RequireSyntax(isValid);
    }

    // Database 0 has no prefix, so its listing can have keys of other databases.
    private bool Includes(string storedKey) =>
        database != 0 || Databases.FromStored(database: 0, storedKey) is not null;

    // Unacked pops are deleted before the keys. Otherwise a requeue could recreate a key that the listing misses. An
    // earlier write with an unknown outcome could do that too, but ClientPipelines fences it before these pipelines.
    private async Task DeletePopsAsync()
    {
        string idPrefix = database is { } number ? UnackedPops.IdPrefixOf(number) : "";
        string after = "";
        do
        {
            PipelineResult step = await session.Pipelines.SendAloneAsync(
                new DiscardUnackedPops(idPrefix, session.User.Prefix, after)
            );
            after = Encoding.UTF8.GetString(step.Results[0].Reply!);
        } while (after.Length > 0 && !IsAbandoned);
    }

    // Deletes each key that the client's access token allows. The keys come from a snapshot. Otherwise the flush would
    // never end if clients add keys faster than the flush deletes them.
    private async Task DeleteKeysAsync()
    {
        if (
            new KeyScope(database ?? 0, session.User.Prefix).PrefixesOf("*"u8).SingleOrDefault()
            is not { } allowedPrefix
        )
        {
            return; // the client may use no key with this prefix, so there is nothing to delete
        }

        var query = new ListQuery(
            allowedPrefix,
            After: null,
            ListQuery.MaxLimit,
            IsStrong: true,
            Snapshot: RandomIds.Create(session.Services.Random)
        );
        while (!IsAbandoned && !Cluster.Stopping.IsCancellationRequested)
        {
            ListResult page = await Cluster.ListOrThrowAsync(query, session.Pipelines);
            await DeletePageAsync(page);
            if (page.Next is null)
            {
                return;
            }

            query = query with { After = Databases.SkipOtherDatabases(database, page.Next) };
            await session.Services.YieldAsync();
        }

        throw Failure.NothingDone(IsAbandoned ? "the client has gone" : "this process stops").ToException();
    }

    private async Task DeletePageAsync(ListResult page)
    {
        string[] keys = [.. page.Keys.Select(static key => key.Key).Where(Includes)];
        if (keys.Length == 0)
        {
            return;
        }

        PipelineOutcome outcome = await session.Pipelines.SendAsync([new DeleteKeys(keys)]);
        string? error = outcome.Result is { } result ? Errors.TextOf(result.Results[0]) : outcome.Failure!.Text;
        _mayHaveDeleted |= error is null || outcome.Failure is { IsUnknown: true };
        CommandContext.RequireNoError(error);
    }

    [LoggerMessage(
        1200,
        LogLevel.Warning,
        "A flush of a Redis client has ended before all keys were deleted: {Reason}"
    )]
    private static partial void LogEndedEarly(ILogger logger, string reason);
}
