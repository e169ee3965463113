using System.Buffers.Binary;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Idempotency;

/// <summary>
/// Encodes the stored outcome of a request with an <c>Idempotency-Key</c>: a fingerprint (hash) of the request, and its
/// response. The record is the value of a system key. The first byte names the format: normal, short-lived (with
/// only half of the fingerprint), or pipelines.
/// </summary>
internal static class IdempotencyRecord
{
    private const byte NormalFormat = 1;
    private const byte ShortLivedFormat = 2;
    private const byte PipelinesFormat = 3;
    private const int FingerprintBytes = 32;
    private const int PositionBytes = 16;

    // The size of the fields that a request's record always has, apart from the fingerprint: the format, the request's
    // status, the request's version, and the number of operation results.
    private const int FixedFieldsBytes = sizeof(byte) + sizeof(byte) + PositionBytes + sizeof(short);

    // The size of one operation's result: the outcome, the version, a flag that is 1 for an increment, and the new
    // number (0 for other operations).
    private const int ResultBytes = sizeof(byte) + PositionBytes + sizeof(byte) + sizeof(long);

    // Stored in place of the number of operation results if WriteEvaluation.Results is null.
    private const int NullResultsCount = -1;

    /// <summary>Encodes the record of a request. The indexes of failed conditions come last, one byte each.</summary>
    public static byte[] Of(WriteEvaluation evaluation, byte[] fingerprint, bool isShortLived)
    {
        OperationResult[] results = evaluation.Results ?? [];
        int[] failed = evaluation.Failed ?? [];
        byte format = isShortLived ? ShortLivedFormat : NormalFormat;
        ReadOnlySpan<byte> storedFingerprint = fingerprint.AsSpan(0, FingerprintBytesOf(format));
        byte[] record = new byte[
            FixedFieldsBytes + storedFingerprint.Length + (results.Length * ResultBytes) + failed.Length
        ];
        Span<byte> rest = record;
        Put(ref rest, format);
        storedFingerprint.CopyTo(rest);
        rest = rest[storedFingerprint.Length..];
        Put(ref rest, (byte)evaluation.Status);
        Put(ref rest, evaluation.Version);
        int resultCount = evaluation.Results is null ? NullResultsCount : results.Length;
        BinaryPrimitives.WriteInt16LittleEndian(rest, (short)resultCount);
        rest = rest[sizeof(short)..];
        foreach (OperationResult result in results)
        {
            Put(ref rest, (byte)result.Outcome);
            Put(ref rest, result.Version);
            Put(ref rest, result.Number is null ? (byte)0 : (byte)1); // the flag for an increment
            BinaryPrimitives.WriteInt64LittleEndian(rest, result.Number ?? 0);
            rest = rest[sizeof(long)..];
        }

        foreach (int index in failed)
        {
            Put(ref rest, (byte)index);
        }

        return record;
    }

    /// <summary>
    /// Decodes the outcome in a request's record. Returns <see cref="WriteOutcome.IdempotencyKeyReused"/> instead if
    /// the fingerprint differs, because the idempotency key was then used for another request.
    /// </summary>
    public static WriteEvaluation Replay(byte[] record, byte[] fingerprint)
    {
        int fingerprintBytes = record.Length > 0 ? FingerprintBytesOf(record[0]) : 0;
        if (fingerprintBytes == 0 || record.Length < FixedFieldsBytes + fingerprintBytes)
        {
            return new WriteEvaluation(
                WriteOutcome.Unavailable,
                Detail: "this release cannot read the record of this Idempotency-Key; upgrade the node"
            );
        }

        using var reader = new BinaryReader(new MemoryStream(record, index: 1, record.Length - 1));
        if (!fingerprint.AsSpan(0, fingerprintBytes).SequenceEqual(reader.ReadBytes(fingerprintBytes)))
        {
            return new WriteEvaluation(WriteOutcome.IdempotencyKeyReused);
        }

        var status = (WriteOutcome)reader.ReadByte();
        LogPosition version = ReadPosition(reader);
        int count = reader.ReadInt16();
        OperationResult[]? results = count < 0 ? null : new OperationResult[count]; // NullResultsCount is negative
        for (int i = 0; i < count; i++)
        {
            var outcome = (WriteOutcome)reader.ReadByte();
            LogPosition written = ReadPosition(reader);
            bool hasNumber = reader.ReadBoolean();
            long number = reader.ReadInt64();
            results![i] = new OperationResult(outcome, written, hasNumber ? number : null);
        }

        var replay = new WriteEvaluation(status, version, Results: results, IsReplay: true);
        if (replay.IsSuccess)
        {
            return replay;
        }

        // The remaining bytes are the indexes of the failed conditions.
        int[] failed = [.. reader.ReadBytes(record.Length)];
        return replay with { Failed = failed, Detail = "the primary has refused an earlier attempt of this request" };
    }

