using System.Globalization;
using System.Text;
using System.Text.RegularExpressions;

namespace Diststore.Load.Wide;

/// <summary>A request in which only some numbers and values change, so that the load costs little.</summary>
internal sealed partial class Template
{
    private const int NumberLength = 8;
    private const int MaxLimit = 9_999_999;
    private const int MaxLetters = 4 << 20;

    // Each value is a random part of these. Otherwise a store could compress equal values, or skip their writes.
    private static readonly byte[] Pool = new Random(0).GetItems(
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"u8,
        2 * MaxLetters
    );

    private readonly byte[] _bytes;
    private readonly (int Limit, int[] Offsets)[] _numbers;
    private readonly (int Offset, int Length)[] _values;

    /// <param name="text">The request. Each character stands for one byte.</param>
    /// <param name="replies">The number of replies that it gets.</param>
    public Template(string text, int replies = 1)
    {
        _bytes = Encoding.Latin1.GetBytes(text);
        _numbers =
        [
            .. Numbers()
                .Matches(text)
                .GroupBy(static match => match.Value[0] == '@' ? match.Value : $"{match.Index}")
                .Select(static same => (LimitOf(same.First()), same.Select(static match => match.Index).ToArray())),
        ];
        _values = [.. Values().Matches(text).Select(static match => (match.Index, match.Length))];
        Replies = replies;
    }

    public int Replies { get; }

    /// <summary>A placeholder for a random name that hardly ever comes twice.</summary>
    public static string NewName => Below(MaxLimit) + Below(MaxLimit);

    /// <summary>Returns a placeholder for a random number below a limit, as <see cref="Digits"/> writes it.</summary>
    public static string Below(int limit) => $"#{AtMost(MaxLimit, limit):D7}";

    /// <summary>Returns the same, but all such placeholders of a request with this limit get one number.</summary>
    public static string SameBelow(int limit) => $"@{AtMost(MaxLimit, limit):D7}";

    /// <summary>Returns a placeholder for random letters.</summary>
    public static string Letters(int count) => new('\u0100', AtMost(MaxLetters, count));

    public static string Digits(int number) => $"{number:D8}";

    /// <summary>Returns the request with new numbers and values. It is valid until the next call.</summary>
    public byte[] Next(Random random)
    {
        foreach ((int limit, int[] offsets) in _numbers)
        {
            int number = random.Next(limit);
            foreach (int offset in offsets)
            {
                WriteDigits(number, _bytes.AsSpan(offset, NumberLength));
            }
        }

        foreach ((int offset, int length) in _values)
        {
            Pool.AsSpan(random.Next(MaxLetters), length).CopyTo(_bytes.AsSpan(offset));
        }

        return _bytes;
    }

    private static void WriteDigits(int number, Span<byte> digits)
    {
        for (int i = digits.Length - 1; i >= 0; i--)
        {
            digits[i] = (byte)('0' + (number % 10));
            number /= 10;
        }
    }

    private static int AtMost(int max, int size) =>
        size <= max ? size : throw new ArgumentException($"the size {size} is above the limit of {max}");

    private static int LimitOf(Match match) => int.Parse(match.ValueSpan[1..], CultureInfo.InvariantCulture);

    [GeneratedRegex("[#@][0-9]{7}")]
    private static partial Regex Numbers();

    [GeneratedRegex("\u0100+")]
    private static partial Regex Values();
}
