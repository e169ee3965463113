using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>The commands for lists. Each gets the items of its key; none if it does not exist.</summary>
internal static class ListCommands
{
    /// <summary>Returns a command that decodes its list first.</summary>
    public static Func<Call, string?> Of(Func<Call, List<string>, string?> command) =>
        call => call.Items() is { } items ? command(call, items) : Errors.Malformed;

    public static string? Count(Call call, List<string> items) => call.Integer(items.Count);

    public static string? Get(Call call, List<string> items) =>
        items.Count == 0
            ? call.ItemOrNull(null)
            : ReadIndex(call, items, out int? index) ?? call.ItemOrNull(index is { } at ? items[at] : null);

    public static string? GetRange(Call call, List<string> items) =>
        call.ReadRanks(items.Count, out Range range) ?? call.Array(items[range]);

    /// <summary>LPUSH, RPUSH, and with an X at the end only to a list that exists.</summary>
    public static string? Push(Call call, List<string> items)
    {
        if (items.Count == 0 && call.Info.Name[^1] == 'x')
        {
            return call.Integer(0);
        }

        bool isLeft = call.Info.Name[0] == 'l';
        items.InsertRange(isLeft ? 0 : items.Count, [.. isLeft ? call.Texts(2).Reverse() : call.Texts(2)]);
        return call.Store(items) ?? call.Integer(items.Count);
    }

    public static string? Pop(Call call, List<string> items)
    {
        long asked = 1;
        if (call.Count > 3 || (call.Count == 3 && !(Numbers.TryParse(call[2], out asked) && asked >= 0)))
        {
            return call.Count > 3 ? Errors.Arity(call.Info.Name) : "ERR value is out of range, must be positive";
        }

        if (items.Count == 0 && call.Count == 3)
        {
            call.Reply.NullArray();
            return null;
        }

        (bool isLeft, int count) = (call.Info.Name[0] == 'l', (int)Math.Min(asked, items.Count));
        List<string> taken = isLeft ? items[..count] : [.. Enumerable.Reverse(items[^count..])];
        return (count > 0 ? call.Store(isLeft ? items[count..] : items[..^count]) : null)
            ?? (call.Count == 3 ? call.Array(taken) : call.ItemOrNull(taken.FirstOrDefault()));
    }

    public static string? Set(Call call, List<string> items)
    {
        int? index = null;
        if (
            (
                items.Count == 0
                    ? "ERR no such key"
                    : ReadIndex(call, items, out index) ?? (index is null ? "ERR index out of range" : null)
            ) is
            { } error
        )
        {
            return error;
        }

        items[index!.Value] = call.Text(3);
        return call.Store(items) ?? call.Ok();
    }

    public static string? Trim(Call call, List<string> items) =>
        call.ReadRanks(items.Count, out Range range) ?? call.Store(items[range]) ?? call.Ok();

    /// <summary>Removes the first items with a value; with a negative count the last ones, and with 0 all.</summary>
    public static string? Remove(Call call, List<string> items)
    {
        if (!Numbers.TryParse(call[2], out long count))
        {
            return Errors.NoInteger;
        }

        string value = call.Text(3);
        int[] found = [.. items.Index().Where(one => one.Item == value).Select(static one => one.Index)];
        int most = count == 0 ? found.Length : (int)Math.Min(Math.Abs((double)count), found.Length);
        HashSet<int> removed = [.. count < 0 ? found[^most..] : found[..most]];
        return (most > 0 ? call.Store([.. items.Where((_, i) => !removed.Contains(i))]) : null) ?? call.Integer(most);
    }

    // A negative index counts from the end. The index is null if the list has no such item.
    private static string? ReadIndex(Call call, List<string> items, out int? index)
    {
        bool isNumber = Numbers.TryParse(call[2], out long number);
        index =
            number < -items.Count || number >= items.Count ? null : (int)(number < 0 ? items.Count + number : number);
        return isNumber ? null : Errors.NoInteger;
    }
}
