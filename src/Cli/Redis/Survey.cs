namespace Diststore.Cli.Redis;

/// <summary>The keys of a source that can be copied.</summary>
/// <param name="Keys">Their number.</param>
/// <param name="Parts">The number of their strings and elements.</param>
/// <param name="StoredBytes">Their estimated size in a node.</param>
/// <param name="ReadSeconds">The time that reading them took.</param>
internal sealed record Survey(long Keys, long Parts, long StoredBytes, double ReadSeconds)
{
    // Rough speeds of a cluster on two cores.
    private const double PartsPerSecond = 20_000;
    private const double BytesPerSecond = 20_000_000;

    public double CopySeconds => ReadSeconds + (Parts / PartsPerSecond) + (StoredBytes / BytesPerSecond);

    public double CompareSeconds => 2 * ReadSeconds;
}
