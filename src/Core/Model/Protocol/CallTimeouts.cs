using System.Globalization;

namespace Diststore.Core.Model.Protocol;

/// <summary>
/// Timeouts of the calls between nodes. Each grain method sets its timeout with the attribute <c>ResponseTimeout</c>,
/// because Orleans' global timeout would also affect the other grains of the silo.
/// </summary>
public static class CallTimeouts
{
    /// <summary>
    /// The time for which a caller waits for a reply, as text, because an attribute cannot take a time span. The time
    /// is longer than all timeouts between masters, and shorter than the timeouts of clients.
    /// </summary>
    public const string Limit = "00:00:05";

    /// <summary><see cref="Limit"/> as a time span.</summary>
    public static readonly TimeSpan LimitTime = TimeSpan.Parse(Limit, CultureInfo.InvariantCulture);

    /// <summary>
    /// The longest wait for the answer to a large command: above the highest time limit that can be set, plus all
    /// grace periods. A node that fails ends the wait earlier, see <see cref="ITransport.CallInChunksAsync"/>.
    /// </summary>
    public static readonly TimeSpan LargeCommand = TimeSpan.FromMinutes(5);
}
