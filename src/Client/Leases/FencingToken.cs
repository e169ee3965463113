using System.Globalization;

namespace Diststore.Client;

/// <summary>A number that rises with each holder of a lease, also after a failover or a restore of a backup.</summary>
/// <remarks>
/// A resource that remembers the highest fencing token, and refuses requests with a lower one, is safe from a former
/// holder that resumes after a pause. Across restores, the rise needs a correct clock and excludes
/// <c>restore --source</c>.
/// </remarks>
/// <param name="Epoch">The epoch of the cluster, compared first.</param>
/// <param name="Sequence">The sequence of the write that acquired the lease.</param>
public readonly record struct FencingToken(long Epoch, long Sequence) : IComparable<FencingToken>
{
    /// <inheritdoc cref="CompareTo"/>
    public static bool operator <(FencingToken left, FencingToken right) => left.CompareTo(right) < 0;

    /// <inheritdoc cref="CompareTo"/>
    public static bool operator <=(FencingToken left, FencingToken right) => left.CompareTo(right) <= 0;

    /// <inheritdoc cref="CompareTo"/>
    public static bool operator >(FencingToken left, FencingToken right) => left.CompareTo(right) > 0;

    /// <inheritdoc cref="CompareTo"/>
    public static bool operator >=(FencingToken left, FencingToken right) => left.CompareTo(right) >= 0;

    /// <summary>Compares the epochs and, if they are equal, the sequences.</summary>
    public int CompareTo(FencingToken other) => (Epoch, Sequence).CompareTo((other.Epoch, other.Sequence));

    /// <summary>
    /// Returns 38 digits. Other systems can compare two such results as text or as a number, such as <c>decimal(38)</c>
    /// in SQL.
    /// </summary>
    public override string ToString() => string.Create(CultureInfo.InvariantCulture, $"{Epoch:D19}{Sequence:D19}");

    /// <summary>Reads the fencing token from the version of the write that acquired the lease.</summary>
    internal static FencingToken Of(EntryVersion version)
    {
        if (version.Position is not { } position)
        {
            throw new DiststoreResponseException($"The version '{version}' is not an epoch and a sequence.");
        }

        return new FencingToken(position.Epoch, position.Sequence);
    }
}
