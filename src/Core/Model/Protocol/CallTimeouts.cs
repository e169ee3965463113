namespace Diststore.Core.Model.Protocol;

/// <summary>
/// Timeouts of the calls between nodes. They are set for each call, so that a silo's other grains keep theirs.
/// </summary>
public static class CallTimeouts
{
    /// <summary>
    /// How long a caller keeps a call without a reply. Longer than all timeouts between masters, and shorter than those
    /// of clients.
    /// </summary>
    public const string Limit = "00:00:05";
}
