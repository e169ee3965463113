using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.PubSub;
using Diststore.Server.Redis.Sessions;

namespace Diststore.Server.Redis.Handlers;

/// <summary>
/// The commands of one client that concern pushes: its subscriptions and CLIENT TRACKING. A command writes its replies,
/// or returns the failure. Not thread-safe.
/// </summary>
/// <param name="backend">The cluster.</param>
/// <param name="client">The connection.</param>
/// <param name="mailbox">The client's mailbox.</param>
/// <param name="replies">Receives the replies.</param>
internal sealed class PushCommands(Backend backend, IClient client, Mailbox mailbox, RespWriter replies)
{
    // The limit for the channels of PUBSUB NUMSUB, and for the prefixes of CLIENT TRACKING.
    private const int MaxNames = 64;

    public Mailbox Mailbox => mailbox;

    public bool IsSubscribed { get; private set; }

    /// <summary>Null while CLIENT TRACKING is off.</summary>
    public Tracking? Tracking { get; private set; }

    /// <summary>Executes PUBSUB.</summary>
    public async Task<Failure?> DescribeSubscriptionsAsync(byte[][] arguments)
    {
        byte[][] operands = arguments[2..];
        switch (Call.Option(arguments[1]))
        {
            case "NUMSUB" when operands.Length <= MaxNames:
                return await CountSubscribersAsync(operands, isSharded: false);
            case "SHARDNUMSUB" when operands.Length <= MaxNames:
                return await CountSubscribersAsync(operands, isSharded: true);
            case "CHANNELS" when operands.Length <= 1:
                return await ListChannelsAsync(operands, SubscriptionKind.Channel);
            case "SHARDCHANNELS" when operands.Length <= 1:
                return await ListChannelsAsync(operands, SubscriptionKind.ShardChannel);
            case "NUMPAT" when operands.Length == 0:
                replies.Integer(backend.Messages.SubscribedNames(SubscriptionKind.Pattern).Length);
                return null;
            default:
                return Errors.UnknownSubcommand(arguments);
        }
    }

    /// <summary>Executes the subcommands of CLIENT that concern tracking.</summary>
    public async Task<Failure?> TrackAsync(byte[][] arguments)
    {
        switch (Call.Option(arguments[1]))
        {
            case "TRACKING" when arguments.Length > 2:
                return await SetTrackingAsync(arguments);
            case "CACHING" when arguments.Length == 3 && Tracking is null:
                return "ERR CLIENT CACHING can be called only when the client is in tracking mode";
            // In Redis, CLIENT CACHING selects whether the next read is tracked. Here the command has no effect,
            // because all reads are tracked. The client only gets more invalidations than it needs.
            case "CACHING" when arguments.Length == 3:
                replies.Ok();
                return null;
            case "GETREDIR" when arguments.Length == 2:
                replies.Integer(Tracking?.RedirectSessionId ?? -1); // as in Redis, -1 means that tracking is off
                return null;
            default:
                return Errors.UnknownSubcommand(arguments);
        }
    }

    /// <summary>Ends all subscriptions and the tracking.</summary>
    public void Reset()
    {
        foreach (SubscriptionKind kind in Enum.GetValues<SubscriptionKind>())
        {
            backend.Messages.Unsubscribe(mailbox, names: [], kind);
        }

        IsSubscribed = false;
        StopTracking();
    }

    /// <summary>Executes SUBSCRIBE or a relative. The confirmations repeat the name of the command.</summary>
    public async Task<Failure?> SubscribeAsync(string command, SubscriptionKind kind, byte[][] channels)
    {
        if (CheckChannels(channels, arePatterns: kind == SubscriptionKind.Pattern) is { } refusal)
        {
            return refusal;
        }

        if (!client.TryBecomeSubscriber())
        {
            return Failure.MaxClients;
        }

        string[] names = [.. channels.Select(Encoding.Latin1.GetString)];
        Failure? failure = await backend.Messages.SubscribeAsync(mailbox, names, kind, confirm: (name, count) =>
            WriteConfirmation(command, name, count)
        );
        OnSubscriptionsChanged();
        return failure;
    }

