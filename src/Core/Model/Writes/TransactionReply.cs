using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Writes;

/// <summary>
/// Encodes the result of a <see cref="Transaction"/> as the reply of its command: the detail, and the <em>outcome</em>,
/// which idempotency records store. That has the status, the version, the result of each operation, and then one byte
/// for each condition that does not hold.
/// </summary>
public static class TransactionReply
{
    private const short NoResults = -1;

    /// <summary>Encodes the members that a transaction sets.</summary>
    public static byte[] Of(in WriteResult result)
    {
        using var bytes = new MemoryStream(capacity: 32);
        using var reply = new BinaryWriter(bytes);
        reply.Write(result.Detail ?? "");
        Write(reply, result.Outcome, result.Version);
        reply.Write((short?)result.Results?.Length ?? NoResults);
        foreach (OperationResult operation in result.Results ?? [])
        {
            Write(reply, operation.Outcome, operation.Version);
            reply.Write(operation.Number is not null);
            reply.Write(operation.Number ?? 0);
        }

        foreach (int index in result.Failed ?? [])
        {
            reply.Write((byte)index);
        }

        return bytes.ToArray();
    }

    /// <summary>Returns the outcome within a reply.</summary>
    public static ReadOnlySpan<byte> OutcomeIn(byte[] reply)
    {
        if (reply[0] == 0)
        {
            return reply.AsSpan(1);
        }

        using var reader = new BinaryReader(new MemoryStream(reply));
        reader.ReadString();
        return reply.AsSpan((int)reader.BaseStream.Position);
    }

    /// <summary>Returns a reply for an outcome that was stored.</summary>
    public static byte[] OfOutcome(ReadOnlySpan<byte> outcome) => [0, .. outcome];

    /// <summary>Returns the result of a request with the members of a transaction's reply.</summary>
    public static WriteResult Read(byte[] reply, in WriteResult request)
    {
        using var reader = new BinaryReader(new MemoryStream(reply));
        string detail = reader.ReadString();
        OperationResult whole = ReadResult(reader);
        OperationResult[]? results = reader.ReadInt16() is not NoResults and var count
            ? new OperationResult[count]
            : null;
        foreach (ref OperationResult result in results.AsSpan())
        {
            result = ReadResult(reader);
            (bool hasNumber, long number) = (reader.ReadBoolean(), reader.ReadInt64());
            result = hasNumber ? result with { Number = number } : result;
        }

        WriteResult own = request with
        {
            Outcome = whole.Outcome,
            Version = whole.Version,
            Detail = detail is "" ? null : detail,
            Results = results,
            Failed = whole.Outcome == WriteOutcome.ConditionFailed ? [.. reader.ReadBytes(reply.Length)] : null,
            Pipelines = null,
        };
        return own is { IsReplay: true, IsAcknowledged: false, Detail: null }
            ? own with
            {
                Detail = "the primary has refused an earlier attempt of this request",
            }
            : own;
    }

    private static void Write(BinaryWriter reply, WriteOutcome outcome, LogPosition version)
    {
        reply.Write((byte)outcome);
        reply.Write(version.Epoch);
        reply.Write(version.Sequence);
    }

    private static OperationResult ReadResult(BinaryReader reader) =>
        new((WriteOutcome)reader.ReadByte(), new LogPosition(reader.ReadInt64(), reader.ReadInt64()));
}
