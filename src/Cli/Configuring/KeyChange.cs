using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;
using Diststore.Core.Model.History;

namespace Diststore.Cli.Configuring;

/// <summary>The present and the wanted state of a key. A state is null if the key is absent.</summary>
internal sealed record KeyChange(string Key, DiststoreEntry? Current, FileEntry? Wanted)
{
    public bool Differs =>
        (Current is null) != (Wanted is null)
        || Current?.ContentType != Wanted?.ContentType
        || Current?.Info.ExpiresAt?.ToUnixTimeMilliseconds() != Wanted?.ExpiresAt?.ToUnixTimeMilliseconds()
        || !CurrentValue.SequenceEqual(Wanted?.Value);

    private bool IsCollection => Current is not null && CollectionInfo.Of(Current.Info) is not null;

    private ReadOnlySpan<byte> CurrentValue => Current is null || IsCollection ? [] : Current.Value.Span;

    /// <summary>Returns why no rollback could undo the change; null if one can.</summary>
    /// <param name="historyPrefixes">The keys that have a history.</param>
    /// <param name="room">The bytes that the history can still keep of this transaction.</param>
    public string? FindWhyFinal(string[] historyPrefixes, ref long room)
    {
        if (!historyPrefixes.Any(prefix => Key.StartsWith(prefix, StringComparison.Ordinal)))
        {
            return "the setting History:Prefixes does not cover them";
        }

        if (IsCollection || Encoding.UTF8.GetByteCount(Key) > HistoryIndex.MaxKeyBytes)
        {
            return "collections and very long keys have no history";
        }

        if (CurrentValue.Length > HistoryIndex.MaxValueBytes)
        {
            return "a history keeps no value above 1 MiB";
        }

        room -= CurrentValue.Length;
        return room < 0 && Current is not null ? "a history keeps at most 32 MiB of one transaction" : null;
    }

    public void AddTo(DiststoreTransaction transaction)
    {
        if (Current?.Version is { } version)
        {
            transaction.IfVersion(Key, version);
        }
        else
        {
            transaction.IfAbsent(Key);
        }

        if (Wanted is null)
        {
            transaction.Delete(Key);
        }
        else
        {
            transaction.Put(Key, Wanted.Value, Wanted.ContentType, Wanted.Expiry);
        }
    }

    public string ToLine()
    {
        char sign = (Current, Wanted) switch
        {
            (null, _) => '+',
            (_, null) => '-',
            _ => '~',
        };
        string line = $"{sign} {EscapedText.Of(Key)}";
        return sign == '~' && Current!.ContentType != Wanted!.ContentType
            ? $"{line}  ({Current.ContentType} -> {Wanted.ContentType})"
            : line;
    }

    public string ToDiff() =>
        ValueDiff.Of(
            Key,
            Current is null ? null : new(Key, CurrentValue.ToArray(), Current.ContentType, Current.Info.ExpiresAt),
            Wanted
        );

    public string ToJson(bool hasDiff) =>
        EntryJson.Line(json =>
        {
            json.WriteString("key", Key);
            json.WriteString("kind", Wanted is null ? "delete" : "put");
            json.WriteString("formerVersion", Current?.Version?.ToString());
            if (hasDiff)
            {
                json.WriteString("diff", ToDiff());
            }
        });
}
