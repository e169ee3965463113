using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Fuzz;

/// <summary>The reader of the Redis protocol, and the commands behind it.</summary>
internal static class RedisTargets
{
    private const int MaxValueBytes = 256;

    /// <summary>
    /// The bytes of a connection. They give the same commands however they are split, and no command throws.
    /// </summary>
    public static bool ParseCommands(byte[] input)
    {
        List<RespRequest> whole = Read([input]),
            pieces = Read(input.Chunk(3));
        Assert.Equal(whole.Select(Describe), pieces.Select(Describe));
        var states = new Dictionary<string, KeyState>();
        var space = new KeySpace(states, DateTimeOffset.UnixEpoch.AddYears(50), MaxValueBytes);
        foreach (
            byte[][] arguments in whole
                .Where(static request => request.Error is null)
                .Select(static request => request.Arguments)
        )
        {
            if (CommandTable.Find(arguments[0]) is { Evaluate: not null } info && info.Takes(arguments.Length))
            {
                string[] keys =
                [
                    .. Enumerable
                        .Range(0, info.CountKeys(arguments))
                        .Select(i => Store(arguments[info.PositionOfKey(i)])),
                ];
                byte[] reply = CommandEvaluator.Instance.Evaluate(new Command(arguments, keys), space);
                Assert.False(
                    Encoding.Latin1.GetString(reply).StartsWith("-ERR internal error", StringComparison.Ordinal)
                );
            }
        }

        return whole.Count > 0 && whole.All(static request => request.Error is null);

        string Store(byte[] key)
        {
            string? stored = Databases.ToStored(0, key);
            Assert.True(
                stored is null
                    || (KeyRules.FindError(stored) is null && Databases.FromStored(0, stored).SequenceEqual(key)),
                stored
            );
            _ = Glob.Matches(key.AsSpan(0, Math.Min(key.Length, Glob.MaxBytes)), "a[b]c"u8);
            states.TryAdd(stored ?? "", default);
            return stored ?? "";
        }
    }

    private static string Describe(RespRequest request) =>
        request.Error ?? string.Join(' ', request.Arguments.Select(Convert.ToHexString));

    private static List<RespRequest> Read(IEnumerable<byte[]> pieces)
    {
        var reader = new RespReader(MaxValueBytes, static _ => true) { IsAuthenticated = true };
        var requests = new List<RespRequest>();
        foreach (byte[] piece in pieces)
        {
            for (ReadOnlySpan<byte> rest = piece; reader.Read(ref rest) is { } request; )
            {
                requests.Add(request);
                if (request is { Error: not null, ClosesIfRefused: true })
                {
                    return requests;
                }
            }
        }

        return requests;
    }
}
