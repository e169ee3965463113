namespace Diststore.Core.Model.Protocol;

/// <summary>
/// Timeouts of the calls between nodes. They are set for each call, so that a silo's other grains keep theirs.
/// </summary>
public static class CallTimeouts
{
    /// <summary>
    /// The time for which a caller waits for a reply. It is longer than all timeouts between masters, and shorter than
    /// those of clients.
    /// </summary>
    public const string Limit = "00:00:05";
}
