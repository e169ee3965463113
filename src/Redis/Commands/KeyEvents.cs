using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands;

/// <summary>Redis' texts for keyspace events: the letters of their setting, and their channels.</summary>
internal static class KeyEvents
{
    /// <summary>The name of the setting.</summary>
    public const string Setting = "notify-keyspace-events";

    private const string ClassLetters = "g$lshzxet"; // "A" stands for all of them
    private const string Letters = "KE" + ClassLetters; // in the order of the bits of KeyEventMask

    private static ReadOnlySpan<byte> ChannelPrefix => "__key"u8;

    /// <summary>Reads the value of the setting, or throws <see cref="CommandException"/>.</summary>
    public static KeyEventMask Parse(byte[] value)
    {
        int bits = 0;
        foreach (char letter in Errors.ToShortText(value).Replace("A", ClassLetters, StringComparison.Ordinal))
        {
            int bit = Letters.IndexOf(letter, StringComparison.Ordinal);
            CommandContext.Require(
                bit >= 0,
                $"ERR CONFIG SET failed (possibly related to argument '{Setting}') - "
                    + $"Invalid event class character. Use 'A{ClassLetters}KE'."
            );
            bits |= 1 << bit;
        }

        return (KeyEventMask)bits;
    }

    /// <summary>Returns the value of the setting. As in Redis, the letters of the channels come last.</summary>
    public static string Format(KeyEventMask flags) =>
        LettersOf(flags & ~KeyEventMask.Channels).Replace(ClassLetters, "A", StringComparison.Ordinal)
        + LettersOf(flags & KeyEventMask.Channels);

    /// <summary>Returns whether a subscription can get keyspace events.</summary>
    public static bool MayMatch(string name, bool isPattern)
    {
        byte[] bytes = Encoding.Latin1.GetBytes(name);
        ReadOnlySpan<byte> literalStart = isPattern ? Glob.PrefixOf(bytes) : bytes;
        return literalStart.StartsWith(ChannelPrefix) || (isPattern && ChannelPrefix.StartsWith(literalStart));
    }

    /// <summary>Returns the messages that subscribers get for an event: none, one or two.</summary>
    public static IEnumerable<Message> MessagesOf(Message keyEvent)
    {
        string stored = Encoding.UTF8.GetString(keyEvent.Channel);
        if (Databases.FromStored(stored) is not { } key)
        {
            yield break;
        }

        int database = DatabasePrefixes.Of(stored);
        if (keyEvent.Event.HasFlag(KeyEventMask.KeyChannel))
        {
            yield return new Message(
                [.. Encoding.ASCII.GetBytes($"__keyspace@{database}__:"), .. key],
                keyEvent.Payload,
                Event: keyEvent.Event
            );
        }

        if (keyEvent.Event.HasFlag(KeyEventMask.NameChannel))
        {
            yield return new Message(
                [.. Encoding.ASCII.GetBytes($"__keyevent@{database}__:"), .. keyEvent.Payload!],
                key,
                Event: keyEvent.Event
            );
        }
    }

    private static string LettersOf(KeyEventMask flags) =>
        string.Concat(Letters.Where((_, bit) => flags.HasFlag((KeyEventMask)(1 << bit))));
}
