using System.Text;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.PubSub;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Handlers;

/// <summary>
/// Executes one subcommand of CLIENT that describes or ends connections of this process. It reads other sessions
/// without a lock, so their figures can be slightly old.
/// </summary>
internal sealed class ClientCommands(Session session, Backend backend, IClient client, RespWriter reply)
{
    private IEnumerable<Session> Visible =>
        backend.Sessions.Values.Where(other => Owner.Of(other.Connection).IsVisibleTo(client));

    /// <summary>Returns whether this class executes the subcommand.</summary>
    public static bool Has(byte[][] arguments) => Call.Option(arguments[1]) is "INFO" or "LIST" or "KILL" or "UNBLOCK";

    /// <summary>Writes the reply, or returns the failure.</summary>
    public Failure? Execute(byte[][] arguments)
    {
        string[] words = Array.ConvertAll(arguments, Errors.ToShortText);
        string option = arguments.Length > 2 ? Call.Option(arguments[2]) : "";
        switch (Call.Option(arguments[1]))
        {
            case "INFO" when words.Length == 2:
                return List([session]);
            case "LIST" when words.Length == 2:
                return List(Visible);
            case "LIST" when words.Length == 4 && option == "TYPE":
                return List(Visible.Where(other => Matches(other, option, words[3])));
            case "LIST" when option == "ID":
                return List(Visible.IntersectBy(words[3..], static other => $"{other.Server.Id}"));
            case "KILL" or "UNBLOCK" when client.Rights != Rights.Admin:
                return Failure.NoAdmin;
            case "KILL" when words.Length == 3:
                return KillByAddress(words[2]);
            case "KILL" when words.Length > 3 && int.IsEvenInteger(words.Length):
                return KillByFilters(words[2..]);
            case "UNBLOCK" when words.Length is 3 or 4:
                return Unblock(id: words[2], words.Length == 4 ? Call.Option(arguments[3]) : "TIMEOUT");
            default:
                return Errors.Syntax;
        }
    }

    private Failure? List(IEnumerable<Session> sessions)
    {
        string text = string.Concat(sessions.OrderBy(static other => other.Server.Id).Select(Describe));
        if (!client.TryHoldReplies(reply.Length + text.Length))
        {
            return Failure.NoMemory;
        }

        reply.Verbatim(text);
        return null;
    }

    // The fields with a fixed 0 describe buffers that only Redis has. redis-py fails without these fields.
    private string Describe(Session other)
    {
        ServerCommands state = other.Server;
        IClient connection = other.Connection;
        int replyBytes = other.Replies.Length;
        return $"id={state.Id} addr={connection.Address} laddr={connection.LocalAddress} "
            + $"name={Encoding.ASCII.GetString(state.ClientName)} age={SecondsSince(state.ConnectedAt)} "
            + $"idle={SecondsSince(Math.Max(state.ConnectedAt, connection.ReceivedAt))} flags={FlagOf(other)} "
            + $"db={state.Database} sub={Count(SubscriptionKind.Channel)} psub={Count(SubscriptionKind.Pattern)} "
            + $"ssub={Count(SubscriptionKind.ShardChannel)} multi={other.QueuedCommands} qbuf={other.WaitingBytes} "
            + $"qbuf-free=0 argv-mem=0 obl=0 oll=0 omem={replyBytes} tot-mem={other.HeldBytes + replyBytes} "
            + $"cmd={other.LastCommand?.Name ?? "NULL"} user={connection.UserName} resp={other.Replies.Protocol} "
            + $"{state.Library}\n";

        int Count(SubscriptionKind kind) =>
            other.ExistingPushes is { } pushes ? backend.Messages.CountNames(pushes.Mailbox, kind) : 0;
    }

    private long SecondsSince(long timestamp) => (long)backend.Cluster.Time.GetElapsedTime(timestamp).TotalSeconds;

    private char FlagOf(Session other) =>
        other switch
        {
            _ when backend.Waiters.IsBlocked(other.Server.Id) => 'b',
            { ExistingPushes.IsSubscribed: true } => 'P',
            { QueuedCommands: >= 0 } => 'x',
            _ => 'N',
        };

    private bool Matches(Session other, string filter, string value) =>
        filter switch
        {
            "ID" => value == $"{other.Server.Id}",
            "ADDR" => value == other.Connection.Address,
            "LADDR" => value == other.Connection.LocalAddress,
            "USER" => value == other.Connection.UserName,
            "TYPE" => Ascii.EqualsIgnoreCase(value, other.ExistingPushes?.IsSubscribed == true ? "pubsub" : "normal"),
            _ => other != session || Ascii.EqualsIgnoreCase(value, "no"), // SKIPME
        };

    private Failure? KillByAddress(string address)
    {
        if (Kill(other => other.Connection.Address == address) == 0)
        {
            return "ERR No such client";
        }

        reply.Ok();
        return null;
    }

    private Failure? KillByFilters(string[] words)
    {
        var filters = new Dictionary<string, string> { ["SKIPME"] = "yes" };
        foreach (string[] pair in words.Chunk(2))
        {
            string filter = pair[0].ToUpperInvariant();
            if (filter is not ("ID" or "ADDR" or "LADDR" or "USER" or "TYPE" or "SKIPME"))
            {
                return Errors.Syntax;
            }

            filters[filter] = pair[1];
        }

        reply.Integer(Kill(other => filters.All(filter => Matches(other, filter.Key, filter.Value))));
        return null;
    }

    private int Kill(Func<Session, bool> matches)
    {
        Session[] killed = [.. Visible.Where(matches)];
        foreach (Session other in killed)
        {
            backend.Sessions.TryRemove(other.Server.Id, out _);
            if (other == session)
            {
                session.Close(); // the client still gets this reply
            }
            else
            {
                other.Connection.Disconnect();
            }
        }

        return killed.Length;
    }

    private Failure? Unblock(string id, string reason)
    {
        if (reason is not ("TIMEOUT" or "ERROR"))
        {
            return "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR";
        }

        if (!Numbers.TryParse(Encoding.Latin1.GetBytes(id), out long _))
        {
            return Errors.NoInteger;
        }

        Session? blocked = Visible.FirstOrDefault(other => Matches(other, "ID", id));
        reply.Integer(blocked is not null && backend.Waiters.TryUnblock(blocked.Server.Id, reason == "ERROR"));
        return null;
    }
}
