using Diststore.Core.Model.Entries;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands;

/// <summary>XCLAIM and XAUTOCLAIM, which give pending entries to another consumer.</summary>
internal sealed class StreamClaim(Call call)
{
    private const int FirstIdAt = 5;
    private const int DefaultCount = 100;
    private const int AttemptsPerEntry = 10;

    private readonly int _replyStart = call.Reply.Length;
    private readonly long _minIdleMilliseconds = call.IntegerAt(
        4,
        $"ERR Invalid min-idle-time argument for {call.Info.Name.ToUpperInvariant()}"
    );
    private readonly List<StreamRow> _deleted = []; // were pending, but have left the stream
    private int _claimedCount;
    private long _deliveryTime = call.Now;
    private long _deliveries = StreamRow.Unknown;
    private bool _isForced;
    private bool _omitsFields;

    /// <summary>XCLAIM.</summary>
    public static void ClaimIds(Call call)
    {
        ConsumerGroup group = call.OpenGroup();
        new StreamClaim(call).ClaimIds(group);
    }

    /// <summary>XAUTOCLAIM.</summary>
    public static void ClaimRange(Call call) => new StreamClaim(call).ClaimRange();

    private void ClaimIds(ConsumerGroup group)
    {
        int optionsAt = FirstIdAt;
        while (optionsAt < call.Count && StreamArguments.ParseId(call[optionsAt]) is not null)
        {
            optionsAt++;
        }

        // Saving would fail too, but only after all the copies of the names were in memory.
        long nameBytes = (long)(optionsAt - FirstIdAt) * (group.Name.Length + call[3].Length);
        Call.Require(nameBytes <= KeySpace.MaxWrittenBytes, "ERR too many IDs for names of this length");
        ReadOptions(group, optionsAt);
        for (int i = FirstIdAt; i < optionsAt; i++)
        {
            Claim(group, call.IdAt(i).ToBytes());
        }

        Finish(group);
    }

    private void ReadOptions(ConsumerGroup group, int first)
    {
        for (int i = first; i < call.Count; i++)
        {
            string option = call.OptionAt(i);
            if (option is "FORCE" or "JUSTID")
            {
                _isForced |= option == "FORCE";
                _omitsFields |= option == "JUSTID";
                continue;
            }

            bool isKnown = option is "IDLE" or "TIME" or "RETRYCOUNT" or "LASTID" && i + 1 < call.Count;
            Call.Require(isKnown, $"ERR Unrecognized XCLAIM option '{call.TextAt(i)}'");
            i++;
            if (option == "LASTID")
            {
                group.LastId = UInt128.Max(group.LastId, call.IdAt(i));
                continue;
            }

            long number = call.IntegerAt(i, $"ERR Invalid {option} option argument for XCLAIM");
            if (option == "RETRYCOUNT")
            {
                _deliveries = number;
                continue;
            }

            // The client's clock can differ from ours, so an impossible time is no error.
            long time = option == "IDLE" ? call.Now - number : number;
            _deliveryTime = time < 0 ? call.Now : Math.Min(time, call.Now);
        }
    }

    private void ClaimRange()
    {
        const string NoCount = "ERR COUNT must be > 0";
        UInt128 start = call.StartAt(FirstIdAt);
        long count = DefaultCount;
        for (int i = FirstIdAt + 1; i < call.Count; i++)
        {
            if (call.OptionAt(i) == "JUSTID")
            {
                _omitsFields = true;
                continue;
            }

            Call.RequireSyntax(call.OptionAt(i) == "COUNT");
            i++;
            count = call.IntegerAt(i, NoCount, min: 1);
            Call.Require(count <= long.MaxValue / StreamIds.Bytes, NoCount);
        }

        ConsumerGroup group = call.OpenGroup();
        StreamRow? next = group.Pending.Between(start, UInt128.MaxValue).FirstOrDefault();
        long attempts = Math.Min(count * AttemptsPerEntry, group.MaxDeliveriesTo(call[3]));
        for (; next is not null && attempts > 0 && HasRoom(count); attempts--)
        {
            Claim(group, next.Name);
            next = group.Pending.After(next.Id).FirstOrDefault();
        }

        Finish(group);
        call.Reply.Rows(_deleted, pending => call.Reply.Id(pending.Id));
        call.Reply.InsertAt(_replyStart, () =>
        {
            call.Reply.Array(3);
            call.Reply.Id(next?.Id ?? 0);
        });
    }

    private bool HasRoom(long count) =>
        _claimedCount + _deleted.Count < count && call.Reply.Length - _replyStart < StreamReads.FullReplyBytes;

    private void Claim(ConsumerGroup group, ReadOnlyMemory<byte> id)
    {
        StreamRow? pending = group.Pending.Find(id);
        if (!group.Stream.Entries.Has(id))
        {
            if (group.Acknowledge(id))
            {
                _deleted.Add(pending!);
            }

            return;
        }

        if (pending is null ? !_isForced : Math.Max(0, call.Now - pending.Time) < _minIdleMilliseconds)
        {
            return;
        }

        long deliveries = (pending?.Count ?? 1) + (_omitsFields ? 0 : 1);
        group.Assign(id, call[3], _deliveries >= 0 ? _deliveries : deliveries, _deliveryTime);
        _claimedCount++;
        if (_omitsFields)
        {
            call.Reply.Id(StreamIds.Read(id));
        }
        else
        {
            call.Reply.Entry(group.Stream.Entries.Find(id));
        }
    }

    private void Finish(ConsumerGroup group)
    {
        group.NoteAttempt(call[3], call.Now, isActive: _claimedCount > 0);
        group.Save();
        call.Reply.InsertAt(_replyStart, () => call.Reply.Array(_claimedCount));
    }
}
