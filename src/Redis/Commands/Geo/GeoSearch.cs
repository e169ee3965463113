using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandContext;
using static Diststore.Redis.Commands.Geo.GeoCommands;

namespace Diststore.Redis.Commands.Geo;

/// <summary>One GEOSEARCH, GEORADIUS or relative.</summary>
internal sealed class GeoSearch(CommandContext context)
{
    private readonly bool _isRadius = context.Spec.Name.StartsWith("georadius", StringComparison.Ordinal);
    private readonly SortedSet _set = new(context.Open(context.Spec.Name == "geosearchstore" ? 1 : 0));
    private readonly HashSet<string> _options = [];
    private GeoPoint? _centre;
    private double _unitMeters; // 0 until the shape is read
    private double _eastMeters; // the radius, or half of the box's width
    private double _northMeters;
    private int _direction; // 1 for ASC, -1 for DESC
    private int _count = int.MaxValue;

    private int DetailCount => _options.Count(static option => option is "WITHDIST" or "WITHHASH" or "WITHCOORD");

    private bool IsStored => context.KeyCount == 2;

    public static void Evaluate(CommandContext context) => new GeoSearch(context).Evaluate();

    private void Evaluate()
    {
        ReadArguments();
        bool takesAny = _options.Contains("ANY");
        List<Match> matches = [.. Find(_centre!.Value).Take(takesAny ? _count : int.MaxValue)];
        if (_direction == 0 && _options.Contains("COUNT") && !takesAny)
        {
            _direction = 1;
        }

        IEnumerable<Match> results = _direction == 0 ? matches : SortedResults.Order(matches, Compare).Take(_count);
        if (IsStored)
        {
            Store(results);
            return;
        }

        context.Reply.Array(Math.Min(matches.Count, _count));
        foreach (Match match in results)
        {
            Write(match);
        }
    }

    private void ReadArguments()
    {
        int next = IsStored && !_isRadius ? 3 : 2;
        if (_isRadius)
        {
            next = ReadOption(context.Spec.Name.Contains("member") ? "FROMMEMBER" : "FROMLONLAT", next);
            next = ReadOption("BYRADIUS", next);
        }

        while (next < context.Count)
        {
            next = ReadOption(context.OptionAt(next), next + 1);
        }

        string store = _isRadius ? "STORE option in GEORADIUS" : "GEOSEARCHSTORE";
        Require(
            !IsStored || DetailCount == 0,
            $"ERR {store} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
        );
        Require(
            _centre is not null,
            $"ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {context.Spec.Name}"
        );
        Require(_unitMeters > 0, $"ERR exactly one of BYRADIUS and BYBOX can be specified for {context.Spec.Name}");
        Require(
            !_options.Contains("ANY") || _options.Contains("COUNT"),
            "ERR the ANY argument requires COUNT argument"
        );
    }

    // Reads the arguments of an option, and returns the position after them.
    private int ReadOption(string option, int at)
    {
        context.Keys.CountWork(KeySpace.LookupWork);
        _options.Add(option);
        switch (option)
        {
            case "FROMMEMBER" when _centre is null:
                double? score = _set.ScoreOf(context[at]);
                Require(score is not null || _set.Count == 0, "ERR could not decode requested zset member");
                _centre = GeoPoint.Of(score ?? 0);
                return at + 1;
            case "FROMLONLAT" when _centre is null:
                _centre = PointAt(context, at);
                return at + 2;
            case "BYRADIUS" when _unitMeters == 0:
                double radius = context.FloatAt(at, "ERR need numeric radius");
                Require(radius >= 0, "ERR radius cannot be negative");
                return ReadUnit(at + 1, radius, radius);
            case "BYBOX" when _unitMeters == 0:
                double width = context.FloatAt(at, "ERR need numeric width");
                double height = context.FloatAt(at + 1, "ERR need numeric height");
                Require(width >= 0 && height >= 0, "ERR height or width cannot be negative");
                return ReadUnit(at + 2, width / 2, height / 2);
            case "COUNT":
                _count = int.CreateSaturating(context.IntegerAt(at));
                Require(_count > 0, "ERR COUNT must be > 0");
                return at + 1;
            case "ASC" or "DESC":
                _direction = option == "ASC" ? 1 : -1;
                return at;
            case "STORE" or "STOREDIST" when _isRadius && IsStored:
                RequireSyntax(at < context.Count);
                _options.Remove(option == "STORE" ? "STOREDIST" : "STORE");
                return at + 1;
            case "STOREDIST" when IsStored:
            case "WITHDIST" or "WITHHASH" or "WITHCOORD" or "ANY":
                return at;
            default:
                throw new CommandException(Errors.Syntax);
        }
    }

    private int ReadUnit(int at, double east, double north)
    {
        _unitMeters = UnitAt(context, at);
        _eastMeters = east * _unitMeters;
        _northMeters = north * _unitMeters;
        return at + 1;
    }

    private IEnumerable<Match> Find(GeoPoint centre)
    {
        foreach ((long first, long end) in centre.CellsAround(_eastMeters, _northMeters))
        {
            long rank = _set.RankOf(first, includesEqual: false);
            foreach (Member member in _set.Read(rank, _set.RankOf(end, includesEqual: false) - rank))
            {
                context.Keys.CountWork(KeySpace.LookupWork);
                var point = GeoPoint.Of(member.Score);
                double meters = centre.MetersTo(point);
                GeoPoint corner = point with { Longitude = centre.Longitude };
                bool isInside = _options.Contains("BYBOX")
                    ? corner.MetersTo(centre) <= _northMeters && corner.MetersTo(point) <= _eastMeters
                    : meters <= _eastMeters;
                if (isInside)
                {
                    yield return new Match(member, meters / _unitMeters);
                }
            }
        }
    }

    private int Compare(Match left, Match right)
    {
        context.Keys.CountWork(SortedResults.ComparisonWork);
        return _direction * left.Distance.CompareTo(right.Distance);
    }

    private void Store(IEnumerable<Match> matches)
    {
        string target = _isRadius ? context.SecondKey : context.Key;
        var result = new Collection(context.Keys, target, ValueKind.SortedSet, context.PageSplitBytes);
        bool storesDistance = _options.Contains("STOREDIST");
        new SortedSet(result).Fill(
            matches.Select(match => storesDistance ? match.Member with { Score = match.Distance } : match.Member)
        );
        CollectionCommands.Store(context, result, _isRadius ? "georadiusstore" : "geosearchstore");
    }

    private void Write(Match match)
    {
        RespWriter reply = context.Reply;
        context.Keys.CountWork(KeySpace.LookupWork);
        if (DetailCount > 0)
        {
            reply.Array(1 + DetailCount);
        }

        reply.Bulk(match.Member.Name.Span);
        if (_options.Contains("WITHDIST"))
        {
            reply.Bulk($"{match.Distance:F4}");
        }

        if (_options.Contains("WITHHASH"))
        {
            reply.Integer((long)match.Member.Score);
        }

        if (_options.Contains("WITHCOORD"))
        {
            WritePoint(reply, GeoPoint.Of(match.Member.Score));
        }
    }

    // The distance has the unit of the command.
    private sealed record Match(Member Member, double Distance);
}
