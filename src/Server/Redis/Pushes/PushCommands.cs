using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Pushes;

/// <summary>
/// The commands of one client that concern pushes: its subscriptions and CLIENT TRACKING. Not thread-safe.
/// </summary>
/// <param name="backend">The cluster.</param>
/// <param name="mailbox">The client's mailbox.</param>
/// <param name="replies">Receives the replies.</param>
internal sealed class PushCommands(Backend backend, Mailbox mailbox, RespWriter replies)
{
    // The channels of PUBSUB NUMSUB, and the prefixes of CLIENT TRACKING.
    private const int MaxNames = 64;

    private int _subscriptions;

    public Mailbox Mailbox => mailbox;

    public bool IsSubscribed => _subscriptions > 0;

    /// <summary>Null while CLIENT TRACKING is off.</summary>
    public Tracking? Tracking { get; private set; }

    /// <summary>Returns whether a command is one of these.</summary>
    public static bool Has(CommandInfo info, byte[][] arguments) =>
        info.Kind == CommandKind.Listen
        || (
            info.Name == "client"
            && arguments.Length > 1
            && Call.Option(arguments[1]) is "TRACKING" or "CACHING" or "GETREDIR"
        );

    /// <summary>Returns the error if a client may not use a channel or a pattern, or null.</summary>
    public static string? Check(IClient client, byte[] name, bool isPattern) =>
        !(isPattern ? Glob.PrefixOf(name) : name).StartsWith(Encoding.UTF8.GetBytes(client.Prefix))
            ? $"NOPERM this token is only for channels that begin with '{client.Prefix}'"
        : isPattern ? Glob.Check(name)
        : name.Length > MessageRouter.MaxChannelBytes
            ? $"ERR a channel may have at most {MessageRouter.MaxChannelBytes} bytes"
        : null;

    /// <summary>Executes a command. Writes its replies, or returns the error.</summary>
    public async Task<string?> ExecuteAsync(string name, byte[][] arguments)
    {
        string[] names = [.. arguments.Skip(1).Select(Encoding.Latin1.GetString)];
        bool arePatterns = name[0] == 'p';
        switch (name, arguments.Length > 1 ? Call.Option(arguments[1]) : "", arguments.Length)
        {
            case ("subscribe" or "psubscribe", _, _):
                string? error = FindError(arguments[1..], arePatterns)
                    ?? BecomeSubscriber()
                    ?? await backend.Messages.SubscribeAsync(mailbox, names, arePatterns, (one, count) =>
                        Confirm(name, one, count)
                    );
                HoldConfirmations();
                return error;
            case ("unsubscribe" or "punsubscribe", _, _):
                List<(string? Name, int Count)> removed = backend.Messages.Unsubscribe(mailbox, names, arePatterns);
                // After the last confirmation, a client of RESP2 would take a message for a reply.
                mailbox.MoveTo(replies, int.MaxValue);
                removed.ForEach(one => Confirm(name, one.Name, one.Count));
                HoldConfirmations();
                return null;
            case ("pubsub", "NUMSUB", <= 2 + MaxNames):
                return FindError(arguments[2..], arePatterns: false) ?? await CountAsync(arguments[2..]);
            case ("pubsub", "CHANNELS", <= 3):
                return await ListAsync(arguments.Length == 3 ? arguments[2] : [(byte)'*']);
            case ("pubsub", "NUMPAT", 2):
                replies.Integer(backend.Messages.Names(arePatterns: true).Length);
                return null;
            case ("client", "TRACKING", > 2):
                return await TrackAsync(arguments) ?? Ok();
            case ("client", "CACHING", 3): // all reads are tracked, which only causes more invalidations
                return Tracking is null
                    ? "ERR CLIENT CACHING can be called only when the client is in tracking mode"
                    : Ok();
            case ("client", "GETREDIR", 2):
                replies.Integer(Tracking?.Redirect ?? -1);
                return null;
            default:
                return Errors.UnknownSubcommand(arguments);
        }
    }

    /// <summary>Ends all subscriptions and the tracking.</summary>
    public void Reset()
    {
        backend.Messages.Unsubscribe(mailbox, [], arePatterns: false);
        backend.Messages.Unsubscribe(mailbox, [], arePatterns: true);
        _subscriptions = 0;
        StopTracking();
    }

    private string? FindError(byte[][] names, bool arePatterns) =>
        names.Length > Command.MaxKeys
            ? $"ERR a command may have at most {Command.MaxKeys} channels"
            : names
                .Select(name => Check(mailbox.Client, name, arePatterns))
                .FirstOrDefault(static error => error is not null);

