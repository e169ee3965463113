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

    // The size of the fields that an outcome always has: the status, the version, and the number of operation results.
    private const int MinOutcomeBytes = sizeof(byte) + (2 * sizeof(long)) + sizeof(short);

    // Stored in place of the number of operation results if WriteEvaluation.Results is null.
    private const int NullResultsCount = -1;

    /// <summary>
    /// Encodes the fingerprint and the outcome of a request. A refusal ends with the indexes of its failed conditions,
    /// one byte each. A group ends with the outcome of each transaction.
    /// </summary>
    public static byte[] Of(WriteEvaluation evaluation, byte[] fingerprint, bool isShortLived)
    {
        using var bytes = new MemoryStream();
        using var record = new BinaryWriter(bytes);
        byte format = isShortLived ? ShortLivedFormat : NormalFormat;
        record.Write(format);
        record.Write(fingerprint, index: 0, FingerprintBytesOf(format));
        WriteOutcomeTo(record, evaluation);
        Array.ForEach(evaluation.Failed ?? [], index => record.Write((byte)index));
        Array.ForEach(evaluation.Transactions ?? [], one => WriteOutcomeTo(record, one));
        return bytes.ToArray();
    }

    /// <summary>
    /// Decodes the result of <see cref="Of"/>. Returns <see cref="WriteOutcome.IdempotencyKeyReused"/> instead if the
    /// fingerprint differs, because the idempotency key was then used for another request.
    /// </summary>
    public static WriteEvaluation Replay(byte[] record, byte[] fingerprint)
    {
        using var reader = new BinaryReader(new MemoryStream(record));
        int fingerprintBytes = FingerprintBytesOf(reader.BaseStream.ReadByte());
        if (fingerprintBytes == 0 || record.Length <= fingerprintBytes + MinOutcomeBytes)
        {
            return new WriteEvaluation(
                WriteOutcome.Unavailable,
                Detail: "this release cannot read the record of this Idempotency-Key; upgrade the node"
            );
        }

        if (!fingerprint.AsSpan(0, fingerprintBytes).SequenceEqual(reader.ReadBytes(fingerprintBytes)))
        {
            return new WriteEvaluation(WriteOutcome.IdempotencyKeyReused);
        }

        WriteEvaluation replay = ReadOutcome(reader);
        if (replay.IsSuccess)
        {
            List<WriteEvaluation> group = [];
            while (reader.BaseStream.Position < record.Length)
            {
                group.Add(ReadOutcome(reader));
            }

            return group is [] ? replay : replay with { Transactions = [.. group] };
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
    private static int FingerprintBytesOf(int format) =>
        format switch
        {
            NormalFormat => FingerprintBytes,
            ShortLivedFormat => FingerprintBytes / 2,
            _ => 0,
        };

    // Each result of an operation has its outcome, its version, a flag for an increment, and the new number or 0.
    private static void WriteOutcomeTo(BinaryWriter record, WriteEvaluation evaluation)
    {
        record.Write((byte)evaluation.Status);
        WritePosition(record, evaluation.Version);
        record.Write((short)(evaluation.Results?.Length ?? NullResultsCount));
        foreach (OperationResult result in evaluation.Results ?? [])
        {
            record.Write((byte)result.Outcome);
            WritePosition(record, result.Version);
            record.Write(result.Number is not null);
            record.Write(result.Number ?? 0);
        }
    }

    private static WriteEvaluation ReadOutcome(BinaryReader reader)
    {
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

        return new WriteEvaluation(status, version, Results: results, IsReplay: true);
    }

    private static void WritePosition(BinaryWriter record, LogPosition position)
    {
        record.Write(position.Epoch);
        record.Write(position.Sequence);
    }

    private static LogPosition ReadPosition(BinaryReader reader)
    {
        long epoch = reader.ReadInt64();
        return new LogPosition(epoch, reader.ReadInt64());
    }
}
