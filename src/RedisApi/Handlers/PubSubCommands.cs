using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.PubSub;
using Diststore.RedisApi.Sessions;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>The commands that change or describe one kind of subscriptions.</summary>
/// <param name="letter">The letter in front of the command names: "p", "s" or none.</param>
/// <param name="kind">The kind.</param>
internal sealed class PubSubCommands(string letter, SubscriptionKind kind)
{
    private const SessionFlags SubscribeFlags = Setup | WhileSubscribed | NoMulti;
    private const SessionFlags IntrospectionFlags = SessionFlags.Barrier | NoMulti;
    private const int MaxChannelsPerCount = 64; // other clients can count between two such requests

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
        new("pubsub|numsub", -2, IntrospectionFlags, Plain.CountAsync),
        new("pubsub|shardnumsub", -2, IntrospectionFlags, Sharded.CountAsync),
        new("pubsub|channels", -2, IntrospectionFlags, Plain.ListAsync),
        new("pubsub|shardchannels", -2, IntrospectionFlags, Sharded.ListAsync),
        new("pubsub|numpat", 2, static (session, _, reply) =>
            reply.Integer(session.Services.MessageRouter.SubscribedNames(SubscriptionKind.Pattern).Length)
        ),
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

    private async ValueTask CountAsync(Session session, byte[][] arguments, RespWriter reply)
    {
        byte[][] channels = arguments[2..];
        Check(session, channels);
        reply.Array(2 * channels.Length);
        for (int counted = 0; counted < channels.Length; )
        {
            Command[] probes =
            [
                .. channels
                    .Skip(counted)
                    .Take(MaxChannelsPerCount)
                    .Select(channel => new CountSubscribers(channel, this == Sharded)),
            ];
            PipelineOutcome outcome = await session.Services.SubscriberCounts.RunAsync(
                () => session.Pipelines.SendAsync(probes).AsTask(),
                static () =>
                    new PipelineOutcome(Result: null, Failure.NothingDone("too many clients count subscribers"))
            );

            PipelineResult result = outcome.Result ?? throw outcome.Failure!.ToException();
            foreach (CommandResult count in result.Results)
            {
                reply.Bulk(channels[counted]);
                reply.Raw(count.Reply);
                counted++;
            }
        }
    }

    private async ValueTask ListAsync(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(arguments.Length <= 3, Errors.UnknownSubcommand(arguments));
        byte[] pattern = arguments.ElementAtOrDefault(2) ?? "*"u8.ToArray();
        CommandContext.RequireNoError(Glob.Check(pattern));

        // Matching can be slow, so other connections run between the chunks.
        List<byte[]> channels = [];
        foreach (
            string[] names in session.Services.MessageRouter.SubscribedNames(kind).Chunk(CommandQueue.MaxCommandsAtOnce)
        )
        {
            await session.Services.YieldAsync();
            channels.AddRange(names.Select(Encoding.Latin1.GetBytes).Where(IsListed));
        }

        reply.Array(channels.Count);
        channels.ForEach(channel => reply.Bulk(channel));

        bool IsListed(byte[] channel) =>
            Channels.CheckChannel(session.User.Prefix, channel, isPattern: false) is null
            && Glob.Matches(pattern, channel);
    }

    private void Check(Session session, byte[][] names)
    {
        CommandContext.Require(
            names.Length <= Command.MaxKeys,
            $"ERR a command may have at most {Command.MaxKeys} channels"
        );
        Array.ForEach(names, name =>
            CommandContext.RequireNoError(Channels.CheckChannel(session.User.Prefix, name, isPattern: this == Patterns))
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
