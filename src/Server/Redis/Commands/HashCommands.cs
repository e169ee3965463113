using System.Globalization;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>
/// The commands for hashes. Each gets the fields of its key in the order in which they were added; none if it does not
/// exist. A set is a hash without values, and a sorted set one whose values are scores. So they use these commands too.
/// </summary>
internal static class HashCommands
{
    /// <summary>Returns a command that decodes its hash first.</summary>
    public static Func<Call, string?> Of(Func<Call, Dictionary<string, string>, string?> command) =>
        call =>
        {
            if (call.Items() is not { } items)
            {
                return Errors.Malformed;
            }

            var fields = new Dictionary<string, string>(items.Count / 2, StringComparer.Ordinal);
            for (int i = 0; i < items.Count; i++)
            {
                fields[items[i]] = CollectionValues.HasPairs(call.Info.Type!.Value) ? items[++i] : "";
            }

            return command(call, fields);
        };

    public static string? Get(Call call, Dictionary<string, string> fields) =>
        call.ItemOrNull(fields.GetValueOrDefault(call.Text(2)));

    public static string? GetMany(Call call, Dictionary<string, string> fields) =>
        call.Array([.. call.Texts(2).Select(fields.GetValueOrDefault)]);

    public static string? GetAll(Call call, Dictionary<string, string> fields)
    {
        call.Reply.Map(fields.Count);
        Array.ForEach(ItemsOf(fields), call.Reply.Latin1BulkOrNull);
        return null;
    }

    public static string? Names(Call call, Dictionary<string, string> fields) => call.Array(fields.Keys);

    public static string? Values(Call call, Dictionary<string, string> fields) => call.Array(fields.Values);

    public static string? Count(Call call, Dictionary<string, string> fields) => call.Integer(fields.Count);

    public static string? Exists(Call call, Dictionary<string, string> fields) =>
        call.Integer(fields.ContainsKey(call.Text(2)));

    public static string? Length(Call call, Dictionary<string, string> fields) =>
        call.Integer(fields.GetValueOrDefault(call.Text(2), "").Length);

    public static string? Set(Call call, Dictionary<string, string> fields)
    {
        if (call.Count % 2 == 1)
        {
            return Errors.Arity(call.Info.Name);
        }

        int before = fields.Count;
        for (int i = 2; i < call.Count; i += 2)
        {
            fields[call.Text(i)] = call.Text(i + 1);
        }

        return Store(call, fields) ?? (call.Info.Name == "hmset" ? call.Ok() : call.Integer(fields.Count - before));
    }

    public static string? SetIfAbsent(Call call, Dictionary<string, string> fields) =>
        fields.ContainsKey(call.Text(2)) ? call.Integer(false) : Set(call, fields);

    public static string? Delete(Call call, Dictionary<string, string> fields)
    {
        int count = call.Texts(2).Count(fields.Remove);
        return (count > 0 ? Store(call, fields) : null) ?? call.Integer(count);
    }

    public static string? AddMembers(Call call, Dictionary<string, string> members)
    {
        int count = call.Texts(2).Count(member => members.TryAdd(member, ""));
        return (count > 0 ? Store(call, members) : null) ?? call.Integer(count);
    }

    public static string? Members(Call call, Dictionary<string, string> members)
    {
        call.Reply.Set(members.Count);
        Array.ForEach([.. members.Keys], call.Reply.Latin1BulkOrNull);
        return null;
    }

    public static string? ExistEach(Call call, Dictionary<string, string> members)
    {
        call.Reply.Array(call.Count - 2);
        Array.ForEach([.. call.Texts(2).Select(members.ContainsKey)], call.Reply.Integer);
        return null;
    }