    private string? BecomeSubscriber() => mailbox.Client.TryBecomeSubscriber() ? null : Errors.MaxClients;

    private void Confirm(string command, string? name, int count)
    {
        _subscriptions = count;
        replies.Push("3\r\n"u8, []);
        replies.Bulk(command);
        replies.Item(name);
        replies.Integer(count);
    }

    // Confirmations need memory as other pushes do.
    // Otherwise each client that does not read could keep megabytes beyond the limit.
    private void HoldConfirmations()
    {
        if (!mailbox.Client.TryHoldReplies(replies.Length))
        {
            mailbox.Close();
        }
    }

    private string? Ok()
    {
        replies.Ok();
        return null;
    }

    private async Task<string?> CountAsync(byte[][] channels)
    {
        (int[]? counts, string? error) = await backend.Messages.CountAsync(channels);
        if (counts is null)
        {
            return error;
        }

        replies.Array(2 * channels.Length);
        foreach ((byte[] channel, int count) in channels.Zip(counts))
        {
            replies.Bulk(channel);
            replies.Integer(count);
        }

        return null;
    }

    private async Task<string?> ListAsync(byte[] pattern)
    {
        if (Glob.Check(pattern) is { } error)
        {
            return error;
        }

        var matching = new List<byte[]>();
        foreach (string[] some in backend.Messages.Names(arePatterns: false).Chunk(Pipeline.MaxCommandsAtOnce))
        {
            await mailbox.Client.YieldAsync();
            matching.AddRange(
                some.Select(Encoding.Latin1.GetBytes)
                    .Where(name => Check(mailbox.Client, name, false) is null && Glob.Matches(pattern, name))
            );
        }

        if (
            !mailbox.Client.TryHoldReplies(
                replies.Length + matching.Sum(static name => name.Length + Command.ArgumentOverheadBytes)
            )
        )
        {
            return Errors.NoMemory;
        }

        replies.Array(matching.Count);
        matching.ForEach(name => replies.Bulk(name));
        return null;
    }

    private async Task<string?> TrackAsync(byte[][] arguments)
    {
        (long redirect, bool isBroadcast, List<string> prefixes) = (0, false, []);
        for (int i = 3; i < arguments.Length; i++)
        {
            switch (Call.Option(arguments[i]), i + 1 < arguments.Length)
            {
                case ("REDIRECT", true) when Numbers.TryParse(arguments[++i], out redirect):
                case ("OPTIN" or "OPTOUT" or "NOLOOP", _):
                    break;
                case ("PREFIX", true):
                    prefixes.Add(Encoding.Latin1.GetString(arguments[++i]));
                    break;
                case ("BCAST", _):
                    isBroadcast = true;
                    break;
                default:
                    return Errors.Syntax;
            }
        }

        string? error = Call.Option(arguments[2]) switch
        {
            "OFF" => null,
            not "ON" => Errors.Syntax,
            _ when prefixes.Count > 0 && !isBroadcast => "ERR PREFIX option requires BCAST mode to be enabled",
            _ when prefixes.Count > MaxNames || prefixes.Exists(static prefix => prefix.Length > KeyRules.MaxBytes) =>
                $"ERR at most {MaxNames} prefixes of at most {KeyRules.MaxBytes} bytes are allowed",
            _ when redirect == 0 && replies.Protocol == 2 =>
                "ERR CLIENT TRACKING needs HELLO 3, or the option REDIRECT",
            _ when redirect != 0
                    && backend.Messages.Find(KeyTracker.Channel, int.CreateSaturating(redirect))?.Client.Prefix
                        != mailbox.Client.Prefix =>
                $"ERR The client ID you want redirect to does not exist in this process, or has not subscribed to {KeyTracker.Channel}",
            _ when Tracking?.IsBroadcast == !isBroadcast =>
                "ERR You can't switch BCAST mode on/off before disabling tracking for this client",
            _ => null,
        };
        if (error is null && Call.Option(arguments[2]) == "ON")
        {
            Tracking tracking = Tracking ?? new Tracking(mailbox, isBroadcast);
            string[] names = isBroadcast && prefixes.Count == 0 ? [""] : [.. prefixes];
            error = BecomeSubscriber() ?? await backend.Tracker.AddAsync(tracking, names, (int)redirect);
            Tracking = error is null ? tracking : Tracking;
        }
        else if (error is null)
        {
            StopTracking();
        }

        return error;
    }

    private void StopTracking()
    {
        if (Tracking is not null)
        {
            backend.Tracker.Remove(Tracking);
            Tracking = null;
        }
    }
}
