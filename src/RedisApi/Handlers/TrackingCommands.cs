using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.PubSub;
using Diststore.RedisApi.Sessions;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>CLIENT TRACKING and related commands.</summary>
internal static class TrackingCommands
{
    private const int MaxPrefixes = 64;

    public static readonly SessionCommandSpec[] Specs =
    [
        new("client|tracking", -3, Setup | NoMulti, TrackAsync),
        new("client|caching", 3, SetCaching),
        new("client|getredir", 2, static (session, _, reply) =>
            reply.Integer(session.Tracking?.RedirectSessionId ?? -1)
        ),
    ];

    // In Redis, it selects whether the next read is tracked. Here all reads are, so the client gets more invalidations.
    private static void SetCaching(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(
            session.Tracking is not null,
            "ERR CLIENT CACHING can be called only when the client is in tracking mode"
        );
        reply.Ok();
    }

    // CLIENT TRACKING ON|OFF [options]
    private static async ValueTask TrackAsync(Session session, byte[][] arguments, RespWriter reply)
    {
        TrackingOptions options = ReadOptions(arguments);
        string mode = CommandContext.Option(arguments[2]);
        CommandContext.RequireSyntax(mode is "ON" or "OFF");
        if (mode == "OFF")
        {
            session.StopTracking();
            reply.Ok();
            return;
        }

        Check(session, options);
        session.BecomeSubscriber();
        Mailbox? target = FindTarget(session, options.Redirect);

        // BCAST without a prefix tracks all keys.
        string[] prefixes = options is { IsBroadcast: true, Prefixes: [] } ? [""] : [.. options.Prefixes];
        Tracking tracking = session.Tracking ?? new Tracking(session.OpenMailbox(), options.IsBroadcast);
        Failure? failure = await session.Services.Tracker.AddAsync(tracking, prefixes, options.Redirect, target);
        CommandContext.RequireNoError(failure?.Text);
        tracking.IsNoLoop = options.IsNoLoop;
        session.Tracking = tracking;
        reply.Ok();
    }

    private static TrackingOptions ReadOptions(byte[][] arguments)
    {
        long redirect = 0;
        bool isBroadcast = false;
        bool isNoLoop = false;
        List<string> prefixes = [];
        // The options begin after the three arguments CLIENT, TRACKING, and ON or OFF.
        for (int i = 3; i < arguments.Length; i++)
        {
            bool hasValue = i + 1 < arguments.Length;
            switch (CommandContext.Option(arguments[i]))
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
                case "NOLOOP":
                    isNoLoop = true;
                    break;
                case "OPTIN" or "OPTOUT": // accepted and ignored
                    break;
                default:
                    throw new CommandException(Errors.Syntax);
            }
        }

        return new TrackingOptions(redirect, isBroadcast, isNoLoop, prefixes);
    }

    private static void Check(Session session, TrackingOptions options)
    {
        List<string> prefixes = options.Prefixes;
        CommandContext.Require(
            prefixes is [] || options.IsBroadcast,
            "ERR PREFIX option requires BCAST mode to be enabled"
        );
        CommandContext.Require(
            prefixes.Count <= MaxPrefixes && prefixes.TrueForAll(static prefix => prefix.Length <= KeyRules.MaxBytes),
            $"ERR at most {MaxPrefixes} prefixes of at most {KeyRules.MaxBytes} bytes are allowed"
        );
        CommandContext.Require(
            options.Redirect != 0 || session.Replies.Protocol == 3,
            "ERR CLIENT TRACKING needs HELLO 3, or the option REDIRECT"
        );

        CommandContext.Require(
            session.Tracking is null || session.Tracking.IsBroadcast == options.IsBroadcast,
            "ERR You can't switch BCAST mode on/off before disabling tracking for this client"
        );
    }

    // Returns the mailbox that gets the invalidations in RESP3, or null if they go to a subscriber.
    private static Mailbox? FindTarget(Session session, long redirect)
    {
        if (redirect == 0)
        {
            return session.OpenMailbox();
        }

        if (session.Services.Sessions.GetValueOrDefault(redirect)?.OpenForRedirect(session.User) is { } target)
        {
            return target;
        }

        // Both access tokens must have the same prefix. Otherwise the subscriber would see keys that its token does not
        // allow.
        Mailbox? subscriber = session.Services.MessageRouter.FindSubscriber(KeyTracker.Channel, redirect);
        CommandContext.Require(
            subscriber?.Readable == session.User.Keys.Readable,
            "ERR The client ID you want redirect to does not exist in this process, "
                + $"or neither uses RESP3 with the same access token nor has subscribed to {KeyTracker.Channel}"
        );
        return null;
    }

    private sealed record TrackingOptions(long Redirect, bool IsBroadcast, bool IsNoLoop, List<string> Prefixes);
}
