using System.Text;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Access;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>
/// The subcommands of CLIENT that describe or close the connections of this process. They read other sessions without a
/// lock, so their figures can be slightly old.
/// </summary>
internal static class ClientCommands
{
    public static readonly SessionCommandSpec[] Specs =
    [
        new("client|info", 2, static (session, _, reply) => reply.Verbatim(Describe(session))),
        new("client|list", -2, List, Setup),
        new("client|kill", -3, Kill, Setup | Admin | NoMulti),
        new("client|unblock", -3, Unblock, Setup | Admin | NoMulti),
    ];

    private static void List(Session session, byte[][] arguments, RespWriter reply)
    {
        string[] words = Array.ConvertAll(arguments, Errors.ToShortText);
        IEnumerable<Session> sessions = session.Services.Sessions.Values.Where(other =>
            session.User.MaySee(other.User)
        );
        sessions = words.ElementAtOrDefault(2)?.ToUpperInvariant() switch
        {
            null => sessions,
            "TYPE" when words.Length == 4 => sessions.Where(other => Matches(other, "TYPE", words[3])),
            "ID" => sessions.IntersectBy(words[3..], static other => $"{other.Id}"),
            _ => throw new CommandException(Errors.Syntax),
        };
        reply.Verbatim(string.Concat(sessions.OrderBy(static other => other.Id).Select(Describe)));
    }

    // The fields with a fixed 0 describe buffers that only Redis has. redis-py fails without these fields.
    private static string Describe(Session session)
    {
        SessionSettings settings = session.Settings;
        return $"id={session.Id} addr={session.Peer.Address} laddr={session.Peer.LocalAddress} name={settings.Name} "
            + $"age={SecondsSince(session.ConnectedAt)} idle={SecondsSince(session.ReceivedAt)} "
            + $"flags={FlagOf(session)} "
            + $"db={settings.Database} sub={Count(SubscriptionKind.Channel)} psub={Count(SubscriptionKind.Pattern)} "
            + $"ssub={Count(SubscriptionKind.ShardChannel)} multi={session.Multi?.QueuedCommands?.Count ?? -1} "
            + $"qbuf={session.WaitingBytes} qbuf-free=0 argv-mem=0 obl=0 oll=0 omem={session.Replies.Length} "
            + $"tot-mem={session.HeldBytes} cmd={session.LastCommand?.Name ?? "NULL"} user={AuditLog.EncodeName(session.User.Name)} "
            + $"resp={session.Replies.Protocol} lib-name={settings.LibraryName} lib-ver={settings.LibraryVersion}\n";

        int Count(SubscriptionKind kind) =>
            session.Mailbox is { } mailbox ? session.Services.MessageRouter.CountNames(mailbox, kind) : 0;

        long SecondsSince(long timestamp) => (long)session.Services.Cluster.Time.GetElapsedTime(timestamp).TotalSeconds;
    }

    private static char FlagOf(Session session) =>
        session switch
        {
            _ when session.Services.Waiters.IsBlocked(session.Id) => 'b',
            { IsSubscribed: true } => 'P',
            { IsMonitor: true } => 'O',
            { Multi: not null } => 'x',
            _ => 'N',
        };

    private static bool Matches(Session session, string filter, string value) =>
        filter switch
        {
            "ID" => value == $"{session.Id}",
            "ADDR" => value == $"{session.Peer.Address}",
            "LADDR" => value == $"{session.Peer.LocalAddress}",
            "USER" => value == session.User.Name,
            _ => Ascii.EqualsIgnoreCase(value, session.IsSubscribed ? "pubsub" : "normal"),
        };

    private static void Kill(Session session, byte[][] arguments, RespWriter reply)
    {
        string[] words = Array.ConvertAll(arguments[2..], Errors.ToShortText);
        if (words is [string address])
        {
            CommandContext.Require(Kill(session, ["ADDR", address, "SKIPME", "no"]) > 0, "ERR No such client");
            reply.Ok();
        }
        else
        {
            reply.Integer(Kill(session, words));
        }
    }

    private static int Kill(Session session, string[] words)
    {
        var filters = new Dictionary<string, string>();
        foreach (string[] pair in words.Chunk(2))
        {
            string filter = pair[0].ToUpperInvariant();
            CommandContext.RequireSyntax(
                pair.Length == 2 && filter is "ID" or "ADDR" or "LADDR" or "USER" or "TYPE" or "SKIPME"
            );
            filters[filter] = pair[1];
        }

        bool includesCaller = filters.Remove("SKIPME", out string? skipMe) && Ascii.EqualsIgnoreCase(skipMe, "no");
        Session[] killed =
        [
            .. session.Services.Sessions.Values.Where(other =>
                (includesCaller || other != session) && filters.All(filter => Matches(other, filter.Key, filter.Value))
            ),
        ];
        foreach (Session other in killed)
        {
            session.Services.Sessions.TryRemove(other.Id, out _);
            if (other == session)
            {
                session.IsClosing = true; // the client still gets this reply
            }
            else
            {
                other.ForceDisconnect();
            }
        }

        return killed.Length;
    }

    private static void Unblock(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.RequireSyntax(arguments.Length <= 4);
        string reason = arguments.Length == 4 ? CommandContext.Option(arguments[3]) : "TIMEOUT";
        CommandContext.Require(reason is "TIMEOUT" or "ERROR", "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        CommandContext.Require(Numbers.TryParse(arguments[2], out long id), Errors.NotAnInteger);
        reply.Integer(session.Services.Waiters.TryUnblock(id, withError: reason == "ERROR"));
    }
}
