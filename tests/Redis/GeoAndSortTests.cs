using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Geo;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>The costs, keys and events of the GEO commands and SORT.</summary>
public sealed class GeoAndSortTests
{
    private readonly CommandEngine _engine = new();
    private readonly KeySpace _keys;

    public GeoAndSortTests()
    {
        var time = new TestTime();
        _keys = new KeySpace([], now: default, time, seed: 1)
        {
            Store = new MemoryStore(Guid.Empty, time).OpenSnapshot(),
        };
    }

    [Theory]
    [InlineData("12 48")]
    [InlineData("0 0")] // where the largest cells meet
    [InlineData("180 0")]
    [InlineData("-180 84")]
    public void A_search_reads_only_the_cells_around_its_centre(string centre)
    {
        IEnumerable<string> grid =
            from longitude in Enumerable.Sequence(-180, 179, 3)
            from latitude in Enumerable.Sequence(-84, 84, 2)
            select $"{longitude} {latitude} {longitude},{latitude}";
        Execute($"GEOADD grid {string.Join(' ', grid)}");

        long before = _keys.Work;
        Assert.StartsWith(
            "*1 ",
            Execute($"GEOSEARCH grid FROMLONLAT {centre} BYRADIUS 30 km"),
            StringComparison.Ordinal
        );
        long near = _keys.Work - before;
        Assert.StartsWith("*10200 ", Execute($"GEORADIUS grid {centre} 30000 km"), StringComparison.Ordinal);

        Assert.InRange(near, 1, (_keys.Work - before) / 100);
    }

    [Fact]
    public void The_cells_cover_each_point_at_the_distance_once()
    {
        var random = new Random(1);
        for (int i = 0; i < 20_000; i++)
        {
            double spread = Math.Pow(2, random.Next(-20, 10));
            GeoPoint centre = Near(default, 400); // often at an edge of the map
            long score = Near(centre, spread).Hash();
            double meters = centre.MetersTo(GeoPoint.Of(score));

            Assert.Single(centre.CellsAround(meters, meters), cell => cell.First <= score && score < cell.End);
            Assert.InRange(centre.CellsAround(meters, meters).Count(), 1, 16);
        }

        GeoPoint Near(GeoPoint point, double spread) =>
            new(
                Math.IEEERemainder(
                    Math.Clamp(Shift(point.Longitude, spread), -180, 180) + Math.Min(spread, 1) % 1,
                    360
                ),
                Math.Clamp(Shift(point.Latitude, spread / 2), -GeoPoint.MaxLatitude, GeoPoint.MaxLatitude)
            );

        double Shift(double degrees, double spread) => degrees + ((random.NextDouble() - 0.5) * spread);
    }

    [Theory]
    [InlineData("SORT a GET STORE BY STORE ALPHA", "a")]
    [InlineData("SORT a STORE b LIMIT 0 1 STORE STORE ALPHA", "a STORE")]
    [InlineData("SORT_RO a STORE b", "a")]
    [InlineData("GEORADIUSBYMEMBER a STORE 1 m ASC", "a")]
    [InlineData("GEORADIUS a 0 0 1 m STORE b STOREDIST c", "a c")]
    public void Only_a_destination_makes_a_command_a_write(string text, string keys)
    {
        ClientCommand command = TestCommands.Parse(text);
        bool isStored = keys.Contains(' ');

        Assert.Equal(keys.Split(' '), command.Keys);
        Assert.Equal(!isStored, command.IsQuery);
        Assert.Equal(isStored, command.Flags.HasFlag(CommandFlags.Grows));
        Assert.True(_engine.IsValid(command));
        Assert.Equal(!isStored, _engine.IsValid(command with { Flags = command.Flags & ~CommandFlags.Write }));
    }

    [Theory]
    [InlineData("SORT {0} ALPHA STORE to", KeyEventMask.Lists, "sortstore")]
    [InlineData("GEORADIUS {0} 1 1 1 km STOREDIST to", KeyEventMask.SortedSets, "georadiusstore")]
    [InlineData("GEOSEARCHSTORE to {0} FROMMEMBER a BYBOX 1 1 km", KeyEventMask.SortedSets, "geosearchstore")]
    public void A_stored_result_emits_its_event(string form, KeyEventMask eventClass, string name)
    {
        Execute("GEOADD places 1 1 a");
        _keys.EventFlags = KeyEventMask.NameChannel | KeyEventMask.Generic | eventClass;

        Assert.Equal(
            [":1", ":0", ":0"],
            ((string[])["places", "none", "none"]).Select(key => Execute(form.Replace("{0}", key))).ToArray()
        );
        Assert.Equal(
            [$"to {name}", "to del"],
            _keys.Events.Select(static message => $"{Text(message.Channel)} {Text(message.Payload!)}")
        );

        static string Text(byte[] bytes) => Encoding.UTF8.GetString(bytes);
    }

    [Fact, Trait("Category", "long")]
    public void A_sort_ends_at_the_limits_of_a_command()
    {
        Execute($"RPUSH list {string.Join(' ', Enumerable.Range(0, 1000))}");
        string gets = string.Concat(Enumerable.Repeat(" GET x", 1000));
        Assert.EndsWith("it writes more than 16 MiB", Execute($"SORT list STORE to{gets}"), StringComparison.Ordinal);

        // The work is used up among the comparisons.
        long before = _keys.Work;
        Execute("SORT list");
        _keys.MaxWork = _keys.Work + ((_keys.Work - before) * 9 / 10);
        Assert.Equal(CommandStatus.TooCostly, _engine.Run(TestCommands.Parse("SORT list"), _keys).Status);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_database_and_the_prefix_apply_to_patterns_and_destinations(bool usesLocalCache)
    {
        string[] tokens = [TestConfiguration.Line("shop", "write", "s") + " redis/1/shop/"];
        await using RedisTestServer server = await RedisTestServer.StartAsync(options => options.UseTokens(tokens));
        await server.RunElsewhereAsync("MSET shop/a 1 shop/b 2");
        using Wire client = await server.ConnectAsync(usesLocalCache);
        await client.SendAsync("AUTH s", "SELECT 1", "MSET shop/a 4 shop/b 3", "RPUSH shop/l a b");

        Assert.Equal("[b 3 a 4]", await client.AskAsync("SORT shop/l BY shop/* GET # GET shop/*"));
        string[] refused = await client.SendAsync(
            "SORT_RO shop/l BY *",
            "SORT shop/l ALPHA GET other*->field",
            "SORT shop/l ALPHA STORE other",
            "GEORADIUS shop/g 0 0 1 m STOREDIST other",
            "EVAL return(redis.pcall('sort','shop/l','by','*')) 0"
        );
        Assert.All(refused, static reply => Assert.StartsWith("-NOPERM", reply, StringComparison.Ordinal));
    }

    private string Execute(string text) => _engine.Run(TestCommands.Parse(text), _keys).Text();
}
