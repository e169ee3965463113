using System.Globalization;

namespace Diststore.Server.Http.Requests;

/// <summary>
/// Parses the parameter <c>limit</c>, the maximum number of elements in a response or of keys to delete.
/// </summary>
internal static class LimitParameter
{
    /// <summary>
    /// Replaces the default if the parameter is present. Returns the reason why it is invalid, or null.
    /// </summary>
    public static string? Apply(string? text, int max, ref int limit)
    {
        if (text is null)
        {
            return null;
        }

        return
            int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out limit) && limit >= 1 && limit <= max
            ? null
            : $"the parameter limit takes a number from 1 to {max}";
    }
}
