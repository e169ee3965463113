using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;

namespace Diststore.Redis.Commands;

/// <summary>The rules for channels and messages, and the commands that publish.</summary>
internal static class Channels
{
    /// <summary>The maximum length of a channel, in bytes.</summary>
    public const int MaxChannelBytes = 1024;

    public static readonly DataCommandSpec[] Specs =
    [
        new("publish", 3, CommandFlags.Publish, Publish, KeySpec.None),
        new("spublish", 3, CommandFlags.Publish, Publish, KeySpec.None),
    ];

    // The channels and patterns to which client libraries subscribe at a Sentinel.
    private static readonly string[] SentinelEvents =
    [
        "+switch-master",
        "switch-master",
        "+sentinel",
        "+slave",
        "+slave-reconf-done",
        "+replica-reconf-done",
        "+sdown",
        "-sdown",
        "+odown",
        "-odown",
        "[-+]sdown",
        "[-+]odown",
    ];

    /// <summary>Returns whether a channel or a pattern is one of Sentinel's events, and so needs no primary.</summary>
    public static bool IsSentinelEvent(string name) => SentinelEvents.Contains(name, StringComparer.Ordinal);

    public static bool IsSentinelEvent(byte[] name) => Array.Exists(SentinelEvents, known => Ascii.Equals(name, known));

    /// <summary>Returns the error if the arguments of a PUBLISH or an SPUBLISH are not allowed, or null.</summary>
    public static string? CheckMessage(string allowedPrefix, byte[][] arguments)
    {
        if (arguments[2].Length > Command.MaxBytes)
        {
            return "ERR a message may have at most 4 MiB";
        }

        // A forged event could send clients, with their access tokens, to any address.
        if (IsSentinelEvent(arguments[1]))
        {
            return "ERR this channel is reserved for the events of Sentinel";
        }

        return CheckChannel(allowedPrefix, arguments[1], isPattern: false);
    }

    /// <summary>
    /// Returns the error if a client may not use a channel or a pattern, or null. If the client's access token is
    /// limited to a prefix of keys, the client's channels must begin with that prefix too.
    /// </summary>
    public static string? CheckChannel(string allowedPrefix, byte[] name, bool isPattern)
    {
        ReadOnlySpan<byte> literalStart = isPattern ? Glob.PrefixOf(name) : name;
        if (!literalStart.StartsWith(Encoding.UTF8.GetBytes(allowedPrefix)) && !IsSentinelEvent(name))
        {
            return $"NOPERM this access token is only for channels that begin with '{allowedPrefix}'";
        }

        if (isPattern)
        {
            return Glob.Check(name);
        }

        if (name.Length > MaxChannelBytes)
        {
            return $"ERR a channel may have at most {MaxChannelBytes} bytes";
        }

        return null;
    }

    // The message is sent only after the commit, so the number of its receivers is not known yet. Outside of
    // transactions and scripts, the sender fills it in.
    private static void Publish(CommandContext context)
    {
        CommandContext.RequireNoError(CheckMessage(context.Command.Scope?.AllowedPrefix ?? "", context.Arguments));
        context.Keys.Publish(new Message(context.Arguments[1], context.Arguments[2], context.Spec.Name == "spublish"));
        context.Reply.Integer(0);
    }
}
