namespace Diststore.HttpApi.Routing;

/// <summary>Says how the requests of a route are counted in the stats of <c>/v1/activity</c>.</summary>
internal enum RequestKind
{
    /// <summary>Not counted: requests of operators, and streams, whose duration is no measure of latency.</summary>
    Uncounted = 0,

    Read = 1,

    Write = 2,
}
