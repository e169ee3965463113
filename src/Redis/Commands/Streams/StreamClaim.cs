using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Streams;

/// <summary>XCLAIM and XAUTOCLAIM, which give pending entries to another consumer.</summary>
internal sealed class StreamClaim(CommandContext context)
{
    private const int FirstIdAt = 5;
    private const int DefaultCount = 100;
    private const int MaxScannedPerClaim = 10;

    private readonly int _replyStart = context.Reply.Length;
    private readonly long _minIdleMilliseconds = context.IntegerAt(
        4,
        $"ERR Invalid min-idle-time argument for {context.Spec.Name.ToUpperInvariant()}"
    );
    private readonly List<StreamRecord> _deleted = []; // were pending, but have left the stream
    private int _claimedCount;
    private long _deliveryTime = context.Now;
    private long _deliveries = StreamRecord.Unknown;
    private bool _isForced;
    private bool _omitsFields;

    /// <summary>XCLAIM.</summary>
    public static void ClaimIds(CommandContext context)
    {
        ConsumerGroup group = context.OpenGroup();
        new StreamClaim(context).ClaimIds(group);
    }

    /// <summary>XAUTOCLAIM.</summary>
    public static void ClaimRange(CommandContext context) => new StreamClaim(context).ClaimRange();

    private void ClaimIds(ConsumerGroup group)
    {
        int optionsAt = FirstIdAt;
        while (optionsAt < context.Count && StreamArguments.ParseId(context[optionsAt]) is not null)
        {
            optionsAt++;
        }

        // Saving would fail too, but only after all the copies of the names were in memory.
        long nameBytes = (long)(optionsAt - FirstIdAt) * (group.Name.Length + context[3].Length);
        CommandContext.Require(
            nameBytes <= context.Keys.Limits.WrittenBytes,
            "ERR too many IDs for names of this length"
        );
        ReadOptions(group, optionsAt);
        for (int i = FirstIdAt; i < optionsAt; i++)
        {
            Claim(group, context.IdAt(i).ToBytes());
        }

        Finish(group);
    }

    private void ReadOptions(ConsumerGroup group, int first)
    {
        for (int i = first; i < context.Count; i++)
        {
            string option = context.OptionAt(i);
            if (option is "FORCE" or "JUSTID")
            {
                _isForced |= option == "FORCE";
                _omitsFields |= option == "JUSTID";
                continue;
            }

            bool isKnown = option is "IDLE" or "TIME" or "RETRYCOUNT" or "LASTID" && i + 1 < context.Count;
            CommandContext.Require(isKnown, $"ERR Unrecognized XCLAIM option '{context.TextAt(i)}'");
            i++;
            if (option == "LASTID")
            {
                group.LastId = UInt128.Max(group.LastId, context.IdAt(i));
                continue;
            }

            long number = context.IntegerAt(i, $"ERR Invalid {option} option argument for XCLAIM");
            if (option == "RETRYCOUNT")
            {
                _deliveries = number;
                continue;
            }

            // The client's clock can differ from ours, so an impossible time is no error.
            long time = option == "IDLE" ? context.Now - number : number;
            _deliveryTime = time < 0 ? context.Now : Math.Min(time, context.Now);
        }
    }

    private void ClaimRange()
    {
        const string InvalidCount = "ERR COUNT must be > 0";
        UInt128 start = context.StartAt(FirstIdAt);
        long count = DefaultCount;
        for (int i = FirstIdAt + 1; i < context.Count; i++)
        {
            if (context.OptionAt(i) == "JUSTID")
            {
                _omitsFields = true;
                continue;
            }

            CommandContext.RequireSyntax(context.OptionAt(i) == "COUNT");
            i++;
            count = context.IntegerAt(i, InvalidCount, min: 1);
            CommandContext.Require(count <= long.MaxValue / StreamIds.Bytes, InvalidCount);
        }

        ConsumerGroup group = context.OpenGroup();
        StreamRecord? next = group.Pending.Between(start, UInt128.MaxValue).FirstOrDefault();
        long entriesToScan = Math.Min(count * MaxScannedPerClaim, group.MaxDeliveriesTo(context[3]));
        for (; next is not null && entriesToScan > 0 && HasRoom(count); entriesToScan--)
        {
            Claim(group, next.Name);
            next = group.Pending.After(next.Id).FirstOrDefault();
        }

        Finish(group);
        context.Reply.Records(_deleted, pending => context.Reply.Id(pending.Id));
        context.Reply.InsertAt(_replyStart, () =>
        {
            context.Reply.Array(3);
            context.Reply.Id(next?.Id ?? 0);
        });
    }

    private bool HasRoom(long count) =>
        _claimedCount + _deleted.Count < count && context.Reply.Length - _replyStart < StreamReads.SoftMaxReplyBytes;

    private void Claim(ConsumerGroup group, ReadOnlyMemory<byte> id)
    {
        StreamRecord? pending = group.Pending.Find(id);
        if (!group.Stream.Entries.Has(id))
        {
            if (group.Acknowledge(id))
            {
                _deleted.Add(pending!);
            }

            return;
        }

        if (pending is null ? !_isForced : Math.Max(0, context.Now - pending.Time) < _minIdleMilliseconds)
        {
            return;
        }

        long deliveries = (pending?.Count ?? 1) + (_omitsFields ? 0 : 1);
        group.Assign(id, context[3], _deliveries >= 0 ? _deliveries : deliveries, _deliveryTime);
        _claimedCount++;
        if (_omitsFields)
        {
            context.Reply.Id(StreamIds.Read(id));
        }
        else
        {
            context.Reply.Entry(group.Stream.Entries.Find(id));
        }
    }

    private void Finish(ConsumerGroup group)
    {
        group.TouchConsumer(context[3], context.Now, isActive: _claimedCount > 0);
        group.Save();
        context.Reply.InsertAt(_replyStart, () => context.Reply.Array(_claimedCount));
    }
}
