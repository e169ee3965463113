using System.Text;

namespace Diststore.Server.Formats;

/// <summary>Checks texts that become values of HTTP headers.</summary>
public static class HeaderText
{
    /// <summary>
    /// Returns whether a text has only visible ASCII characters and spaces. Kestrel accepts such a text as a header
    /// value.
    /// </summary>
    public static bool IsVisibleAscii(string text) =>
        Ascii.IsValid(text) && !text.AsSpan().ContainsAnyExceptInRange(' ', '~');
}
