namespace Diststore.Load.Wide;

/// <summary>The servers, the sizes and the random texts of the cases.</summary>
internal sealed class Inputs(Arguments arguments)
{
    /// <summary>The connections of a case whose name has no other number.</summary>
    public const int Connections = 16;

    private readonly Random _random = new(arguments.Number("seed", 1));

    public int Seed { get; } = arguments.Number("seed", 1);

    /// <summary>The lengths of values: a small one, the usual one, and ten times that.</summary>
    public int[] ValueSizes { get; } = SizesAround(arguments.Number("bytes", 10_000));

    /// <summary>The same for the lengths of collections and listings.</summary>
    public int[] Lengths { get; } = SizesAround(arguments.Number("elements", 1000));

    /// <summary>Returns the number of keys for values of a length. Together they have at most 20 MB.</summary>
    public static int KeysFor(int valueBytes) => Math.Clamp(20_000_000 / valueBytes, 1, 10_000);

    /// <summary>Returns the servers of an option that is repeated, each time with NAME=ADDRESS:PORT.</summary>
    public (string Name, string Address)[] Servers(string option) =>
        [.. arguments.All(option).Select(static server => server.Split('=')).Select(static pair => (pair[0], pair[1]))];

    /// <summary>Returns random letters, which a store can hardly compress.</summary>
    public string Text(int length) => _random.GetString("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ", length);

    private static int[] SizesAround(int usual) => [Math.Max(1, usual / 100), usual, 10 * usual];
}
