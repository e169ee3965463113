using Diststore.Core.Model.Health;
using Diststore.Core.Model.Reads;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.PubSub;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>The subcommands of SENTINEL. They answer for any name of a master.</summary>
internal static class SentinelCommands
{
    public static readonly SessionCommandSpec[] Specs =
    [
        Spec("get-master-addr-by-name", 3, WriteAddress),
        Spec("master", 3, WriteMaster),
        Spec("masters", 2, WriteMasters),
        Spec("sentinels", 3, WriteSentinels),
        Spec("replicas", 3, static (_, reply) => reply.Array(0)),
        Spec("slaves", 3, static (_, reply) => reply.Array(0)),
    ];

    private static SessionCommandSpec Spec(string name, int arity, Action<Master, RespWriter> write) =>
        new($"sentinel|{name}", arity, SessionFlags.Barrier | NoMulti, async (session, arguments, reply) =>
            write(await LocateAsync(session, arguments), reply)
        );

    private static async Task<Master> LocateAsync(Session session, byte[][] arguments)
    {
        // RedisInsight opens a server as a database only if SENTINEL MASTERS fails. It names all its connections.
        CommandContext.Require(
            !session.Settings.Name.StartsWith("redisinsight-", StringComparison.Ordinal) || arguments.Length > 2,
            "ERR add this server to RedisInsight as a database, not as a Sentinel"
        );
        PrimaryAnnouncer announcer = session.Services.Announcer;
        if (!announcer.Locate().HasView)
        {
            // Any read starts an election.
            var read = new MultiGetRequest([PrimaryAnnouncer.DefaultName], new ReadOptions(IsStrong: true));
            await session.Services.Cluster.ReadManyAsync(read, session.Pipelines);
        }

        RedisLocations locations = announcer.Locate();
        CommandContext.Require(locations.HasView, Failure.NothingDone(ClusterCalls.NoAnswer).Text);
        string name = arguments.Length == 3 ? Errors.ToShortText(arguments[2]) : PrimaryAnnouncer.DefaultName;
        session.Group.AddMasterName(name);
        Uri address = announcer.MasterOf(locations) ?? new Uri($"redis://{session.Peer.LocalAddress}");
        return new Master(
            name,
            session.Services.Cluster.HasLostPrimary ? null : address,
            [.. locations.Others.Select(announcer.AddressOf).OfType<Uri>()]
        );
    }

    private static void WriteAddress(Master master, RespWriter reply)
    {
        if (master.Address is null)
        {
            reply.NullArray();
            return;
        }

        reply.Array(2);
        reply.Bulks(master.Address.IdnHost, $"{master.Address.Port}");
    }

    // After the flag s_down, node-redis would not ask the next address. So a lost primary is an error.
    private static void WriteMaster(Master master, RespWriter reply) =>
        Describe(
            reply,
            master.Name,
            master.Address ?? throw new CommandException(Errors.LostPrimary),
            "master",
            master.Sentinels.Length
        );

    private static void WriteMasters(Master master, RespWriter reply)
    {
        reply.Array(master.Address is null ? 0 : 1);
        if (master.Address is not null)
        {
            WriteMaster(master, reply);
        }
    }

    private static void WriteSentinels(Master master, RespWriter reply)
    {
        reply.Array(master.Sentinels.Length);
        Array.ForEach(master.Sentinels, other =>
            Describe(reply, other.Authority, other, "sentinel", master.Sentinels.Length)
        );
    }

    private static void Describe(RespWriter reply, string name, Uri address, string flags, int otherCount)
    {
        reply.Map(pairs: 5);
        reply.Bulks("name", name);
        reply.Bulks("ip", address.IdnHost);
        reply.Bulks("port", $"{address.Port}");
        reply.Bulks("flags", flags);
        reply.Bulks("num-other-sentinels", $"{otherCount}");
    }

    // The address is null while the primary is lost.
    private sealed record Master(string Name, Uri? Address, Uri[] Sentinels);
}
