using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Commands.Keys;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Microsoft.Extensions.Logging;

namespace Diststore.RedisApi.Handlers;

/// <summary>
/// Executes one FLUSHDB or FLUSHALL, as one command. If that exceeds the limits of a large command, it lists the keys
/// page by page, and deletes those that have not been written since the first page. The flush is complete when the
/// client gets the reply: nothing goes on in the background. Not thread-safe.
/// </summary>
/// <param name="session">The client.</param>
/// <param name="database">The database; null for all.</param>
internal sealed partial class FlushCommand(Session session, int? database)
{
    private readonly FlushStep _step = new(
        database is { } number ? UnackedPops.IdPrefixOf(number) : "",
        session.User.Keys.Writable,
        After: "",
        Database: database
    )
    {
        Writer = session.User.TokenName,
    };

    private bool _mayHaveDeleted;
    private LogPosition? _start; // the position of the first page

    private RedisCalls Cluster => session.Services.Cluster;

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
            if (!await TryInOneStepAsync())
            {
                await DeletePopsAsync();
                foreach (string prefix in _step.StoredPrefixes)
                {
                    await DeleteKeysAsync(prefix);
                }
            }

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

    private async Task<bool> TryInOneStepAsync()
    {
        try
        {
            PipelineResult result = await session.Pipelines.SendAloneAsync(_step with { DeletesKeys = true });
            return result.Results[0].Reply is [(byte)'+', ..];
        }
        catch (CommandException error) when (!new Failure(error.Message).IsClusterFailure)
        {
            return false; // it has exceeded a limit, and has changed nothing
        }
    }

    // Unacked pops are deleted before the keys. Otherwise a requeue could recreate a key that the listing misses. An
    // earlier write with an unknown outcome could do that too, but ClientPipelines fences it before these pipelines.
    private async Task DeletePopsAsync()
    {
        string after = "";
        do
        {
            PipelineResult step = await session.Pipelines.SendAloneAsync(_step with { After = after });
            after = Encoding.UTF8.GetString(step.Results[0].Reply!);
        } while (after.Length > 0);
    }

    // A page spares newer versions, so it may take effect at any time, and needs no client. A page with only newer keys
    // needs no write, so the flush is faster than the clients that add keys.
    private async Task DeleteKeysAsync(string prefix)
    {
        var query = new ListQuery(prefix, After: null, ListQuery.MaxLimit, IsStrong: true);
        while (!Cluster.Stopping.IsCancellationRequested)
        {
            // The commands behind the flush are dropped. Otherwise they would hold up their group for all this time.
            if (session.HasLeft())
            {
                session.Pipelines.Abandon();
            }

            ListResult page = await Cluster.ListOrThrowAsync(query, client: null);
            _start ??= page.Position;
            string[] keys =
            [
                .. page.Keys.Where(key => key.Version <= _start).Select(static key => key.Key).Where(_step.Includes),
            ];
            if (keys is not [])
            {
                await DeletePageAsync(new DeleteKeys(keys, _start.Value) { Writer = _step.Writer });
            }

            if (page.Next is null)
            {
                return;
            }

            query = query with { After = Databases.SkipOtherDatabases(database, page.Next) };
            await session.Services.YieldAsync();
        }

        throw Failure.NothingDone("this process stops").ToException();
    }

    private async Task DeletePageAsync(DeleteKeys delete)
    {
        WriteSender writes = session.Services.Writes;
        PipelineOutcome outcome = await writes.SendAsync([delete], writes.Calls.BeginWrite(client: null));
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
