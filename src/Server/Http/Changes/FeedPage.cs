using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Responses;

namespace Diststore.Server.Http.Changes;

/// <summary>The result of one read of changes, which several streams can share.</summary>
/// <param name="Result">The outcome of the read, without its changes.</param>
/// <param name="Text">The formatted changes.</param>
/// <param name="Next">The position of a stream that has sent this page.</param>
/// <param name="IsEmpty">True if the read has succeeded and found no change.</param>
internal sealed record FeedPage(ChangesResult Result, ChunkedBuffer Text, ResumeToken Next, bool IsEmpty)
{
    /// <summary>The memory that a stream reserves to send this page, in bytes.</summary>
    public long Bytes =>
        Text.Length > ResponseWriter.PieceBytes
            ? Text.Length + ResponseWriter.BufferedBytes + GarbageBytes
            : Text.Length;

    // For the entries that were read, and for earlier pages. Limited, so that the largest value still fits.
    private long GarbageBytes => Math.Min(Text.Length / 2, ChangesQuery.MaxBytes);
}
