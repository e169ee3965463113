using Diststore.Core.Model.Health;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.PubSub;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Handlers;

/// <summary>Answers one SENTINEL command, for any name of a master.</summary>
internal sealed class SentinelCommands(Backend backend, IClient client, RespWriter reply)
{
    public async Task<Failure?> ExecuteAsync(byte[][] arguments)
    {
        string subcommand = Errors.ToShortText(arguments[1]).ToUpperInvariant(); // too long for Call.Option
        if (arguments.Length != (subcommand == "MASTERS" ? 2 : 3))
        {
            return Errors.UnknownSubcommand(arguments);
        }

        PrimaryAnnouncer announcer = backend.Announcer;
        if (!announcer.Locate().HasView)
        {
            await backend.Cluster.GetManyAsync([PrimaryAnnouncer.DefaultName], isStrong: true); // any read elects
        }

        RedisLocations locations = announcer.Locate();
        if (!locations.HasView)
        {
            return Failure.NothingDone(ClusterCalls.NoAnswer);
        }

        string name = arguments.Length == 3 ? Errors.ToShortText(arguments[2]) : PrimaryAnnouncer.DefaultName;
        announcer.AddName(name);
        Uri master = announcer.MasterOf(locations) ?? new Uri($"redis://{client.LocalAddress}");
        Uri[] others = [.. locations.Others.Select(announcer.AddressOf).OfType<Uri>()];
        switch (subcommand)
        {
            case "GET-MASTER-ADDR-BY-NAME" when locations.IsPrimaryLost:
                reply.NullArray();
                return null;
            case "GET-MASTER-ADDR-BY-NAME":
                reply.Array(2);
                reply.Bulks(master.IdnHost, $"{master.Port}");
                return null;
            case "MASTER" when locations.IsPrimaryLost:
                return Errors.LostPrimary; // after the flag s_down, node-redis would not ask the next address
            case "MASTER":
                Describe(name, master, "master", others.Length);
                return null;
            case "MASTERS" when !locations.IsPrimaryLost:
                reply.Array(1);
                Describe(name, master, "master", others.Length);
                return null;
            case "MASTERS" or "REPLICAS" or "SLAVES":
                reply.Array(0);
                return null;
            case "SENTINELS":
                reply.Array(others.Length);
                Array.ForEach(others, other => Describe(other.Authority, other, "sentinel", others.Length));
                return null;
            default:
                return Errors.UnknownSubcommand(arguments);
        }
    }

    private void Describe(string name, Uri address, string flags, int otherCount)
    {
        reply.Map(pairs: 5);
        reply.Bulks("name", name);
        reply.Bulks("ip", address.IdnHost);
        reply.Bulks("port", $"{address.Port}");
        reply.Bulks("flags", flags);
        reply.Bulks("num-other-sentinels", $"{otherCount}");
    }
}
