using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Types;

namespace Diststore.Redis.Commands.Collections;

/// <summary>
/// An unacked pop is a <see cref="DeferredTask"/> with the elements that a blocking pop has taken. The node or gateway
/// of the client acknowledges or requeues it, usually at the client's next blocking command or after a minute: see
/// <c>PopDeliveryTracker</c>. If that process dies, the primary requeues the elements after the visibility timeout.
/// </summary>
internal static class UnackedPops
{
    // The limits of one pop. One step of the deferred task must be able to put all elements back.
    private const int MaxElements = 1000;
    private const int MaxBytes = 2 << 20;

    // An extension rewrites the elements. So a larger pop gets a usual ack delay in addition to its timeout.
    private const int MaxSmallPopBytes = 16 << 10;
    private static readonly TimeSpan LargePopExtension = TimeSpan.FromSeconds(60);

    /// <summary>Returns the id prefix of a database's unacked pops.</summary>
    public static string IdPrefixOf(int database) => $"{database}/";

    /// <summary>Returns the command that requeues a pop now, if it is still unacked.</summary>
    public static Command RequeueNow(string id) => new ResumeTask(TaskKind.RequeuePop, id);

    /// <summary>
    /// Records an unacked pop of the elements at a side, if the command may block. Returns how many elements the
    /// command may take: at least one, and at most <paramref name="count"/>.
    /// </summary>
    public static long Add(CommandContext context, string key, Collection collection, Side side, long count)
    {
        if (context.Command is not { AttemptId: { } id, VisibilityTimeout: { } timeout })
        {
            return count;
        }

        var state = new PageWriter();
        state.Bytes(Encoding.UTF8.GetBytes(key));
        state.WriteVarint(collection.Kind == ValueKind.List ? 0 : 1);
        state.WriteVarint(side == Side.Left ? 0 : 1);
        state.WriteVarint(collection.ExpiresAt?.UtcTicks ?? 0);
        long taken = 0;
        int bytes = 0;
        foreach (Item item in ListCommands.ReadFrom(collection.Items, side, Math.Min(count, MaxElements)))
        {
            bytes += item.Key.Length + item.Value.Length;
            if (bytes > MaxBytes && taken > 0)
            {
                break;
            }

            state.Bytes(item.Key.Span);
            state.Bytes(item.Value.Span);
            taken++;
        }

        context.Keys.Defer(new DeferredTask(TaskKind.RequeuePop, id, state.Finish()), timeout);
        return taken;
    }

    /// <summary>Evaluates an <see cref="ExtendAckDeadline"/>.</summary>
    public static void Extend(KeySpace keys, string id, TimeSpan timeout)
    {
        bool hasTimeLeft = keys.Find(KeyOf(id))?.ExpiresAt > keys.Now + timeout;
        if (!hasTimeLeft && keys.ValueOf(KeyOf(id)) is { } state)
        {
            TimeSpan delay = state.Length > MaxSmallPopBytes ? timeout + LargePopExtension : timeout;
            keys.Defer(new DeferredTask(TaskKind.RequeuePop, id, state), delay);
        }
    }

    /// <summary>Puts the elements back. Returns the reason if some of them are dropped, or null.</summary>
    public static string? Requeue(KeySpace keys, byte[] state, int pageBytes)
    {
        var reader = new PageReader(state);
        string key = Encoding.UTF8.GetString(reader.Bytes().Span);
        ValueKind kind = reader.ReadVarint() == 0 ? ValueKind.List : ValueKind.SortedSet;
        Side side = reader.ReadVarint() == 0 ? Side.Left : Side.Right;
        long expiryTicks = reader.ReadVarint();
        var items = new Stack<Item>(); // the first element goes back last, and so is the first again
        while (!reader.IsAtEnd)
        {
            items.Push(new Item(reader.Bytes(), reader.Bytes()));
        }

        if (keys.Find(key) is { } header && CollectionValues.KindOf(header.Format) != kind)
        {
            return $"{SystemKeys.NameOf(key)} has another type now";
        }

        Collection collection = Collection.Open(keys, key, kind, pageBytes);
        long countBefore = collection.Items.Count;
        if (countBefore == 0 && expiryTicks > 0)
        {
            collection.ExpiresAt = new DateTimeOffset(expiryTicks, TimeSpan.Zero);
        }

        if (collection.ExpiresAt <= keys.Now)
        {
            return $"{SystemKeys.NameOf(key)} has expired";
        }

        foreach (Item item in items)
        {
            if (kind == ValueKind.List)
            {
                ListCommands.Add(collection.Items, side, item);
            }
            else
            {
                new SortedSet(collection).AddIfAbsent(item);
            }
        }

        collection.Save(kind == ValueKind.List ? ListCommands.PushEventOf(side) : "zadd");
        bool areAllBack = collection.Items.Count - countBefore == items.Count;
        return areAllBack ? null : $"{SystemKeys.NameOf(key)} has the member again";
    }

    /// <summary>Deletes the pops of a database, or of all, whose keys a token may write.</summary>
    public static void Flush(KeySpace keys, int? database, PrefixSet writable)
    {
        string prefix = KeyOf(database is { } number ? IdPrefixOf(number) : "");
        string? after = "";
        while (after is not null)
        {
            HeaderPage page = keys.Scan(prefix, after, HeaderScan.MaxRows);
            foreach (EntryHeader pop in page.Headers)
            {
                if (writable.IsAll || writable.Contains(new PageReader(keys.ValueOf(pop.Key)!).Bytes().Span))
                {
                    keys.DeleteExisting(pop.Key);
                }
            }

            after = page.Next;
        }
    }

    public static string KeyOf(string id) => SystemKeys.OfTask(TaskKind.RequeuePop, id);
}
