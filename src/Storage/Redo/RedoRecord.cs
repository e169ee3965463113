using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Redo;

/// <summary>The beginning of a generation of the <see cref="RedoLog"/>.</summary>
/// <param name="Generation">Random at each opening of the store, and one more with each fold.</param>
/// <param name="Records">The number of records that the store has had before.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct RedoPosition(long Generation, long Records);

/// <summary>How far a store had applied its log. A repair needs the two sums to see whether it lacks entries.</summary>
[StructLayout(LayoutKind.Sequential)]
internal readonly record struct AppliedMark(LogPosition Position, long Entries, long Digest)
{
    public static AppliedMark Of(StoreState state) => new(state.Applied, state.Entries, state.Digest);
}

/// <summary>A record of the <see cref="RedoLog"/>.</summary>
/// <param name="Number">The number of records that the store has had before.</param>
/// <param name="Synced">The number of those that were on the disk when the record was written.</param>
/// <param name="Applied">What was applied when the record was written.</param>
/// <param name="Batch">The appended batch; null if the record only tests the disk.</param>
internal sealed record RedoRecord(long Number, long Synced, AppliedMark Applied, Batch? Batch)
{
    public static long NumberOf(ReadOnlySpan<byte> body) => new RowReader(body).Long();

    public static long SyncedOf(ReadOnlySpan<byte> body) => new RowReader(body[sizeof(long)..]).Long();

    public static RedoRecord Read(byte[] body)
    {
        var reader = new RowReader(body);
        long number = reader.Long();
        long synced = reader.Long();
        var applied = new AppliedMark(reader.Position(), reader.Long(), reader.Long());
        return new RedoRecord(number, synced, applied, reader.Rest.IsEmpty ? null : RowFormat.ReadBatch(reader.Rest));
    }

    public void AppendTo(RowWriter body)
    {
        body.Long(Number).Long(Synced).Position(Applied.Position).Long(Applied.Entries).Long(Applied.Digest);
        if (Batch is not null)
        {
            RowFormat.AppendBatch(body, Batch);
        }
    }
}
