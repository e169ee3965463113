using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Keys;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Handlers;

/// <summary>
/// Executes one FLUSHDB or FLUSHALL. If it is too large for one command, this class continues it until all its keys have
/// left the store, so that their space is free and watchers have all deletes. Not thread-safe.
/// </summary>
/// <param name="session">The client.</param>
/// <param name="database">The database; null for all.</param>
internal sealed class FlushCommand(Session session, int? database)
{
    /// <summary>Writes the reply, or throws <see cref="CommandException"/>.</summary>
    public async ValueTask ExecuteAsync(byte[][] arguments, RespWriter reply)
    {
        Check(arguments);
        var flush = new Flush(database, session.User.Keys.Writable)
        {
            Writer = session.User.TokenName,
            Origin = session.Origin,
        };
        CommandResult result = (await session.Pipelines.SendAloneAsync(flush)).Results[0];
        CommandContext.RequireNoError(result.ReadError());
        if (Flush.Read(result.Reply!) is { } rest)
        {
            await ContinueAsync(rest);
        }

        reply.Ok();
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

        KeyRights rights = session.User.Keys;
        if (rights.Writable.Below(Databases.PrefixOf(database ?? 0)) is [])
        {
            throw new CommandException($"NOPERM this access token {rights.Describe(writes: true)}");
        }

        // ASYNC is accepted and ignored. In Redis, ASYNC only delays the release of the memory.
        bool isValid =
            arguments.Length == 1
            || (arguments.Length == 2 && CommandContext.Option(arguments[1]) is "SYNC" or "ASYNC");
        CommandContext.RequireSyntax(isValid);
    }

    // A step spares newer versions, so it may take effect at any time, and needs no client.
    private async Task ContinueAsync(ContinueFlush step)
    {
        WriteSender writes = session.Services.Writes;
        CommandResult? result;
        do
        {
            // The commands behind the flush are dropped. Otherwise they would hold up their group for all this time.
            if (session.HasLeft())
            {
                session.Pipelines.Abandon();
            }

            var outcome = PipelineOutcome.Of(await writes.SendAsync([step], writes.Calls.BeginWrite(client: null)));
            result = outcome.Result?.Results[0];
            if (result?.Status != CommandStatus.Ok || session.Services.Cluster.Stopping.IsCancellationRequested)
            {
                throw Failure.Unknown("the flush has begun, and goes on in the background").ToException();
            }
        } while (result is { Reply: not [] });
    }
}
