using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandContext;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Geo;

/// <summary>The commands for a sorted set whose scores are those of a <see cref="GeoPoint"/>.</summary>
internal static class GeoCommands
{
    public static readonly DataCommandSpec[] Specs =
    [
        new("geoadd", -5, CommandFlags.Write | Grows, Add),
        new("geodist", -4, Read, GetDistance),
        new("geohash", -2, Read, static context => Describe(context, WriteHash, context.Reply.Null)),
        new("geopos", -2, Read, static context => Describe(context, WritePoint, context.Reply.NullArray)),
        new("geosearch", -7, Read, GeoSearch.Evaluate),
        new("geosearchstore", -8, CommandFlags.Write | Grows, GeoSearch.Evaluate, KeySpec.Two),
        .. SortedResults.SpecsOf(new("georadius", -6, Read, GeoSearch.Evaluate)),
        .. SortedResults.SpecsOf(new("georadiusbymember", -5, Read, GeoSearch.Evaluate)),
    ];

    /// <summary>Reads a longitude and a latitude.</summary>
    public static GeoPoint PointAt(CommandContext context, int index)
    {
        var point = new GeoPoint(context.FloatAt(index), context.FloatAt(index + 1));
        if (Math.Abs(point.Longitude) > GeoPoint.MaxLongitude || Math.Abs(point.Latitude) > GeoPoint.MaxLatitude)
        {
            throw new CommandException($"ERR invalid longitude,latitude pair {point.Longitude:F6},{point.Latitude:F6}");
        }

        return point;
    }

    /// <summary>Reads a unit, and returns its length in meters.</summary>
    public static double UnitAt(CommandContext context, int index) =>
        context.OptionAt(index) switch
        {
            "M" => 1,
            "KM" => 1000,
            "FT" => 0.3048,
            "MI" => 1609.34,
            _ => throw new CommandException("ERR unsupported unit provided. please use M, KM, FT, MI"),
        };

    public static void WritePoint(RespWriter reply, GeoPoint point)
    {
        reply.Array(2);
        foreach (double degrees in (double[])[point.Longitude, point.Latitude])
        {
            reply.Double($"{degrees:F17}".TrimEnd('0').TrimEnd('.'));
        }
    }

    // Evaluates ZADD with the scores of the points.
    private static void Add(CommandContext context)
    {
        string[] options =
        [
            .. context.Arguments.Skip(2).Select(Option).TakeWhile(static option => option is "NX" or "XX" or "CH"),
        ];
        int first = 2 + options.Length;
        RequireSyntax((context.Count - first) % 3 == 0 && !(options.Contains("NX") && options.Contains("XX")));
        List<byte[]> arguments = [.. context.Arguments[..first]];
        for (int i = first; i < context.Count; i += 3)
        {
            context.Keys.CountWork(KeySpace.LookupWork);
            arguments.Add(IntegerValue.Format(PointAt(context, i).Hash()));
            arguments.Add(context[i + 2]);
        }

        DataCommandSpec zadd = SortedSetCommands.Specs.First(static spec => spec.Name == "zadd");
        zadd.Evaluate!(context with { Command = context.Command with { Arguments = [.. arguments] } });
    }

    private static void GetDistance(CommandContext context)
    {
        RequireSyntax(context.Count <= 5);
        double unit = context.Count == 5 ? UnitAt(context, 4) : 1;
        var set = new SortedSet(context.Open());
        if (set.ScoreOf(context[2]) is { } from && set.ScoreOf(context[3]) is { } to)
        {
            double distance = GeoPoint.Of(from).MetersTo(GeoPoint.Of(to)) / unit;
            context.Reply.Bulk($"{distance:F4}");
        }
        else
        {
            context.Reply.Null();
        }
    }

    private static void Describe(CommandContext context, Action<RespWriter, GeoPoint> write, Action writeMissing)
    {
        var set = new SortedSet(context.Open());
        context.Reply.Array(context.Count - 2);
        foreach (byte[] name in context.Arguments.Skip(2))
        {
            if (set.ScoreOf(name) is { } score)
            {
                write(context.Reply, GeoPoint.Of(score));
            }
            else
            {
                writeMissing();
            }
        }
    }

    // The 52 bits fill only ten digits. Redis appends a zero.
    private static void WriteHash(RespWriter reply, GeoPoint point)
    {
        const string Digits = "0123456789bcdefghjkmnpqrstuvwxyz";
        long hash = point.Hash(maxLatitude: 90);
        reply.Bulk(
            string.Concat(Enumerable.Range(1, 10).Select(i => Digits[(int)(hash >> (52 - (5 * i))) & 31])) + "0"
        );
    }
}
