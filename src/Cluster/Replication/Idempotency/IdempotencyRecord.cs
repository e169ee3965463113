using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Idempotency;

/// <summary>
/// Encodes the stored outcome of a request, which is the value of a system key. The first byte names the format. With a
/// client's own key, the record has the request's fingerprint, or half of it if the record is short-lived, and the outcome
/// of a <see cref="TransactionReply"/>. With a random key, it has the results of the pipelines.
/// </summary>
internal static class IdempotencyRecord
{
    private const byte NormalFormat = 1;
    private const byte ShortLivedFormat = 2;
    private const byte PipelinesFormat = 3;
    private const int FingerprintBytes = 32;

    // Stands in place of the status for an error that is CommandResult.IsOverLimit.
    private const byte OverLimitStatus = 128;

    // The size of the fields that an outcome always has: the status, the version, and the number of operation results.
    private const int MinOutcomeBytes = sizeof(byte) + (2 * sizeof(long)) + sizeof(short);

    /// <summary>Encodes the results of a request.</summary>
    public static byte[] Of(IdempotencyToken token, PipelineResult[] pipelines)
    {
        if (token.Fingerprint is not { } fingerprint || pipelines is not [{ Results: [var only] }])
        {
            return OfPipelines(pipelines);
        }

        byte format = token.IsShortLived ? ShortLivedFormat : NormalFormat;
        return
        [
            format,
            .. fingerprint.AsSpan(0, FingerprintBytesOf(format)),
            .. TransactionReply.OutcomeIn(only.Reply!),
        ];
    }

    /// <summary>
    /// Decodes a record, without versions. Returns <see cref="WriteOutcome.IdempotencyKeyReused"/> instead if the
    /// fingerprint differs, because the idempotency key was then used for another request.
    /// </summary>
    public static WriteEvaluation Replay(byte[] record, byte[]? fingerprint)
    {
        if (record is [PipelinesFormat, ..])
        {
            return new WriteEvaluation(WriteOutcome.Done, IsReplay: true, Pipelines: PipelinesOf(record));
        }

        int length = record is [var format, ..] ? FingerprintBytesOf(format) : 0;
        if (length == 0 || record.Length <= length + MinOutcomeBytes)
        {
            return new WriteEvaluation(
                WriteOutcome.Unavailable,
                Detail: "this release cannot read the record of this Idempotency-Key; upgrade the node"
            );
        }

        if (!fingerprint.AsSpan().StartsWith(record.AsSpan(1, length)))
        {
            return new WriteEvaluation(WriteOutcome.IdempotencyKeyReused);
        }

        var result = new CommandResult(CommandStatus.Ok, TransactionReply.OfOutcome(record.AsSpan(1 + length)));
        return new WriteEvaluation(WriteOutcome.Done, IsReplay: true, Pipelines: [new([result], Versions: [])]);
    }

    /// <summary>
    /// Encodes the record of a random key. Each pipeline has the epoch and the sequence of its
    /// messages, or two zeros, and the number of its results. Each result has its status, the index of its message plus
    /// one, the length of its reply, and the reply.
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
            record.Write7BitEncodedInt(pipeline.Results.Length);
            foreach (CommandResult result in pipeline.Results)
            {
                record.Write(result.IsOverLimit ? OverLimitStatus : (byte)result.Status);
                record.Write7BitEncodedInt(result.MessageIndex + 1 ?? 0);
                record.Write7BitEncodedInt(result.Reply!.Length);
                record.Write(result.Reply);
            }
        }

        return bytes.ToArray();
    }

    private static PipelineResult[] PipelinesOf(byte[] record)
    {
        using var reader = new BinaryReader(new MemoryStream(record) { Position = 1 });

        List<PipelineResult> pipelines = [];
        while (reader.BaseStream.Position < record.Length)
        {
            var publishedAt = new LogPosition(reader.Read7BitEncodedInt64(), reader.Read7BitEncodedInt64());
            var results = new CommandResult[reader.Read7BitEncodedInt()];
            for (int i = 0; i < results.Length; i++)
            {
                byte status = reader.ReadByte();
                int messageIndex = reader.Read7BitEncodedInt() - 1;
                byte[] reply = reader.ReadBytes(reader.Read7BitEncodedInt());
                results[i] =
                    status == OverLimitStatus
                        ? new CommandResult(CommandStatus.Error, reply, IsOverLimit: true)
                        : new CommandResult((CommandStatus)status, reply, messageIndex < 0 ? null : messageIndex);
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
}
