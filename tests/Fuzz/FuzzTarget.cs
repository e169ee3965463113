using Diststore.Server.Connections.Tls;

namespace Diststore.Fuzz;

/// <summary>A parser of bytes from outside, and the properties that hold for every input.</summary>
/// <param name="Name">The name. The folder of that name below <c>Corpus</c> has its first inputs.</param>
/// <param name="Parse">Parses an input. Returns whether it is valid. Throws if a property does not hold.</param>
internal sealed record FuzzTarget(string Name, Func<byte[], bool> Parse)
{
    // Memory that a parser may allocate in all: a fixed part, and a part for each byte of the input.
    private const long FixedBytes = 8 << 20;
    private const long BytesPerInputByte = 256;

    /// <summary>All targets.</summary>
    public static IReadOnlyList<FuzzTarget> All { get; } =
    [
        new("request-target", HttpTargets.ParseRequestTarget),
        new("headers", HttpTargets.ParseHeaders),
        new("form", HttpTargets.ParseForm),
        new("json-body", JsonTargets.ParseBody),
        new("redis", RedisTargets.ParseCommands),
        new("cjson", RedisTargets.ParseScriptJson),
        new("cmsgpack", RedisTargets.ParseScriptMessagePack),
        new("lua-source", RedisTargets.ParseScriptSource),
        new("datagram", ClusterTargets.ParseDatagram),
        new("handshake", ClusterTargets.ParseHandshake),
        new("tls-hello", static input => ClientHello.IsCheap(input)),
        new("entry", ClusterTargets.ParseEntry),
        new("patch", ClusterTargets.ParsePatch),
        new("redo-record", FileTargets.ParseRedoRecord),
        new("backup", FileTargets.ParseBackup),
        new("tokens-file", FileTargets.ParseTokens),
        new("settings-file", FileTargets.ParseSettings),
        new("import", ClientTargets.ParseImport),
    ];

    /// <summary>
    /// Parses an input and checks the properties, also that memory is bounded by the length of the input.
    /// </summary>
    public bool Run(byte[] input)
    {
        long maxBytes = FixedBytes + (BytesPerInputByte * input.Length);
        bool isValid = Measure(input, out long allocated);

        // The first run also creates what the process keeps. Such memory is not allocated again.
        isValid = allocated > maxBytes ? Measure(input, out allocated) : isValid;
        Assert.True(allocated <= maxBytes, $"{input.Length} bytes of input took {allocated} bytes of memory");
        return isValid;
    }

    private bool Measure(byte[] input, out long allocated)
    {
        long before = GC.GetAllocatedBytesForCurrentThread();
        bool isValid = Parse(input);
        allocated = GC.GetAllocatedBytesForCurrentThread() - before;
        return isValid;
    }
}
