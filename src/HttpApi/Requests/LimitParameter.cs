using System.Diagnostics.CodeAnalysis;
using System.Globalization;

namespace Diststore.HttpApi.Requests;

/// <summary>
/// Parses the parameter <c>limit</c>, the maximum number of elements in a response or of keys to delete.
/// </summary>
internal static class LimitParameter
{
    /// <summary>
    /// Parses a limit from 1 to <paramref name="max"/>. If the text is null, the limit is
    /// <paramref name="defaultLimit"/>.
    /// </summary>
    public static bool TryParse(
        string? text,
        int defaultLimit,
        int max,
        out int limit,
        [NotNullWhen(false)] out string? problem
    )
    {
        problem = null;
        if (text is null)
        {
            limit = defaultLimit;
            return true;
        }

        bool isNumber = int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out limit);
        if (!isNumber || limit < 1 || limit > max)
        {
            problem = $"the parameter limit takes a number from 1 to {max}";
            return false;
        }

        return true;
    }
}
