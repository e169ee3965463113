namespace Diststore.Core.Model.Protocol;

/// <summary>
/// Timeouts of the calls between nodes. An attribute sets them on each grain method. Orleans' global timeout would also
/// affect the other grains of the silo.
/// </summary>
public static class CallTimeouts
{
    /// <summary>
    /// The time for which a caller waits for a reply, as text, because an attribute cannot take a time span. It is
    /// longer than all timeouts between masters, and shorter than those of clients.
    /// </summary>
    public const string Limit = "00:00:05";
}
