using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Configuration;

/// <summary>
/// The keys and channels that an access token may use, at every port. Its role must allow the request too.
/// </summary>
/// <param name="Readable">Those that it may read, list, watch and subscribe to.</param>
/// <param name="Writable">Those that it may also write, and publish to.</param>
[GenerateSerializer, Immutable, Alias("diststore.keyrights")]
public sealed record KeyRights([property: Id(0)] PrefixSet Readable, [property: Id(1)] PrefixSet Writable)
{
    /// <summary>The rights of a token without rules.</summary>
    public static KeyRights All { get; } = new(PrefixSet.All, PrefixSet.All);

    /// <summary>Returns the rights that the rules of a token give.</summary>
    public static KeyRights Of(TokenRule[] rules)
    {
        return rules is [] ? All : new(PrefixesWith(TokenRole.Read), PrefixesWith(TokenRole.Write));

        PrefixSet PrefixesWith(TokenRole role) =>
            new(rules.Where(rule => rule.Role >= role).Select(static rule => rule.Prefix));
    }

    /// <summary>Returns the keys for a request that may write, or for one that only reads.</summary>
    public PrefixSet For(bool writes) => writes ? Writable : Readable;

    /// <summary>Returns the words after "access token" in the refusal of other keys or channels.</summary>
    public string Describe(bool writes, string things = "keys")
    {
        string verb = For(writes) == Readable ? "is only for" : "may write only";
        return $"{verb} {things} that begin with {For(writes)}";
    }
}
