using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;

namespace Diststore.Load.Wide;

/// <summary>A request in which only some numbers change, so that the load costs little.</summary>
internal sealed partial class Template
{
    private readonly byte[] _bytes;
    private readonly (int Offset, int Limit)[] _numbers;

    /// <param name="text">The request. Each character stands for one byte.</param>
    /// <param name="replies">The number of replies that it gets.</param>
    public Template(string text, int replies = 1)
    {
        _bytes = Encoding.Latin1.GetBytes(text);
        _numbers = [.. Placeholders().Matches(text).Select(static match => (match.Index, LimitOf(match)))];
        Replies = replies;
    }

    public int Replies { get; }

    /// <summary>Returns a placeholder for a random number below a limit, as <see cref="Digits"/> writes it.</summary>
    public static string Below(int limit) => $"#{limit:D7}";

    public static string Digits(int number) => $"{number:D8}";

    /// <summary>Returns the request with new numbers. It is valid until the next call.</summary>
    public byte[] Next(Random random)
    {
        foreach ((int offset, int limit) in _numbers)
        {
            random.Next(limit).TryFormat(_bytes.AsSpan(offset), out _, "D8", CultureInfo.InvariantCulture);
        }

        return _bytes;
    }

    private static int LimitOf(Match match) => int.Parse(match.ValueSpan[1..], CultureInfo.InvariantCulture);

    [GeneratedRegex("#[0-9]{7}")]
    private static partial Regex Placeholders();
}
