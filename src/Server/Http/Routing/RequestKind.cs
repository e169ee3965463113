namespace Diststore.Server.Http.Routing;

/// <summary>Says how the requests of a route are counted.</summary>
internal enum RequestKind
{
    /// <summary>Not at all: requests of operators, and streams, whose duration says nothing.</summary>
    Uncounted = 0,

    /// <summary>As reads.</summary>
    Read = 1,

    /// <summary>As writes.</summary>
    Write = 2,
}