    /// <summary>Executes UNSUBSCRIBE or a relative.</summary>
    public Task<Failure?> UnsubscribeAsync(string command, SubscriptionKind kind, byte[][] channels)
    {
        string[] names = [.. channels.Select(Encoding.Latin1.GetString)];
        List<Unsubscribed> removed = backend.Messages.Unsubscribe(mailbox, names, kind);

        // The waiting messages go first. After the last confirmation, a RESP2 client would mistake them for replies.
        mailbox.MoveTo(replies, maxBytes: int.MaxValue);
        foreach (Unsubscribed subscription in removed)
        {
            WriteConfirmation(command, subscription.Name, subscription.Remaining);
        }

        OnSubscriptionsChanged();
        return Task.FromResult<Failure?>(null);
    }

    private Failure? CheckChannels(byte[][] names, bool arePatterns)
    {
        if (names.Length > Command.MaxKeys)
        {
            return $"ERR a command may have at most {Command.MaxKeys} channels";
        }

        foreach (byte[] name in names)
        {
            if (Channels.CheckChannel(client.AllowedKeyPrefix, name, arePatterns) is { } error)
            {
                return Failure.OfCheck(error);
            }
        }

        return null;
    }

    // Confirms that one subscription has begun or ended.
    private void WriteConfirmation(string command, string? channelOrPattern, int subscriptionCount)
    {
        // Writes only the header of a push: its type marker and the number of elements. The three elements follow.
        replies.Push(head: "3\r\n"u8, tail: []);
        replies.Bulk(command);
        replies.Latin1BulkOrNull(channelOrPattern);
        replies.Integer(subscriptionCount);
    }

    private void OnSubscriptionsChanged()
    {
        IsSubscribed = Enum.GetValues<SubscriptionKind>().Any(kind => backend.Messages.CountNames(mailbox, kind) > 0);

        // Confirmations count against the memory limit, like other pushes. Otherwise each client that does not read
        // could keep megabytes beyond the limit.
        if (!client.TryHoldReplies(replies.Length))
        {
            mailbox.Close();
        }
    }

    private async Task<Failure?> CountSubscribersAsync(byte[][] channels, bool isSharded)
    {
        if (CheckChannels(channels, arePatterns: false) is { } error)
        {
            return error;
        }

        PublishOutcome outcome = await backend.Messages.CountSubscribersAsync(channels, isSharded);
        if (outcome.Receivers is null)
        {
            return outcome.Failure;
        }

        replies.Array(2 * channels.Length); // each channel is followed by its number of subscribers
        foreach ((byte[] channel, int count) in channels.Zip(outcome.Receivers))
        {
            replies.Bulk(channel);
            replies.Integer(count);
        }

        return null;
    }

    private async Task<Failure?> ListChannelsAsync(byte[][] operands, SubscriptionKind kind)
    {
        byte[] pattern = operands.Length > 0 ? operands[0] : "*"u8.ToArray();
        if (Glob.Check(pattern) is { } error)
        {
            return error;
        }

        // Matching can be slow, so other connections run between the chunks.
        List<byte[]> channels = [];
        foreach (string[] names in backend.Messages.SubscribedNames(kind).Chunk(CommandQueue.MaxCommandsAtOnce))
        {
            await client.YieldAsync();
            channels.AddRange(names.Select(Encoding.Latin1.GetBytes).Where(IsListed));
        }

        if (
            !client.TryHoldReplies(
                replies.Length + channels.Sum(static name => Command.ArgumentOverheadBytes + name.Length)
            )
        )
        {
            return Failure.NoMemory;
        }

        replies.Array(channels.Count);
        channels.ForEach(channel => replies.Bulk(channel));
        return null;

        bool IsListed(byte[] channel) =>
            Channels.CheckChannel(client.AllowedKeyPrefix, channel, isPattern: false) is null
            && Glob.Matches(pattern, channel);
    }

