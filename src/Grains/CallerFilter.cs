using System.Collections.Frozen;
using System.Diagnostics.Metrics;
using System.Reflection;
using Diststore.Contracts;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication;
using Microsoft.Extensions.Logging;

namespace Diststore.Grains;

/// <summary>Returns whether an <c>Authorization</c> header has the token of an administrator of this node.</summary>
public delegate bool OperatorCheck(string? authorization);

/// <summary>
/// Refuses calls of gateways that are not for them, and views that do not come from the registry. Orleans writes the
/// caller into each message, and a forged message can name another one. So this is a second lock; the first one is the
/// key of the port.
/// </summary>
internal sealed partial class CallerFilter(
    NodeSettings node,
    EventRecorder events,
    ILogger<CallerFilter> logger,
    OperatorCheck? operators = null,
    IMeterFactory? meters = null
) : IIncomingGrainCallFilter
{
    /// <summary>The name of the meter.</summary>
    public const string MeterName = "Diststore.Calls";

    private const int MaxLogged = 100;

    private static readonly FrozenSet<MethodInfo> OperatorCalls = new[] { typeof(INodeGrain), typeof(INamedNode) }
        .SelectMany(static type => type.GetMethods())
        .Where(static call => call.IsDefined(typeof(OperatorCallAttribute)))
        .ToFrozenSet();

    private readonly Counter<long>? _refused = meters
        ?.CreateFor(node.Name, MeterName)
        .CreateCounter<long>("diststore.calls.refused", description: "Calls that their caller may not make.");

    private readonly HashSet<string> _logged = new(StringComparer.Ordinal); // guarded by itself

    /// <summary>Passes a call on, or refuses it.</summary>
    public Task Invoke(IIncomingGrainCallContext context)
    {
        string? authorization = OperatorToken.Take();
        bool isGateway = IsGateway(context.SourceId);
        bool mayCall = isGateway ? MayGatewayCall(context) : MayNodeCall(context);
        if (!mayCall)
        {
            return Refuse(context);
        }

        if (isGateway && OperatorCalls.Contains(context.InterfaceMethod) && operators?.Invoke(authorization) != true)
        {
            return Task.FromException(
                new OperatorRefusedException("the nodes do not accept this token for an administrative request")
            );
        }

        return context.Invoke();
    }

    private static bool MayGatewayCall(IIncomingGrainCallContext context) =>
        IsForGateways(context.InterfaceMethod.DeclaringType!) && context.Grain is not RelayGrain;

    private static bool MayNodeCall(IIncomingGrainCallContext context)
    {
        bool isAnnouncement =
            context.InterfaceMethod.DeclaringType == typeof(IPeer) && context.MethodName == nameof(IPeer.AnnounceAsync);
        return !isAnnouncement || context.SourceId == MasterRegistryGrain.Id;
    }

    // Nodes call from a client too, the one that Orleans hosts in each silo.
    private static bool IsGateway(GrainId? caller) =>
        caller is { } id && id.IsClient() && !id.Key.AsSpan().StartsWith(OrleansInternals.HostedClientPrefix);

    private static bool IsForGateways(Type type) =>
        type == typeof(INodeGrain)
        || type == typeof(INamedNode)
        || type == typeof(IMembersGrain)
        || type.FullName
            is OrleansInternals.ManifestInterface
                or OrleansInternals.CancellationInterface
                or OrleansInternals.TestInterface;

    private Task Refuse(IIncomingGrainCallContext context)
    {
        string call = $"{context.InterfaceMethod.DeclaringType!.Name}.{context.MethodName}";
        _refused?.Add(1, NodeMeters.TagOf(node.Name));
        lock (_logged)
        {
            if (_logged.Count < MaxLogged && _logged.Add(call))
            {
                LogRefused(call, context.SourceId);
                events.CallRefused(call);
            }
        }

        return Task.FromException(new UnauthorizedAccessException($"{call} is not for this caller"));
    }

    [LoggerMessage(
        2050,
        LogLevel.Warning,
        "Refused {Call}, which this caller may not call: {Caller}. Further calls of it are only counted"
    )]
    private partial void LogRefused(string call, GrainId? caller);
}
