using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Streams;

/// <summary>The options of XADD and XTRIM.</summary>
internal sealed class StreamTrim
{
    private const long DefaultLimitEntries = 10_000;

    private Func<EntryStream, long>? _countExcess;
    private bool _isApproximate;
    private long? _limit;

    public StreamTrim(CommandContext context)
    {
        while (End < context.Count - 1 && TryReadOption(context))
        {
            End++;
        }

        CommandContext.Require(
            HasStrategy || _limit is null or 0,
            "ERR syntax error, LIMIT cannot be used without specifying a trimming strategy"
        );
        CommandContext.Require(
            _isApproximate || _limit is null,
            "ERR syntax error, LIMIT cannot be used without the special ~ option"
        );
    }

    /// <summary>The position of the first argument after the options.</summary>
    public int End { get; private set; } = 2;

    public bool HasStrategy => _countExcess is not null;

    public bool HasNoMkStream { get; private set; }

    /// <summary>Trims a stream, and returns the number of removed entries.</summary>
    public long Apply(EntryStream stream)
    {
        long count = _countExcess?.Invoke(stream) ?? 0;
        if (_isApproximate)
        {
            // As in Redis, "~" removes only whole blocks of entries, unless it empties the stream.
            long limit = CollectionCommands.LimitOf(_limit ?? DefaultLimitEntries);
            bool removesAll = count == stream.Length && count <= limit;
            count = removesAll ? count : Math.Min(stream.RoundToBlocks(count), limit);
        }

        stream.Trim(count);
        return Math.Max(0, count);
    }

    // Leaves End at the last argument of the option.
    private bool TryReadOption(CommandContext context)
    {
        switch (context.OptionAt(End))
        {
            case "MAXLEN":
                SkipToThreshold(context);
                long maxLength = context.IntegerAt(End);
                CommandContext.Require(maxLength >= 0, "ERR The MAXLEN argument must be >= 0.");
                _countExcess = stream => stream.Length - maxLength;
                return true;
            case "MINID":
                SkipToThreshold(context);
                UInt128 minId = context.IdAt(End);
                _countExcess = stream => stream.CountBefore(minId);
                return true;
            case "LIMIT":
                End++;
                _limit = context.IntegerAt(End);
                CommandContext.Require(_limit >= 0, "ERR The LIMIT argument must be >= 0.");
                return true;
            case "NOMKSTREAM":
                HasNoMkStream = true;
                return true;
            default:
                return false;
        }
    }

    private void SkipToThreshold(CommandContext context)
    {
        CommandContext.Require(
            !HasStrategy,
            "ERR syntax error, MAXLEN and MINID options at the same time are not compatible"
        );
        string modifier = context.OptionAt(End + 1);
        _isApproximate = modifier == "~";
        End += modifier is "~" or "=" ? 2 : 1;
    }
}