    // CLIENT TRACKING ON|OFF [options]
    private async Task<Failure?> SetTrackingAsync(byte[][] arguments)
    {
        TrackingOptions? options = ParseTrackingOptions(arguments);
        string mode = Call.Option(arguments[2]);
        if (options is null || mode is not ("ON" or "OFF"))
        {
            return Errors.Syntax;
        }

        if (mode == "OFF")
        {
            StopTracking();
            replies.Ok();
            return null;
        }

        Failure? error = CheckTrackingOptions(options);
        if (error is not null)
        {
            return error;
        }

        if (!client.TryBecomeSubscriber())
        {
            return Failure.MaxClients;
        }

        // BCAST without a prefix tracks all keys.
        bool tracksAllKeys = options.IsBroadcast && options.Prefixes.Count == 0;
        string[] prefixes = tracksAllKeys ? [""] : [.. options.Prefixes];
        Tracking tracking = Tracking ?? new Tracking(mailbox, options.IsBroadcast);
        error = await backend.Tracker.AddAsync(tracking, prefixes, (int)options.Redirect);
        if (error is null)
        {
            Tracking = tracking;
            replies.Ok();
        }

        return error;
    }

    // Returns null for a syntax error.
    private static TrackingOptions? ParseTrackingOptions(byte[][] arguments)
    {
        long redirect = 0;
        bool isBroadcast = false;
        List<string> prefixes = [];
        // The options begin after the three arguments CLIENT, TRACKING, and ON or OFF.
        for (int i = 3; i < arguments.Length; i++)
        {
            bool hasValue = i + 1 < arguments.Length;
            switch (Call.Option(arguments[i]))
            {
                case "REDIRECT" when hasValue && Numbers.TryParse(arguments[i + 1], out redirect):
                    i++;
                    break;
                case "PREFIX" when hasValue:
                    i++;
                    prefixes.Add(Encoding.Latin1.GetString(arguments[i]));
                    break;
                case "BCAST":
                    isBroadcast = true;
                    break;
                case "OPTIN" or "OPTOUT" or "NOLOOP": // accepted and ignored
                    break;
                default:
                    return null;
            }
        }

        return new TrackingOptions(redirect, isBroadcast, prefixes);
    }

    private string? CheckTrackingOptions(TrackingOptions options)
    {
        List<string> prefixes = options.Prefixes;
        if (prefixes.Count > 0 && !options.IsBroadcast)
        {
            return "ERR PREFIX option requires BCAST mode to be enabled";
        }

        if (prefixes.Count > MaxNames || prefixes.Exists(static prefix => prefix.Length > KeyRules.MaxBytes))
        {
            return $"ERR at most {MaxNames} prefixes of at most {KeyRules.MaxBytes} bytes are allowed";
        }

        if (options.Redirect == 0 && replies.Protocol == 2)
        {
            return "ERR CLIENT TRACKING needs HELLO 3, or the option REDIRECT";
        }

        if (options.Redirect != 0 && !CanRedirectTo(options.Redirect))
        {
            return "ERR The client ID you want redirect to does not exist in this process, "
                + $"or has not subscribed to {KeyTracker.Channel}";
        }

        if (Tracking is not null && Tracking.IsBroadcast != options.IsBroadcast)
        {
            return "ERR You can't switch BCAST mode on/off before disabling tracking for this client";
        }

        return null;
    }

    // The access tokens of both clients must allow the same prefix of keys. Otherwise the target of the redirect would
    // see keys that its own access token does not allow.
    private bool CanRedirectTo(long sessionId)
    {
        Mailbox? target = backend.Messages.FindSubscriber(KeyTracker.Channel, int.CreateSaturating(sessionId));
        return target is not null && target.Client.AllowedKeyPrefix == client.AllowedKeyPrefix;
    }

    private void StopTracking()
    {
        if (Tracking is not null)
        {
            backend.Tracker.Remove(Tracking);
            Tracking = null;
        }
    }

    private sealed record TrackingOptions(long Redirect, bool IsBroadcast, List<string> Prefixes);
}
