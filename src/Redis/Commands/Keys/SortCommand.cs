using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Redis.Types;
using static Diststore.Redis.Commands.CommandContext;
using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Keys;

/// <summary>One SORT or SORT_RO. Its patterns can name any key, so only the primary evaluates it.</summary>
internal sealed class SortCommand(CommandContext context)
{
    public static readonly DataCommandSpec[] Specs = SortedResults.SpecsOf(
        new("sort", -2, Pages | ReadAtPrimary | Scans, static context => new SortCommand(context).Evaluate())
    );

    private static readonly byte[] Itself = [(byte)'#']; // the pattern for the element

    private readonly List<byte[]> _gets = [];
    private byte[] _by = Itself;
    private bool _keepsOrder;
    private bool _isAlpha;
    private bool _isDescending;
    private long _offset;
    private long _limit = -1;

    private void Evaluate()
    {
        ReadOptions();
        ValueKind kind = context.KindOf(context.Key);
        PageTree source = context
            .Open(context.Key, kind is ValueKind.Set or ValueKind.SortedSet ? kind : ValueKind.List)
            .Items;
        long length = source.Count;
        long first = Math.Clamp(_offset, 0, length);
        long count = Math.Min(_limit < 0 ? length : _limit, length - first);

        // A set has no order to keep. Redis sorts it too if the result is stored.
        if (_keepsOrder && kind == ValueKind.Set)
        {
            _keepsOrder = false;
            _isAlpha = true;
            _by = Itself;
        }

        IEnumerable<ReadOnlyMemory<byte>> elements = _keepsOrder
            ? source.Read(_isDescending ? length - 1 - first : first, count, _isDescending).Select(ElementOf)
            : SortedResults
                .Order(source.Read(rank: 0, length).Select(ElementOf).Select(Weigh).ToList(), Compare)
                .Skip((int)first)
                .Take((int)count)
                .Select(static item => item.Element);
        IEnumerable<ReadOnlyMemory<byte>?> values = elements.SelectMany(_ => _gets, Find);
        if (context.KeyCount == 2)
        {
            Store(values);
            return;
        }

        context.Reply.Array(count * _gets.Count);
        foreach (ReadOnlyMemory<byte>? value in values)
        {
            context.Reply.BulkOrNull(value?.ToArray());
        }

        ReadOnlyMemory<byte> ElementOf(Item item) =>
            kind switch
            {
                ValueKind.Set => item.Key[CollectionValues.HashBytes..],
                ValueKind.SortedSet => item.Key[CollectionValues.ScoreBytes..],
                _ => item.Value,
            };
    }

    private void ReadOptions()
    {
        for (int i = 2; i < context.Count; i++)
        {
            switch (context.OptionAt(i))
            {
                case "ASC" or "DESC":
                    _isDescending = context.OptionAt(i) == "DESC";
                    break;
                case "ALPHA":
                    _isAlpha = true;
                    break;
                case "LIMIT":
                    _offset = context.IntegerAt(i + 1);
                    _limit = context.IntegerAt(i + 2);
                    i += 2;
                    break;
                case "BY":
                    i++;
                    _by = context[i];
                    _keepsOrder |= !_by.Contains((byte)'*');
                    break;
                case "GET":
                    i++;
                    _gets.Add(context[i]);
                    break;
                case "STORE" when context.Spec.MayWrite && i + 1 < context.Count:
                    i++;
                    break;
                default:
                    throw new CommandException(Errors.Syntax);
            }
        }

        if (_gets is [])
        {
            _gets.Add(Itself);
        }
    }

    // With ALPHA, the number only puts missing values first.
    private Weighted Weigh(ReadOnlyMemory<byte> element)
    {
        ReadOnlyMemory<byte>? value = Find(element, _by);
        if (_isAlpha)
        {
            return new Weighted(element, value is null ? 0 : 1, value ?? default);
        }

        double? number = value is { IsEmpty: false } text ? Numbers.ParseFloat(text.Span) : 0;
        Require(number is not null, "ERR One or more scores can't be converted into double");
        return new Weighted(element, number.Value, Text: default);
    }

    private int Compare(Weighted left, Weighted right)
    {
        context.Keys.CountWork(SortedResults.ComparisonWork + left.Text.Length + left.Element.Length);
        int order = left.Number.CompareTo(right.Number);
        order = order != 0 ? order : left.Text.Span.SequenceCompareTo(right.Text.Span);
        order = order != 0 ? order : left.Element.Span.SequenceCompareTo(right.Element.Span);
        return _isDescending ? -order : order;
    }

    // Returns the value of a pattern: the element for #, a string for key*, or a field of a hash for key*->field.
    private ReadOnlyMemory<byte>? Find(ReadOnlyMemory<byte> element, byte[] pattern)
    {
        context.Keys.CountWork(KeySpace.LookupWork + element.Length + pattern.Length);
        if (pattern is [(byte)'#'])
        {
            return element;
        }

        int star = pattern.IndexOf((byte)'*');
        ReadOnlySpan<byte> suffix = pattern.AsSpan(star + 1);
        int arrow = suffix.IndexOf("->"u8);
        ReadOnlySpan<byte> field = arrow < 0 ? [] : suffix[(arrow + 2)..];
        suffix = field.IsEmpty ? suffix : suffix[..arrow];
        KeyScope scope = context.Command.Scope!;
        if (
            star < 0
            || Databases.ToStored(scope.Database, [.. pattern[..star], .. element.Span, .. suffix]) is not { } key
        )
        {
            return null;
        }

        Require(
            scope.Rights.Readable.Contains(key),
            "NOPERM a pattern names a key without the prefix of this access token"
        );
        ValueKind kind = context.KindOf(key);
        if (field.IsEmpty && kind == ValueKind.String && context.Keys.ValueOf(key) is { } text)
        {
            return text;
        }

        if (
            !field.IsEmpty
            && kind == ValueKind.Hash
            && new FieldTable(context.Open(key, kind)).TryGet(field, out ReadOnlyMemory<byte> value)
        )
        {
            return value;
        }

        return null;
    }

    private void Store(IEnumerable<ReadOnlyMemory<byte>?> values)
    {
        var result = new Collection(context.Keys, context.SecondKey, ValueKind.List, context.PageSplitBytes);
        long maxBytes = context.Keys.Limits.WrittenBytes;
        long bytes = 0;
        foreach (ReadOnlyMemory<byte> value in values.Select(static value => value ?? default))
        {
            // Each GET multiplies the result. Without this limit, it could fill the memory before it is written.
            bytes += Command.ArgumentOverheadBytes + value.Length;
            if (bytes > maxBytes)
            {
                throw new WorkLimitException($"it writes more than {maxBytes >> 20} MiB", LimitKind.Bytes);
            }

            result.Items.Insert(result.Items.Count, new Item(Key: default, value));
        }

        CollectionCommands.Store(context, result, "sortstore");
    }

    private sealed record Weighted(ReadOnlyMemory<byte> Element, double Number, ReadOnlyMemory<byte> Text);
}
