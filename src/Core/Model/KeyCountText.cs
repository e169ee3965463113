using System.Globalization;

namespace Diststore.Core.Model;

/// <summary>Formats numbers of keys for operators.</summary>
public static class KeyCountText
{
    /// <summary>Returns a text such as "1 key" or "1,200 keys".</summary>
    public static string Of(long keys) =>
        keys == 1 ? "1 key" : string.Create(CultureInfo.InvariantCulture, $"{keys:N0} keys");
}
