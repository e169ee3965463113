using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Paxos;

namespace Diststore.Silo.Voters;

/// <summary>Keeps the masters' view in a document of the register. Thread-safe.</summary>
/// <param name="register">The register.</param>
/// <param name="time">The clock.</param>
public sealed partial class MetadataViewStorage(MetadataClient register, TimeProvider time) : IViewStorage
{
    // For this time after a read, storing the same content again needs no call: the majority that answered would store
    // it too.
    private static readonly TimeSpan ProvenTime = TimeSpan.FromMilliseconds(500);

    private volatile LastRead? _last;

    /// <inheritdoc/>
    public async Task<StoredView> ReadAsync()
    {
        MetadataDocument stored = await ReadDocumentAsync();
        ViewDocument? document =
            stored.Content.Length == 0
                ? null
                : JsonSerializer.Deserialize(stored.Content, ViewJson.Default.ViewDocument);
        return new StoredView(document?.View, stored.Tag, document?.Committed);
    }

    /// <inheritdoc/>
    public async Task<bool> TryReplaceAsync(StoredView read, MasterView next, CommittedLog? committed)
    {
        ArgumentNullException.ThrowIfNull(read);
        var tag = (Guid)read.Tag!;

        // The registry stores its view again and again, to see whether it can.
        bool isSame = next == read.View && committed == read.Committed;
        if (isSame && _last is { } last && last.Tag == tag && time.GetElapsedTime(last.Began) < ProvenTime)
        {
            return true;
        }

        // If a change is sent twice, a refusal does not tell whether it was done. So look first.
        if ((await ReadDocumentAsync()).Tag != tag)
        {
            return false;
        }

        if (isSame)
        {
            return true;
        }

        byte[] content = JsonSerializer.SerializeToUtf8Bytes(
            new ViewDocument(next, committed),
            ViewJson.Default.ViewDocument
        );
        var change = new DocumentChange(Guid.NewGuid(), DocumentKind.View, tag, content);
        ChangeOutcome outcome = (await TryAsync(() => register.ChangeAsync(change))).Outcome;
        return outcome == ChangeOutcome.Unknown
            ? throw new IOException("The view may have been stored, and was changed again since.")
            : outcome == ChangeOutcome.Done;
    }

    private async Task<MetadataDocument> ReadDocumentAsync()
    {
        long began = time.GetTimestamp();
        MetadataDocument stored = (await TryAsync(register.GetAsync)).View;
        _last = new LastRead(stored.Tag, began);
        return stored;
    }

    // Callers on other nodes get the exception too, so it must be one that Orleans can send.
    private static async Task<T> TryAsync<T>(Func<Task<T>> call)
    {
        try
        {
            return await call();
        }
        catch (MetadataUnavailableException exception)
        {
            throw new IOException($"The voters do not answer for the masters' view: {exception.Message}");
        }
    }

    private sealed record ViewDocument(MasterView View, CommittedLog? Committed);

    private sealed record LastRead(Guid Tag, long Began);

    [JsonSerializable(typeof(ViewDocument))]
    private sealed partial class ViewJson : JsonSerializerContext;
}
