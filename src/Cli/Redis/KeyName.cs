using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>A key of a Redis database.</summary>
internal sealed record KeyName(int Database, byte[] Bytes)
{
    private const int ShownCharacters = 200;

    /// <summary>Returns the key for a message.</summary>
    public override string ToString() => $"database {Database}: {EscapedText.Of(Bytes, ShownCharacters)}";
}
