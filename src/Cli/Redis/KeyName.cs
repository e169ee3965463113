using System.IO.Hashing;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>A key of a Redis database.</summary>
internal sealed record KeyName(int Database, byte[] Bytes)
{
    private const int ShownCharacters = 200;

    /// <summary>A short stand-in for the database and the name.</summary>
    public UInt128 Hash => XxHash128.HashToUInt128(Bytes, seed: Database);

    /// <summary>Returns the key for a message.</summary>
    public override string ToString() => $"database {Database}: {EscapedText.Of(Bytes, ShownCharacters)}";
}
