using System.Diagnostics.CodeAnalysis;
using System.Globalization;

namespace Diststore.Load;

/// <summary>The command line: pairs of <c>--name value</c>. A name can be repeated.</summary>
internal sealed class Arguments
{
    private readonly ILookup<string, string> _values;

    private Arguments(ILookup<string, string> values) => _values = values;

    /// <summary>Parses the arguments. Returns false unless all are pairs.</summary>
    public static bool TryParse(string[] args, [NotNullWhen(true)] out Arguments? arguments)
    {
        string[][] pairs = [.. args.Chunk(2)];
        bool good = pairs.All(static pair => pair.Length == 2 && pair[0].StartsWith("--", StringComparison.Ordinal));
        arguments = good ? new Arguments(pairs.ToLookup(static pair => pair[0][2..], static pair => pair[1])) : null;
        return good;
    }

    /// <summary>Returns all values of a name.</summary>
    public string[] All(string name) => [.. _values[name]];

    /// <summary>Returns the value of a required name.</summary>
    public string One(string name) =>
        _values[name].LastOrDefault() ?? throw new ArgumentException($"--{name} is missing");

    /// <summary>Returns the number of a name, or the default.</summary>
    public int Number(string name, int defaultValue) => Numbers(name, [defaultValue])[^1];

    /// <summary>Returns all numbers of a name, or the defaults.</summary>
    public int[] Numbers(string name, int[] defaults) =>
        _values.Contains(name) ? [.. _values[name].Select(text => Parse(name, text))] : defaults;

    private static int Parse(string name, string text)
    {
        if (!int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out int number))
        {
            throw new ArgumentException($"--{name} takes a number, not {text}");
        }

        return number;
    }
}
