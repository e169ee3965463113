using System.Collections.Frozen;
using System.Diagnostics.Metrics;
using System.Reflection;
using Diststore.Cluster.Context;
using Diststore.Contracts;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Microsoft.Extensions.Logging;

namespace Diststore.Grains;

/// <summary>
/// Returns whether an <c>Authorization</c> header has an access token that this node accepts as an administrator's.
/// </summary>
public delegate bool OperatorCheck(string? authorization);

/// <summary>
/// Decides which caller may call which grain method. A gateway may call only the interfaces for gateways, and needs an
/// administrator's access token for a method with <see cref="OperatorCallAttribute"/>. A node may call every method,
/// but only the registry may announce a view.
/// </summary>
/// <remarks>
/// The sender writes its own id into each message, so a forged message can pass this filter. The main protection is the
/// handshake, which accepts a connection only if the other side has the secret key for that port.
/// </remarks>
internal sealed partial class CallerFilter(
    NodeSettings settings,
    EventRecorder events,
    ILogger<CallerFilter> logger,
    OperatorCheck? operatorCheck = null,
    IMeterFactory? meters = null
) : IIncomingGrainCallFilter
{
    /// <summary>The name of the meter.</summary>
    public const string MeterName = "Diststore.Calls";

    private const int MaxLoggedMethods = 100;

    // The calls that a gateway may make, with true for those that need an administrator's access token. One table
    // answers both questions, so a call that moves to an unlisted interface is refused.
    private static readonly FrozenDictionary<MethodInfo, bool> GatewayCalls = new[]
    {
        typeof(INodeGrain),
        typeof(INodeEntries),
        typeof(IAdminGrain),
        typeof(INodeAdmin),
        typeof(IMembersGrain),
    }
        .SelectMany(static type => type.GetMethods())
        .ToFrozenDictionary(static call => call, static call => call.IsDefined(typeof(OperatorCallAttribute)));

    private readonly Counter<long>? _refusedCalls = CreateCounter(meters, settings.Name);

    private readonly HashSet<string> _loggedMethods = []; // guarded by itself

    /// <summary>Passes a call on, or refuses it.</summary>
    public Task Invoke(IIncomingGrainCallContext context)
    {
        // The access token travels in Orleans' request context. Take also removes the token from there. Otherwise the
        // called grain would pass the token on with its own calls.
        string? authorization = OperatorToken.Take();
        bool isGateway = IsGateway(context.SourceId);
        bool mayCall = isGateway ? MayGatewayCall(context) : MayNodeCall(context);
        if (!mayCall)
        {
            return Refuse(context);
        }

        if (isGateway && GatewayCalls.GetValueOrDefault(context.InterfaceMethod) && !IsAdmin(authorization))
        {
            return RefuseToken();
        }

        return context.Invoke();
    }

    private static bool IsGateway(GrainId? caller)
    {
        if (caller is not { } id || !id.IsClient())
        {
            return false;
        }

        // Nodes call from an Orleans client too: the one that Orleans hosts in each silo.
        bool isNode = id.Key.AsSpan().StartsWith(OrleansInternals.HostedClientPrefix);
        return !isNode;
    }

    private static bool MayGatewayCall(IIncomingGrainCallContext context)
    {
        // Only nodes may use a relay. The check of the interface would not suffice, because RelayGrain implements
        // INodeAdmin and INodeEntries.
        if (context.Grain is RelayGrain)
        {
            return false;
        }

        MethodInfo call = context.InterfaceMethod;
        return GatewayCalls.ContainsKey(call) || IsOrleansClientInterface(call.DeclaringType!);
    }

    private static bool MayNodeCall(IIncomingGrainCallContext context)
    {
        if (IsAnnouncement(context))
        {
            return context.SourceId == MasterRegistryGrain.Id;
        }

        return true;
    }

    // A gateway is an Orleans client, and Orleans itself calls these interfaces from every client.
    private static bool IsOrleansClientInterface(Type type) =>
        type.FullName == OrleansInternals.ManifestInterface
        || type.FullName == OrleansInternals.CancellationInterface
        || type.FullName == OrleansInternals.TestInterface;

    private static bool IsAnnouncement(IIncomingGrainCallContext context) =>
        context.InterfaceMethod.DeclaringType == typeof(IPeer) && context.MethodName == nameof(IPeer.AnnounceAsync);

    private static Task RefuseToken() =>
        Task.FromException(
            new OperatorRefusedException("the nodes do not accept this access token for an administrative request")
        );

    private bool IsAdmin(string? authorization) => operatorCheck is not null && operatorCheck(authorization);

    private Task Refuse(IIncomingGrainCallContext context)
    {
        string call = $"{context.InterfaceMethod.DeclaringType!.Name}.{context.MethodName}";
        _refusedCalls?.Add(1, NodeMeters.TagOf(settings.Name));

        // Log only the first refusal of each method. Otherwise a caller could flood the log.
        lock (_loggedMethods)
        {
            if (_loggedMethods.Count < MaxLoggedMethods && _loggedMethods.Add(call))
            {
                LogRefused(call, context.SourceId);
                events.CallRefused(call);
            }
        }

        return Task.FromException(new UnauthorizedAccessException($"{call} is not for this caller"));
    }

    // The counter begins at zero. Otherwise a rate would miss the first refusal.
    private static Counter<long>? CreateCounter(IMeterFactory? meters, string node)
    {
        Counter<long>? counter = meters
            ?.CreateFor(node, MeterName)
            .CreateCounter<long>("diststore.calls.refused", description: "Calls that their caller may not make.");
        counter?.Add(0, NodeMeters.TagOf(node));
        return counter;
    }

    [LoggerMessage(
        2050,
        LogLevel.Warning,
        "Refused {Call}, which this caller may not call: {Caller}. Further calls of it are only counted"
    )]
    private partial void LogRefused(string call, GrainId? caller);
}
