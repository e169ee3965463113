using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands;

/// <summary>The rules for channels and messages, and the commands that publish or count subscribers.</summary>
internal static class Channels
{
    /// <summary>The maximum length of a channel, in bytes.</summary>
    public const int MaxChannelBytes = 1024;

    public static readonly DataCommandSpec[] Specs =
    [
        new("publish", 3, CommandFlags.Publish, Publish, KeySpec.None),
        new("spublish", 3, CommandFlags.Publish, Publish, KeySpec.None),
        Query("numsub", -2, Count),
        Query("shardnumsub", -2, Count),
        Query("channels", -2, List),
        Query("shardchannels", -2, List),
        Query("numpat", 2, static context =>
            context.Reply.Integer(FindNames(context, SubscriptionKind.Pattern).Count())
        ),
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
    public static string? CheckMessage(KeyRights rights, byte[][] arguments)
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

        return CheckChannel(rights, arguments[1], isPattern: false, writes: true);
    }

    /// <summary>
    /// Returns the error if a client may not use a channel or a pattern, or null. The rules of an access token hold for
    /// channels as for keys.
    /// </summary>
    public static string? CheckChannel(KeyRights rights, byte[] name, bool isPattern, bool writes = false)
    {
        ReadOnlySpan<byte> literalStart = isPattern ? Glob.PrefixOf(name) : name;
        if (!rights.For(writes).Contains(literalStart) && !IsSentinelEvent(name))
        {
            return $"NOPERM this access token {rights.Describe(writes, "channels")}";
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

    private static DataCommandSpec Query(string name, int arity, Action<CommandContext> evaluate) =>
        new(
            $"pubsub|{name}",
            arity,
            CommandFlags.ReadAtPrimary | CommandFlags.Slow | CommandFlags.Scans,
            evaluate,
            KeySpec.None
        );

    private static SubscriptionKind KindOf(CommandContext context) =>
        context.Spec.Name is "spublish" or "pubsub|shardnumsub" or "pubsub|shardchannels"
            ? SubscriptionKind.ShardChannel
            : SubscriptionKind.Channel;

    // The message is sent only after the commit. Outside of transactions and scripts, the sender then replaces the
    // reply with the number of clients that have received it.
    private static void Publish(CommandContext context)
    {
        CommandContext.RequireNoError(CheckMessage(context.Command.Scope?.Rights ?? KeyRights.All, context.Arguments));
        context.Keys.Publish(new Message(context.Arguments[1], context.Arguments[2], context.Spec.Name == "spublish"));
        context.Reply.Integer(context.Keys.IsNested ? CountReceivers(context, context[1]) : 0);
    }

    private static int CountReceivers(CommandContext context, byte[] channel)
    {
        int byName = SubscribersOf(context, channel);
        return KindOf(context) == SubscriptionKind.ShardChannel
            ? byName
            : byName
                + context
                    .Keys.Subscriptions.SelectMany(static process => process.Of(SubscriptionKind.Pattern))
                    .Where(pattern => Glob.Matches(Encoding.Latin1.GetBytes(pattern.Key), channel, context.Keys))
                    .Sum(static pattern => pattern.Value);
    }

    private static int SubscribersOf(CommandContext context, byte[] channel)
    {
        context.Keys.CountWork(KeySpace.LookupWork * context.Keys.Subscriptions.Count);
        string name = Encoding.Latin1.GetString(channel);
        return context.Keys.Subscriptions.Sum(process => process.Of(KindOf(context)).GetValueOrDefault(name));
    }

    private static void Count(CommandContext context)
    {
        context.Reply.Array(2 * (context.Count - 2));
        foreach (byte[] channel in context.Arguments[2..])
        {
            CommandContext.RequireNoError(CheckChannel(context.Command.Scope!.Rights, channel, isPattern: false));
            context.Reply.Bulk(channel);
            context.Reply.Integer(SubscribersOf(context, channel));
        }
    }

    private static void List(CommandContext context)
    {
        CommandContext.Require(context.Count <= 3, Errors.UnknownSubcommand(context.Arguments));
        byte[] pattern = context.Arguments.ElementAtOrDefault(2) ?? "*"u8.ToArray();
        CommandContext.RequireNoError(Glob.Check(pattern));
        List<byte[]> channels =
        [
            .. FindNames(context, KindOf(context)).Where(name => Glob.Matches(pattern, name, context.Keys)),
        ];
        context.Reply.Array(channels.Count);
        channels.ForEach(channel => context.Reply.Bulk(channel));
    }

    // Returns the channels or patterns that have a subscriber, and that the client's access token allows.
    private static IEnumerable<byte[]> FindNames(CommandContext context, SubscriptionKind kind)
    {
        HashSet<string> names = [];
        foreach ((string name, _) in context.Keys.Subscriptions.SelectMany(process => process.Of(kind)))
        {
            context.Keys.CountWork(KeySpace.LookupWork + name.Length);
            names.Add(name);
        }

        KeyRights rights = context.Command.Scope!.Rights;
        return names
            .Select(Encoding.Latin1.GetBytes)
            .Where(name => CheckChannel(rights, name, kind == SubscriptionKind.Pattern) is null);
    }
}
