using Diststore.Client;

namespace Diststore.Load;

/// <summary>Creates .NET clients, for benchmarks that do not measure HTTP itself.</summary>
internal static class PatientClient
{
    /// <summary>
    /// Creates a client of one server. Its timeouts are long, because the machine is busy during a benchmark.
    /// </summary>
    public static DiststoreClient Create(string url) =>
        new(
            new DiststoreClientOptions
            {
                Timeout = TimeSpan.FromMinutes(5),
                AttemptTimeout = TimeSpan.FromMinutes(1),
            }.AddAddresses(url)
        );
}
