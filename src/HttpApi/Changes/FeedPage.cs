using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Responses;

namespace Diststore.HttpApi.Changes;

/// <summary>The result of one read of changes, which several streams can share.</summary>
/// <param name="Refusal">The refusal of the read, or null.</param>
/// <param name="Node">The node that has answered.</param>
/// <param name="Text">The formatted changes.</param>
/// <param name="Next">The position of a stream that has sent this page.</param>
/// <param name="IsEmpty">True if the read has succeeded and found no change.</param>
/// <param name="EndsBatch">See <see cref="ChangesResult.EndsBatch"/>.</param>
internal sealed record FeedPage(
    Refusal? Refusal,
    string Node,
    ChunkedBuffer Text,
    ResumeToken Next,
    bool IsEmpty,
    bool EndsBatch = false
)
{
    /// <summary>
    /// Returns the bytes that a stream reserves to send this page. They include its garbage, as far as the largest page
    /// still fits into the budget.
    /// </summary>
    public long BytesToReserve(long budget) =>
        Text.Length > ResponseWriter.PieceBytes
            ? Text.Length + ResponseWriter.BufferedBytes + Math.Min(Text.Length / 2, budget / 256)
            : Text.Length;
}
