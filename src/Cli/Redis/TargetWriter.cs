using System.Text;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Redis;

/// <summary>
/// Copies and deletes single keys of the target, by one rule: a value is destroyed only if the source could hold it,
/// and if a check after the read shows that the source has not lost its data. Thread-safe.
/// </summary>
/// <param name="source">The source.</param>
/// <param name="target">The target.</param>
/// <param name="wayBack">The limits of a copy from the target to the source.</param>
/// <param name="sourceCheck">Confirms the reads of the source.</param>
internal sealed class TargetWriter(RedisClient source, RedisClient target, CopyLimits wayBack, SourceCheck sourceCheck)
    : IDisposable
{
    // Limits the collections of the target that are read at once. Each holds a piece in memory.
    private const int MaxCollectionReads = 32;

    private readonly SemaphoreSlim _collectionReads = new(MaxCollectionReads);

    /// <summary>Passes on the parts of the source's value. Returns why they cannot be copied, or null.</summary>
    public delegate Task<string?> ValueSource(Func<ValuePart, ValueTask> onPart);

    /// <summary>Copies a key. Returns null, or the reason for which the target's key stays as it is.</summary>
    public async Task<string?> CopyAsync(KeyHeader key, ValueSource read)
    {
        bool replaces = await target.HasAsync(key.Name);
        if (!replaces)
        {
            return await WriteAsync(key, read, onWhole: static _ => Task.CompletedTask);
        }

        if (await FindReasonToKeepAsync(key.Name) is { } reason)
        {
            return reason;
        }

        return key.Type == "string" ? await ReplaceStringAsync(key, read) : await ReplaceCollectionAsync(key, read);
    }

    /// <summary>Deletes a key that a read of the source has not found, unless the source could not hold it.</summary>
    public async Task DeleteAsync(KeyName key)
    {
        if (await target.HasAsync(key) && await FindReasonToKeepAsync(key) is null)
        {
            await sourceCheck.ConfirmAsync();
            await target.UnlinkAsync(key);
        }
    }

    /// <summary>
    /// Returns why the target's value could not be copied to the source, or null. An earlier import in the other
    /// direction has skipped such a value, so the target has its only copy.
    /// </summary>
    public async Task<string?> FindReasonToKeepAsync(KeyName key)
    {
        if (await source.CheckNameAsync(key) is { } reason)
        {
            return reason;
        }

        bool sourceTakesAnyValue = target.IsDiststore && !source.IsDiststore;
        if (sourceTakesAnyValue || await target.HeadWithSizeAsync(key) is not { } header)
        {
            return null;
        }

        if (header.Type == "string")
        {
            return wayBack.CheckHeader(header);
        }

        await _collectionReads.WaitAsync();
        try
        {
            return await wayBack.CheckValueAsync(header, static _ => ValueTask.CompletedTask);
        }
        finally
        {
            _collectionReads.Release();
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _collectionReads.Dispose();

    private async Task<string?> ReplaceStringAsync(KeyHeader key, ValueSource read)
    {
        var writer = new ValueWriter(target, key);
        string? reason = await read(async value =>
        {
            await sourceCheck.ConfirmAsync();
            await writer.WriteAsync(value);
        });
        await writer.CompleteAsync();
        if (reason is null && !writer.HasParts)
        {
            await DeleteAsync(key.Name);
        }

        return reason;
    }

    // The pieces go to a temporary key. Each attempt uses the same name, and so removes what an earlier one has left.
    private async Task<string?> ReplaceCollectionAsync(KeyHeader key, ValueSource read)
    {
        string name = target.IntoPattern($"diststore-import-{key.Name.Hash:x32}");
        KeyName temporary = key.Name with { Bytes = Encoding.UTF8.GetBytes(name) };
        await target.UnlinkAsync(temporary);
        return await WriteAsync(key with { Name = temporary }, read, async writer =>
        {
            await sourceCheck.ConfirmAsync();

            // The new value can have expired, or was gone before its first piece. The target can also have evicted it.
            if (await writer.RenameAsync(key.Name, replaces: true) is null && !await source.HasAsync(key.Name))
            {
                await DeleteAsync(key.Name);
            }
        });
    }

    // Writes a key that the target lacks. If the value stays incomplete, deletes its parts.
    private async Task<string?> WriteAsync(KeyHeader key, ValueSource read, Func<ValueWriter, Task> onWhole)
    {
        var writer = new ValueWriter(target, key);
        try
        {
            if (await read(writer.WriteAsync) is { } reason)
            {
                await writer.DiscardAsync();
                return reason;
            }

            await writer.CompleteAsync();
            await onWhole(writer);
            return null;
        }
        catch (CommandFailedException) when (key.Type != "string")
        {
            // The first failure is the one to report. If the parts stay, the next attempt replaces them.
            await writer.DiscardAsync().ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            throw;
        }
    }
}
