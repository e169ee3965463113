namespace Diststore.Core.Model.Entries;

/// <summary>
/// Orders keys by code points, like their UTF-8 bytes. .NET's ordinal order differs from this for characters above
/// U+FFFF.
/// </summary>
public sealed class KeyOrder : IComparer<string>
{
    /// <summary>The one instance.</summary>
    public static KeyOrder Instance { get; } = new();

    /// <inheritdoc/>
    public int Compare(string? x, string? y)
    {
        ReadOnlySpan<char> left = x;
        ReadOnlySpan<char> right = y;
        int commonLength = left.CommonPrefixLength(right);
        if (commonLength == left.Length || commonLength == right.Length)
        {
            return left.Length.CompareTo(right.Length);
        }

        return Rank(left[commonLength]).CompareTo(Rank(right[commonLength]));
    }

    // Surrogates encode code points above U+FFFF, so they rank above all other UTF-16 code units.
    private static int Rank(char unit) => char.IsSurrogate(unit) ? unit + 0x10000 : unit;
}
