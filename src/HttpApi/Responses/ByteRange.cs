using Diststore.Core.Model.Entries;
using Microsoft.AspNetCore.Http;
using Microsoft.Net.Http.Headers;

namespace Diststore.HttpApi.Responses;

/// <summary>
/// Range requests (RFC 9110, section 14). Supports a single range of bytes. Any other <c>Range</c> header is ignored,
/// as the RFC permits, and the response then has the whole value.
/// </summary>
internal static class ByteRange
{
    /// <summary>
    /// Reduces the body to the requested range, and sets the status 206 and <c>Content-Range</c>. If the range is
    /// ignored, changes nothing and returns true. Returns false only if the range is outside the value.
    /// </summary>
    public static bool TryApply(
        IHeaderDictionary requestHeaders,
        Entry entry,
        HttpResponse response,
        ref ReadOnlyMemory<byte> body
    )
    {
        if (
            !MatchesIfRange(requestHeaders.IfRange.ToString(), entry)
            || !RangeHeaderValue.TryParse(requestHeaders.Range.ToString(), out RangeHeaderValue? range)
            || !range.Unit.Equals("bytes", StringComparison.OrdinalIgnoreCase)
            || range.Ranges.Count != 1
        )
        {
            return true;
        }

        RangeItemHeaderValue item = range.Ranges.First();
        int length = body.Length;
        bool startsAfterEnd = item.From >= length;
        bool isEmptySuffix = item.From is null && item.To == 0;
        if (startsAfterEnd || isEmptySuffix)
        {
            return false;
        }

        // Only a suffix range like "-500" gets here with an empty value. No Content-Range can describe zero bytes, so
        // the range is ignored.
        if (length == 0)
        {
            return true;
        }

        int from;
        int last = length - 1;
        if (item.From is null)
        {
            // In a suffix range like "-500", the number counts the bytes at the end of the value.
            from = (int)Math.Max(0, length - item.To!.Value);
        }
        else
        {
            from = (int)item.From.Value;
            if (item.To < last)
            {
                last = (int)item.To.Value;
            }
        }

        body = body[from..(last + 1)];
        response.StatusCode = StatusCodes.Status206PartialContent;
        response.Headers.ContentRange = $"bytes {from}-{last}/{length}";
        return true;
    }

    // If-Range has an entity tag or a date. A date never matches, because entries have no modification time. Local-only
    // entries have the version zero and no entity tag, so If-Range never matches a local-only entry.
    private static bool MatchesIfRange(string ifRange, Entry entry)
    {
        if (ifRange.Length == 0)
        {
            return true;
        }

        return entry.Version != LogPosition.Zero && ifRange == entry.ETag;
    }
}
