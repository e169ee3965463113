using System.IO.Hashing;
using System.Text;

namespace Diststore.Cli.Redis;

/// <summary>A part of a value, as the command that writes it: a string, an element, or a fact about a stream.</summary>
/// <param name="Command">The command.</param>
/// <param name="Arguments">The arguments behind the key. Equal values have equal arguments on all servers.</param>
internal sealed record ValuePart(string Command, params byte[][] Arguments)
{
    /// <summary>The word between the command and the key, or null.</summary>
    public string? Subcommand { get; init; }

    /// <summary>
    /// Further arguments that are not compared, because they change with time or old servers lack them.
    /// </summary>
    public object[] Options { get; init; } = [];

    /// <summary>True if one command can write many such parts.</summary>
    public bool IsElement => Command is "RPUSH" or "SADD" or "HSET" or "ZADD";

    public long SizeBytes => Arguments.Sum(static argument => (long)argument.Length);

    /// <summary>
    /// An estimate of the bytes in a node. It stores members with scores and pending entries twice. The added bytes
    /// stand for lengths, scores and ids.
    /// </summary>
    public long StoredBytes =>
        Command switch
        {
            "SET" => SizeBytes,
            "ZADD" => (2L * Arguments[^1].Length) + 26,
            "XCLAIM" => (2 * SizeBytes) + 32,
            "RPUSH" => SizeBytes + 4,
            "XADD" => SizeBytes + 16 + Arguments.Length,
            _ => SizeBytes + 8,
        };

    /// <summary>
    /// Returns the part's term in the digest of its value. The digest is a sum, because servers return the elements of
    /// hashes and sets in different orders.
    /// </summary>
    /// <param name="index">The number of parts before this one. It counts only in a list.</param>
    public UInt128 Hash(long index)
    {
        var hash = new XxHash128(seed: Command == "RPUSH" ? index : 0);
        hash.Append(Encoding.ASCII.GetBytes(Command + Subcommand));
        foreach (byte[] argument in Arguments)
        {
            hash.Append(BitConverter.GetBytes(argument.Length));
            hash.Append(argument);
        }

        return hash.GetCurrentHashAsUInt128();
    }
}