    public static string? Add(Call call, Dictionary<string, string> fields)
    {
        if (!Numbers.TryParse(call[3], out long step))
        {
            return Errors.NoInteger;
        }

        if (!Numbers.TryParse(NumberOf(call, fields), out long number))
        {
            return "ERR hash value is not an integer";
        }

        if (Numbers.AddOrGetError(number, step, out long sum) is { } error)
        {
            return error;
        }

        fields[call.Text(2)] = sum.ToString(CultureInfo.InvariantCulture);
        return Store(call, fields) ?? call.Integer(sum);
    }

    public static string? AddFloat(Call call, Dictionary<string, string> fields)
    {
        byte[] number = NumberOf(call, fields);
        if (Numbers.AddOrGetError(number, call[3], out byte[] sum) is { } error)
        {
            return Numbers.ParseFloat(call[3]) is not { } step ? error
                : double.IsInfinity(step) ? "ERR value is NaN or Infinity"
                : Numbers.ParseFloat(number) is null ? "ERR hash value is not a float"
                : error;
        }

        fields[call.Text(2)] = Encoding.ASCII.GetString(sum);
        return Store(call, fields) ?? call.Value(sum);
    }

    /// <summary>Returns random fields. With a negative count, a field can come several times.</summary>
    public static string? Draw(Call call, Dictionary<string, string> fields)
    {
        long count = 1;
        string? error =
            call.Count > 2 && !Numbers.TryParse(call[2], out count) ? Errors.NoInteger
            : call.Count > 4
            || (call.Count == 4 && (call.Info.Name, Call.Option(call[3])) != ("hrandfield", "WITHVALUES"))
                ? Errors.Syntax
            : count < -Command.MaxKeys ? $"ERR value is out of range: at most {Command.MaxKeys} fields can be drawn"
            : null;
        if (error is not null)
        {
            return error;
        }

        // Names are drawn with their values. Otherwise 10,000 look-ups of a long name would hash gigabytes.
        KeyValuePair<string, string>[] drawn = [.. fields];
        drawn =
            count >= 0 || drawn.Length == 0
                ? [.. drawn.Shuffle().Take(int.CreateSaturating(count))]
                : Random.Shared.GetItems(drawn, (int)-count);
        return call.Count switch
        {
            2 => call.ItemOrNull(drawn.FirstOrDefault().Key),
            3 => call.Array([.. drawn.Select(static field => field.Key)]),
            _ => call.Array(
                [.. drawn.SelectMany(static field => new[] { field.Key, field.Value })],
                inPairs: call.Reply.Protocol == 3
            ),
        };
    }

    /// <summary>Returns all matching fields at once, as Redis does for a small hash.</summary>
    public static string? Scan(Call call, Dictionary<string, string> fields)
    {
        if (ScanOptions.Read(call.Command.Arguments, cursorAt: 2, out ScanOptions options) is { } error)
        {
            return error;
        }

        long work = fields.Keys.Sum(static name => (long)name.Length) * options.Pattern.Length / 2;
        call.Keys.AddUsedBytes(work);
        if (work > Command.MaxBytes)
        {
            return "ERR the pattern is too long for so many bytes";
        }

        var matching = fields
            .Where(field => Glob.Matches(options.Pattern, Encoding.Latin1.GetBytes(field.Key)))
            .ToDictionary();
        call.Reply.Array(2);
        call.Reply.Bulk("0");
        return call.Array(options.OmitsValues || call.Info.Type == ValueKind.Set ? matching.Keys : ItemsOf(matching));
    }

    /// <summary>Replaces the fields of the first key. Returns the error, or null.</summary>
    public static string? Store(Call call, IEnumerable<KeyValuePair<string, string>> fields) =>
        call.Store(call.Info.Type == ValueKind.Set ? [.. fields.Select(static field => field.Key)] : ItemsOf(fields));

    private static byte[] NumberOf(Call call, Dictionary<string, string> fields) =>
        Encoding.Latin1.GetBytes(fields.GetValueOrDefault(call.Text(2), "0"));

    private static string[] ItemsOf(IEnumerable<KeyValuePair<string, string>> fields) =>
        [.. fields.SelectMany(static field => new[] { field.Key, field.Value })];
}
