namespace Diststore.Cli.Redis;

/// <summary>
/// Writes a string, or a collection that the target lacks. Joins elements into commands, and pipelines the commands.
/// </summary>
internal sealed class ValueWriter(RedisClient target, KeyHeader key)
{
    // Each element of a hash or set can change another page, and a node writes each changed page once for a command. So
    // few long commands write least. But a command may write only 16 MiB, which is certain only while the whole
    // collection is smaller.
    private const int ElementsPerLongCommand = 10_000;
    private const int ElementsPerShortCommand = 250;
    private const int MaxStoredBytesForLongCommands = 12 << 20;

    private const int MaxElementsInFlight = 50_000;
    private const int MaxCommandsInFlight = 200;

    private readonly List<Task> _inFlight = [];
    private readonly List<ValuePart> _elements = []; // not yet sent
    private long _elementBytes;
    private long _bytesInFlight;
    private int _elementsInFlight;
    private long _storedBytes;

    /// <summary>True after the first call of <see cref="WriteAsync"/>.</summary>
    public bool HasParts { get; private set; }

    private int ElementsPerCommand =>
        _storedBytes <= MaxStoredBytesForLongCommands ? ElementsPerLongCommand : ElementsPerShortCommand;

    /// <summary>Writes the next part, at the latest in <see cref="CompleteAsync"/>.</summary>
    public async ValueTask WriteAsync(ValuePart part)
    {
        HasParts = true;
        if (key.Type == "string")
        {
            Send(part with { Options = key.ExpiresAt is { } time ? ["PXAT", time] : [] });
            return;
        }

        if (_elements.Count >= ElementsPerCommand || _elementBytes + part.SizeBytes > PieceReader.PieceBytes)
        {
            SendElements();
        }

        if (part.IsElement)
        {
            _elements.Add(part);
            _elementBytes += part.SizeBytes;
            _storedBytes += part.StoredBytes;
        }
        else
        {
            Send(part);
        }

        if (
            _inFlight.Count >= MaxCommandsInFlight
            || _elementsInFlight >= MaxElementsInFlight
            || _bytesInFlight >= PieceReader.PieceBytes
        )
        {
            await WaitAsync();
        }
    }

    /// <summary>Waits until the target has the value and its expiry time.</summary>
    public Task CompleteAsync()
    {
        SendElements();

        // The expiry time comes last. Otherwise the key could expire, and the next element would create it again.
        if (key.Type != "string" && key.ExpiresAt is { } time)
        {
            Send(new ValuePart("PEXPIREAT") { Options = [time] });
        }

        return WaitAsync();
    }

    /// <summary>Gives the complete value another key, in one step. Returns null if the value is gone.</summary>
    /// <param name="name">The new key.</param>
    /// <param name="replaces">If false, an existing key stays, and the result is false.</param>
    public async Task<bool?> RenameAsync(KeyName name, bool replaces)
    {
        try
        {
            string command = replaces ? "RENAME" : "RENAMENX";
            return (string?)await target.CallAsync(name.Database, command, key.Name.Bytes, name.Bytes) != "0";
        }
        catch (ErrorReplyException error) when (error.IsKeyGone)
        {
            return null;
        }
    }

    /// <summary>Deletes the key with the parts that were written.</summary>
    public Task DiscardAsync()
    {
        if (HasParts)
        {
            Send(new ValuePart("UNLINK"));
        }

        return WaitAsync();
    }

    private void SendElements()
    {
        if (_elements.Count > 0)
        {
            Send(new ValuePart(_elements[0].Command, [.. _elements.SelectMany(static element => element.Arguments)]));
            _elementsInFlight += _elements.Count;
            _elements.Clear();
            _elementBytes = 0;
        }
    }

    private void Send(ValuePart part)
    {
        object[] first = part.Subcommand is null ? [key.Name.Bytes] : [part.Subcommand, key.Name.Bytes];
        _inFlight.Add(
            target.CallAsync(key.Name.Database, part.Command, [.. first, .. part.Arguments, .. part.Options])
        );
        _bytesInFlight += part.SizeBytes;
    }

    private async Task WaitAsync()
    {
        await Task.WhenAll(_inFlight);
        _inFlight.Clear();
        _elementsInFlight = 0;
        _bytesInFlight = 0;
    }
}