    /// <summary>
    /// Encodes the record of a <see cref="CommandRequest"/>. Each pipeline has the epoch and the sequence of its
    /// messages, or two zeros, and the number of its results. Each result has its status, the index of its message plus
    /// one, the length of its reply, and the reply. The record needs no fingerprint, because its idempotency key is
    /// random.
    /// </summary>
    public static byte[] OfPipelines(PipelineResult[] pipelines)
    {
        using var bytes = new MemoryStream();
        using var record = new BinaryWriter(bytes);
        record.Write(PipelinesFormat);
        foreach (PipelineResult pipeline in pipelines)
        {
            record.Write7BitEncodedInt64(pipeline.PublishedAt?.Epoch ?? 0);
            record.Write7BitEncodedInt64(pipeline.PublishedAt?.Sequence ?? 0);

            // A command that has exceeded a limit has changed nothing. Without a result, its sender sends it again.
            CommandResult[] results = pipeline.Results is [.. var before, { IsOverLimit: true }]
                ? before
                : pipeline.Results;
            record.Write7BitEncodedInt(results.Length);
            foreach (CommandResult result in results)
            {
                record.Write((byte)result.Status);
                record.Write7BitEncodedInt(result.MessageIndex + 1 ?? 0);
                record.Write7BitEncodedInt(result.Reply!.Length);
                record.Write(result.Reply);
            }
        }

        return bytes.ToArray();
    }

    /// <summary>
    /// Decodes the result of <see cref="OfPipelines"/>, without versions. Returns null for any other record.
    /// </summary>
    public static PipelineResult[]? PipelinesOf(byte[] record)
    {
        using var reader = new BinaryReader(new MemoryStream(record));
        if (reader.BaseStream.ReadByte() != PipelinesFormat)
        {
            return null;
        }

        List<PipelineResult> pipelines = [];
        while (reader.BaseStream.Position < record.Length)
        {
            var publishedAt = new LogPosition(reader.Read7BitEncodedInt64(), reader.Read7BitEncodedInt64());
            var results = new CommandResult[reader.Read7BitEncodedInt()];
            for (int i = 0; i < results.Length; i++)
            {
                var status = (CommandStatus)reader.ReadByte();
                int messageIndex = reader.Read7BitEncodedInt() - 1;
                byte[] reply = reader.ReadBytes(reader.Read7BitEncodedInt());
                results[i] = new CommandResult(status, reply, messageIndex < 0 ? null : messageIndex);
            }

            pipelines.Add(new PipelineResult(results, Versions: [], publishedAt == default ? null : publishedAt));
        }

        return [.. pipelines];
    }

    // Returns how many bytes of the fingerprint a record of that format stores; 0 for any other format.
    private static int FingerprintBytesOf(byte format) =>
        format switch
        {
            NormalFormat => FingerprintBytes,
            ShortLivedFormat => FingerprintBytes / 2,
            _ => 0,
        };

    private static void Put(ref Span<byte> rest, byte value)
    {
        rest[0] = value;
        rest = rest[1..];
    }

    private static void Put(ref Span<byte> rest, LogPosition position)
    {
        BinaryPrimitives.WriteInt64LittleEndian(rest, position.Epoch);
        BinaryPrimitives.WriteInt64LittleEndian(rest[sizeof(long)..], position.Sequence);
        rest = rest[PositionBytes..];
    }

    private static LogPosition ReadPosition(BinaryReader reader)
    {
        long epoch = reader.ReadInt64();
        return new LogPosition(epoch, reader.ReadInt64());
    }
}
