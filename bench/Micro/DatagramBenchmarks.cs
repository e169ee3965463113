using BenchmarkDotNet.Attributes;

namespace Diststore.Bench;

/// <summary>Measures writing and reading of datagrams, with and without authentication.</summary>
[MemoryDiagnoser]
public class DatagramBenchmarks
{
    private const string Key = "benchmarks/datagrams/key-000001";

    private readonly byte[] _buffer = new byte[DatagramCodec.MaxBytes];
    private byte[] _clusterKey = [];
    private byte[] _whoHas = [];
    private byte[] _have = [];

    /// <summary>True with a cluster key.</summary>
    [Params(false, true)]
    public bool Authenticated { get; set; }

    /// <summary>Writes the datagrams that the benchmarks read.</summary>
    [GlobalSetup]
    public void Write()
    {
        _clusterKey = Authenticated ? "a secret of 32 bytes for the mac"u8.ToArray() : [];
        _whoHas = _buffer[..WriteWhoHas()];
        _have = _buffer[..WriteHave()];
    }

    /// <summary>Writes a who-has query.</summary>
    [Benchmark]
    public int WriteWhoHas() => DatagramCodec.WriteWhoHas(_buffer, _clusterKey, 1, 2, Key, includingLocalOnly: true);

    /// <summary>Writes a response.</summary>
    [Benchmark]
    public int WriteHave() => DatagramCodec.WriteResponse(_buffer, _clusterKey, 1, 2, DatagramType.Have);

    /// <summary>Reads a who-has query, which allocates the key.</summary>
    [Benchmark]
    public bool ReadWhoHas() => DatagramCodec.TryRead(_whoHas, _clusterKey, out _);

    /// <summary>Reads a response.</summary>
    [Benchmark]
    public bool ReadHave() => DatagramCodec.TryRead(_have, _clusterKey, out _);
}
