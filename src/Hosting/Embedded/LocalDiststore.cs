using Diststore.Grains;

namespace Diststore.Hosting;

/// <summary>Checks the requests of the host's code, and passes them to the node that runs now.</summary>
internal sealed class LocalDiststore(EmbeddedNode host, GatewayRequests requests) : ILocalDiststore
{
    private string Name => host.Name;

    private string Down => host.NotReadyBecause ?? "the node is starting";

    public string? NotReadyBecause => host.NotReadyBecause;

    public bool HasLostPrimary => host.Ready?.HasLostPrimary ?? true;

    public bool TryGet(string key, out ReadOnlyMemory<byte> value, out TimeSpan age)
    {
        // Internal rows have keys with NUL.
        if (host.Ready is { } node && !key.Contains('\0', StringComparison.Ordinal) && node.TryGet(key, out Entry? entry, out age))
        {
            value = entry.Value;
            return true;
        }

        (value, age) = (default, default);
        return false;
    }

    public ValueTask<ReadResult> GetAsync(string key, ReadOptions options = default, CancellationToken cancellation = default)
    {
        GatewayRequests.Check(key);
        return host.Ready is { } ready ? ready.GetAsync(key, options, cancellation) : WaitAsync();

        async ValueTask<ReadResult> WaitAsync() => await host.WaitAsync(cancellation) is { } node
            ? await node.GetAsync(key, options, cancellation)
            : new ReadResult(ReadOutcome.Unavailable, null, Name, Down);
    }

    public async ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest query, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(query);
        GatewayRequests.Check(query.Keys, MultiGetRequest.MaxKeys);
        return await host.WaitAsync(cancellation) is { } node
            ? await node.ReadManyAsync(query, cancellation)
            : MultiGetResult.Failed(new ReadResult(ReadOutcome.Unavailable, null, Name, Down));
    }

    public async ValueTask<WriteResult> WriteAsync(Transaction transaction, CancellationToken cancellation = default)
    {
        ArgumentNullException.ThrowIfNull(transaction);
        Transaction valid = requests.Check(transaction);
        return await host.WaitAsync(cancellation) is { } node
            ? await node.WriteAsync(valid, cancellation)
            : new WriteResult(WriteOutcome.Unavailable, default, Name, Down);
    }

    public async ValueTask<PrefixDeleteResult> DeleteAsync(PrefixDelete asked, CancellationToken cancellation = default) =>
        await host.WaitAsync(cancellation) is { } node
            ? await node.DeleteAsync(asked, cancellation)
            : new PrefixDeleteResult(WriteOutcome.Unavailable, 0, true, Name, Down);

    public async ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellation = default) =>
        await host.WaitAsync(cancellation) is { } node
            ? await node.ListAsync(query, cancellation)
            : new ListResult(false, [], null, default, Name, Down);

    public async ValueTask<ChangesResult> ReadChangesAsync(ChangesQuery query, CancellationToken cancellation = default) =>
        await host.WaitAsync(cancellation) is { } node
            ? await node.ReadChangesAsync(query, cancellation)
            : new ChangesResult(ChangesOutcome.Unavailable, [], Name, Down);

    public async ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request, CancellationToken cancellation = default) =>
        await host.WaitAsync(cancellation) is { } node ? await node.GetInvalidationsAsync(request, cancellation) : null;
}
