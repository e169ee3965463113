using Diststore.Redis.Resp;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Collections;

internal enum SetOperation
{
    Union,
    Intersection,
    Difference,
}

/// <summary>
/// The inputs of SUNION, ZINTER and their relatives. A set counts as a sorted set in which each member has the score 1.
/// </summary>
internal sealed class SetAlgebra
{
    // The seed of HashCode is random, so a client cannot choose members that collide.
    private static readonly EqualityComparer<ReadOnlyMemory<byte>> ByBytes = EqualityComparer<
        ReadOnlyMemory<byte>
    >.Create(
        static (left, right) => left.Span.SequenceEqual(right.Span),
        static bytes =>
        {
            var hash = default(HashCode);
            hash.AddBytes(bytes.Span);
            return hash.ToHashCode();
        }
    );

    private readonly CommandContext _context;
    private readonly Input[] _inputs;
    private Func<double, double, double> _aggregate = Sum; // combines two scores of one member

    /// <summary>Opens the inputs, and so checks their types.</summary>
    public SetAlgebra(CommandContext context)
    {
        _context = context;
        string[] keys = KeysOf(context);

        // A key that is named many times is opened once. Otherwise its copies could fill the memory.
        Dictionary<string, Input> opened = keys.Distinct().ToDictionary(key => key, Open);
        _inputs = Array.ConvertAll(keys, key => opened[key]);
    }

    /// <summary>Returns the keys of the inputs. A command with STORE has its target before them.</summary>
    public static string[] KeysOf(CommandContext context) =>
        context.Spec.MayWrite ? context.Command.Keys[1..] : context.Command.Keys;

    /// <summary>Reads the option LIMIT of SINTERCARD and ZINTERCARD.</summary>
    public static int ReadLimit(CommandContext context)
    {
        long limit = 0;
        for (int i = 2 + context.KeyCount; i < context.Count; i += 2)
        {
            CommandContext.RequireSyntax(context.OptionAt(i) == "LIMIT");
            limit = context.IntegerAt(i + 1, "ERR LIMIT can't be negative", min: 0);
        }

        return CollectionCommands.LimitOf(limit);
    }

    /// <summary>Reads a factor for the scores of each input. Returns the number of factors.</summary>
    public int ReadWeights(int index)
    {
        CommandContext.RequireSyntax(index + _inputs.Length <= _context.Count);
        for (int i = 0; i < _inputs.Length; i++)
        {
            _inputs[i] = _inputs[i] with { Weight = _context.FloatAt(index + i, "ERR weight value is not a float") };
        }

        return _inputs.Length;
    }

    /// <summary>Reads the argument of the option AGGREGATE.</summary>
    public void ReadAggregate(int index) =>
        _aggregate = _context.OptionAt(index) switch
        {
            "SUM" => Sum,
            "MIN" => double.MinNumber,
            "MAX" => double.MaxNumber,
            _ => throw new CommandException(Errors.Syntax),
        };

    /// <summary>Returns the result's members, each once.</summary>
    public IEnumerable<Member> Apply(SetOperation operation)
    {
        // The order is that of Redis, so sums are rounded in the same way.
        Input[] smallestFirst = [.. _inputs.OrderBy(static input => input.Count)];
        return operation switch
        {
            SetOperation.Union => Unite(smallestFirst),
            SetOperation.Intersection => Intersect(smallestFirst[0], smallestFirst[1..]),
            _ => _inputs[0].Members.Where(member => _inputs.Skip(1).All(other => other.ScoreOf(member.Name) is null)),
        };
    }

    public int CountIntersection(int limit) => Apply(SetOperation.Intersection).Take(limit).Count();

    private static double Sum(double total, double score) => ZeroIfNaN(total + score);

    // The sum of both infinities is 0 in Redis, and so is 0 times infinity.
    private static double ZeroIfNaN(double score) => double.IsNaN(score) ? 0 : score;

    private List<Member> Unite(Input[] inputs)
    {
        List<Member> union = [];
        Dictionary<ReadOnlyMemory<byte>, int> positions = new(ByBytes);
        foreach (Member member in inputs.SelectMany(static input => input.Members.Select(input.Weigh)))
        {
            if (positions.TryAdd(member.Name, union.Count))
            {
                union.Add(member);
            }
            else
            {
                int position = positions[member.Name];
                union[position] = member with { Score = _aggregate(union[position].Score, member.Score) };
            }
        }

        return union;
    }

    private IEnumerable<Member> Intersect(Input smallest, Input[] others)
    {
        foreach (Member member in smallest.Members)
        {
            double total = smallest.Weigh(member).Score;
            int found = 0;
            while (found < others.Length && others[found].ScoreOf(member.Name) is { } score)
            {
                total = _aggregate(total, score * others[found].Weight);
                found++;
            }

            if (found == others.Length)
            {
                yield return member with
                {
                    Score = total,
                };
            }
        }
    }

    private Input Open(string key)
    {
        if (_context.Spec.ValueKind == ValueKind.SortedSet && _context.KindOf(key) == ValueKind.SortedSet)
        {
            var sorted = new SortedSet(_context.Open(key, ValueKind.SortedSet));
            return new Input(sorted.Count, sorted.Read(rank: 0, sorted.Count), name => sorted.ScoreOf(name.Span));
        }

        var set = new FieldTable(_context.Open(key, ValueKind.Set));
        IEnumerable<Member> members = set.All().Select(static field => new Member(field.Name, Score: 1));
        return new Input(set.Count, members, name => set.Contains(name.Span) ? 1 : null);
    }

    // The members are read on demand, each time that they are enumerated.
    private sealed record Input(
        long Count,
        IEnumerable<Member> Members,
        Func<ReadOnlyMemory<byte>, double?> ScoreOf,
        double Weight = 1
    )
    {
        public Member Weigh(Member member) => member with { Score = ZeroIfNaN(member.Score * Weight) };
    }
}
