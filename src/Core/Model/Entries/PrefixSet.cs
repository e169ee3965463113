using System.Text;

namespace Diststore.Core.Model.Entries;

/// <summary>The keys that begin with one of some prefixes. The default has no key. Equal sets are equal values.</summary>
[GenerateSerializer, Immutable, Alias("diststore.prefixset")]
public readonly record struct PrefixSet
{
    // The prefixes in key order, each followed by NUL. None begins with another one.
    [Id(0)]
    private readonly string? _text;

    /// <summary>Creates a set. A prefix with NUL selects no key, and is left out.</summary>
    public PrefixSet(params IEnumerable<string> prefixes)
    {
        foreach (string prefix in prefixes.Order(KeyOrder.Instance))
        {
            if (!prefix.Contains('\0') && !Contains(prefix))
            {
                _text += prefix + '\0';
            }
        }
    }

    /// <summary>All keys.</summary>
    public static PrefixSet All { get; } = new("");

    /// <summary>True if the set has all keys.</summary>
    public bool IsAll => _text is "\0";

    /// <summary>The prefixes, in key order. They do not overlap.</summary>
    public string[] Prefixes => _text?.Split('\0')[..^1] ?? [];

    /// <summary>Returns whether the set has a key, and so all keys that begin with it.</summary>
    public bool Contains(string key)
    {
        ReadOnlySpan<char> rest = _text;
        for (int end = rest.IndexOf('\0'); end >= 0; end = rest.IndexOf('\0'))
        {
            if (key.AsSpan().StartsWith(rest[..end]))
            {
                return true;
            }

            rest = rest[(end + 1)..];
        }

        return false;
    }

    /// <inheritdoc cref="Contains(string)"/>
    public bool Contains(ReadOnlySpan<byte> utf8) => IsAll || Contains(Encoding.UTF8.GetString(utf8));

    /// <summary>Returns the prefixes of those keys of the set that begin with a prefix, in key order.</summary>
    public string[] Below(string prefix) =>
        Contains(prefix) ? [prefix] : Array.FindAll(Prefixes, own => own.StartsWith(prefix, StringComparison.Ordinal));

    /// <summary>Returns the prefixes for a message.</summary>
    public override string ToString() => $"'{string.Join("' or '", Prefixes)}'";
}
