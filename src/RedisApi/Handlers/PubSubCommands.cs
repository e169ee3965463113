using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.PubSub;
using Diststore.RedisApi.Sessions;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>The commands that change one kind of subscriptions.</summary>
/// <param name="letter">The letter in front of the command names: "p", "s" or none.</param>
/// <param name="kind">The kind.</param>
internal sealed class PubSubCommands(string letter, SubscriptionKind kind)
{
    private const SessionFlags SubscribeFlags = Setup | WhileSubscribed | NoMulti;

    private static readonly PubSubCommands Plain = new("", SubscriptionKind.Channel);
    private static readonly PubSubCommands Patterns = new("p", SubscriptionKind.Pattern);
    private static readonly PubSubCommands Sharded = new("s", SubscriptionKind.ShardChannel);

    public static readonly SessionCommandSpec[] Specs =
    [
        new("subscribe", -2, SubscribeFlags, Plain.SubscribeAsync),
        new("psubscribe", -2, SubscribeFlags, Patterns.SubscribeAsync),
        new("ssubscribe", -2, SubscribeFlags, Sharded.SubscribeAsync),
        new("unsubscribe", -1, Plain.Unsubscribe, SubscribeFlags),
        new("punsubscribe", -1, Patterns.Unsubscribe, SubscribeFlags),
        new("sunsubscribe", -1, Sharded.Unsubscribe, SubscribeFlags),
    ];

    private static string[] NamesIn(byte[][] arguments) => [.. arguments.Skip(1).Select(Encoding.Latin1.GetString)];

    private async ValueTask SubscribeAsync(Session session, byte[][] arguments, RespWriter reply)
    {
        Check(session, arguments[1..]);
        session.BecomeSubscriber();
        Failure? failure = await session.Services.MessageRouter.SubscribeAsync(
            session.OpenMailbox(),
            NamesIn(arguments),
            kind,
            session.Services.Cluster.BeginRead(session.Pipelines),
            confirm: (name, count) => Confirm(reply, "subscribe", name, count)
        );
        CommandContext.RequireNoError(failure?.Text);
        session.IsSubscribed = true;
        session.Services.MessageRouter.SendReports(session.OpenMailbox(), NamesIn(arguments));
    }

    private void Unsubscribe(Session session, byte[][] arguments, RespWriter reply)
    {
        Mailbox mailbox = session.OpenMailbox();
        MessageRouter messages = session.Services.MessageRouter;
        List<Unsubscribed> removed = messages.Unsubscribe(mailbox, NamesIn(arguments), kind);
        session.IsSubscribed = Enum.GetValues<SubscriptionKind>().Any(other => messages.CountNames(mailbox, other) > 0);

        // The waiting messages go first. After the last confirmation, a RESP2 client would mistake them for replies.
        if (!mailbox.TryMoveTo(session.Replies, maxBytes: int.MaxValue, bytes => session.Client.TryHold(bytes)))
        {
            mailbox.CloseForLag();
        }

        removed.ForEach(subscription => Confirm(reply, "unsubscribe", subscription.Name, subscription.Remaining));
    }

    private void Check(Session session, byte[][] names)
    {
        CommandContext.Require(
            names.Length <= Command.MaxKeys,
            $"ERR a command may have at most {Command.MaxKeys} channels"
        );
        Array.ForEach(names, name =>
            CommandContext.RequireNoError(Channels.CheckChannel(session.User.Keys, name, isPattern: this == Patterns))
        );
    }

    // Confirms that one subscription has begun or ended, by a push of three elements.
    private void Confirm(RespWriter reply, string command, string? name, int subscriptions)
    {
        reply.Push(header: "3\r\n"u8, tail: []);
        reply.Bulk(letter + command);
        reply.Latin1BulkOrNull(name);
        reply.Integer(subscriptions);
    }
}
