using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Collections;
using Diststore.Server.Redis.Commands;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Blocking;

/// <summary>
/// A <em>receipt</em> is a due row with the elements that a blocking pop has taken. The client's process deletes it
/// when the reply has arrived (<see cref="ReceiptSender"/>). Otherwise the primary puts the elements back. So a node
/// that dies causes a duplicate, and no loss.
/// </summary>
internal static class Receipts
{
    /// <summary>Stands for the tree in the key of the due row. The attempt's id is the name of the work.</summary>
    public const string TreeId = "receipt";

    /// <summary>The time after which a receipt is due.</summary>
    public static readonly TimeSpan Lifetime = TimeSpan.FromSeconds(10);

    // The limits of one pop. One step must be able to put all elements back.
    private const int MaxElements = 1000;
    private const int MaxBytes = 2 << 20;

    private const int MaxRowsPerFlushStep = 4096;

    /// <summary>Returns the beginning of the ids of a database's attempts.</summary>
    public static string IdPrefixOf(int database) => $"{database}/";

    /// <summary>Returns the command that deletes a receipt.</summary>
    public static Command Delete(string id) => InternalCommands.Of(InternalCommands.DeleteReceiptName, id);

    /// <summary>Returns the command that makes a receipt's work happen now, if the receipt exists.</summary>
    /// <remarks>It names no key, because a gateway may not name internal keys.</remarks>
    public static Command PutBack(string id) => Command.OfDueRow(RowOf(id)) with { Keys = [] };

    /// <summary>Returns the command for <see cref="FlushStep"/>.</summary>
    public static Command Flush(string idPrefix, string keyPrefix, string after) =>
        InternalCommands.Of(InternalCommands.FlushReceiptsName, idPrefix, keyPrefix, after) with
        {
            Work = CommandWork.Heavy,
        };

    /// <summary>
    /// Writes the receipt for the next elements at a side, if the command is an attempt. Returns how many elements the
    /// command may take: at least one, and at most <paramref name="count"/>.
    /// </summary>
    public static long Write(Call call, string key, Collection collection, Side side, long count)
    {
        if (call.Command.AttemptId is not { } id)
        {
            return count;
        }

        var row = new PageWriter();
        row.Bytes(Encoding.UTF8.GetBytes(key));
        row.Number(collection.Kind == ValueKind.List ? 0 : 1);
        row.Number(side == Side.Left ? 0 : 1);
        long taken = 0;
        int bytes = 0;
        foreach (Item item in ListCommands.ReadFrom(collection.Items, side, Math.Min(count, MaxElements)))
        {
            bytes += item.Key.Length + item.Value.Length;
            if (bytes > MaxBytes && taken > 0)
            {
                break;
            }

            row.Bytes(item.Key.Span);
            row.Bytes(item.Value.Span);
            taken++;
        }

        call.Keys.Put(RowOf(id), row.Finish(), expiresAt: call.Keys.Now + Lifetime);
        return taken;
    }

    /// <summary>Does the work of a receipt. Writes a status that names the key if elements are dropped.</summary>
    public static void PutElementsBack(KeySpace keys, byte[] row, RespWriter reply, int pageBytes)
    {
        var reader = new PageReader(row);
        string key = Encoding.UTF8.GetString(reader.Bytes().Span);
        ValueKind kind = reader.Number() == 0 ? ValueKind.List : ValueKind.SortedSet;
        Side side = reader.Number() == 0 ? Side.Left : Side.Right;
        var items = new Stack<Item>(); // the first element goes back last, and so is the first again
        while (!reader.IsAtEnd)
        {
            items.Push(new Item(reader.Bytes(), reader.Bytes()));
        }

        if (keys.Find(key) is { } head && CollectionValues.KindOf(head.ContentType) != kind)
        {
            reply.Status($"{Uri.EscapeDataString(key)} has another type now");
            return;
        }

        Collection collection = Collection.Open(keys, key, kind, pageBytes);
        long countBefore = collection.Items.Count;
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

        collection.Save();
        if (collection.Items.Count - countBefore < items.Count)
        {
            reply.Status($"{Uri.EscapeDataString(key)} has the member again");
        }
    }

    /// <summary>
    /// Deletes the next receipts for keys with a prefix. Returns the row after which the next step begins; empty at the
    /// end.
    /// </summary>
    public static string FlushStep(KeySpace keys, string idPrefix, string keyPrefix, string after)
    {
        long usedBefore = keys.UsedBytes;
        HeadPage page = keys.Scan(RowOf(idPrefix), after.Length == 0 ? null : after, MaxRowsPerFlushStep);
        byte[] prefix = Encoding.UTF8.GetBytes(keyPrefix);
        foreach (EntryHead row in page.Heads)
        {
            if (new PageReader(keys.ValueOf(row.Key)!).Bytes().Span.StartsWith(prefix))
            {
                keys.DeleteExisting(row.Key);
            }

            if (keys.UsedBytes - usedBefore > Command.MaxBytes)
            {
                return row.Key;
            }
        }

        return page.Next ?? "";
    }

    /// <summary>Returns the key of a receipt.</summary>
    public static string RowOf(string id) => InternalKeys.DueRow(TreeId, id);
}
