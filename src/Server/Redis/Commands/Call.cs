using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Protocol;

namespace Diststore.Server.Redis.Commands;

/// <summary>How a command counts time.</summary>
internal enum TimeUnit
{
    Seconds,
    Milliseconds,
    UnixSeconds,
    UnixMilliseconds,
}

/// <summary>
/// A command while it is evaluated. The methods that write a reply return null, so that a command can end with them.
/// </summary>
internal readonly record struct Call(CommandInfo Info, Command Command, KeySpace Keys, RespWriter Reply)
{
    /// <summary>The work to decode an item, in the bytes of <see cref="KeySpace.UsedBytes"/>.</summary>
    public const int ItemCost = 8;

    /// <summary>The first key.</summary>
    public string Key => Command.Keys[0];

    /// <summary>The number of arguments with the name.</summary>
    public int Count => Command.Arguments.Length;

    /// <summary>The primary's clock in Unix milliseconds.</summary>
    public long Now => Keys.Now.ToUnixTimeMilliseconds();

    public byte[] this[int index] => Command.Arguments[index];

    /// <summary>Returns an argument in upper case, to compare it with the names of options.</summary>
    public static string Option(byte[] argument) =>
        argument.Length <= 16 && Ascii.IsValid(argument) ? Encoding.ASCII.GetString(argument).ToUpperInvariant() : "";

    /// <summary>Returns the error if a value would be too long, or null. Call it before the value is built.</summary>
    public string? CheckLength(long bytes) =>
        bytes > Keys.MaxValueBytes
            ? $"ERR string exceeds maximum allowed size of {Keys.MaxValueBytes} bytes (Limits:MaxValueBytes)"
            : null;

    /// <summary>Reads an expiry as Unix milliseconds. Returns the error, or null.</summary>
    public string? ReadExpiry(int index, TimeUnit unit, bool mustBePositive, out long at)
    {
        at = 0;
        if (!Numbers.TryParse(this[index], out long number))
        {
            return Errors.NoInteger;
        }

        Int128 milliseconds = (Int128)number * (unit is TimeUnit.Seconds or TimeUnit.UnixSeconds ? 1000 : 1);
        Int128 sum = milliseconds + (unit is TimeUnit.Seconds or TimeUnit.Milliseconds ? Now : 0);
        at = (long)sum;
        if (milliseconds < long.MinValue || sum > long.MaxValue || (mustBePositive && number <= 0))
        {
            return $"ERR invalid expire time in '{Info.Name}' command";
        }

        return sum - Now > (long)Write.MaxTimeToLive.TotalMilliseconds
            ? $"ERR invalid expire time in '{Info.Name}' command: the limit is {Write.MaxTimeToLive.Days} days from now"
            : null;
    }

    /// <summary>
    /// Reads the first and the last rank, which follow the key. Negative ones count from the end. Returns the error, or
    /// null.
    /// </summary>
    public string? ReadRanks(int count, out Range range)
    {
        bool isValid = Numbers.TryParse(this[2], out long first) & Numbers.TryParse(this[3], out long last);
        (first, last) = (
            Math.Max(0, first < 0 ? count + first : first),
            Math.Min(count - 1, last < 0 ? count + last : last)
        );
        range = first > last ? 0..0 : (int)first..((int)last + 1);
        return isValid ? null : Errors.NoInteger;
    }

    /// <summary>
    /// Stores a value that expires at Unix milliseconds, or never. If that time has passed, deletes the key.
    /// </summary>
    public void Put(string key, byte[] value, string? contentType, long? expiresAt)
    {
        if (expiresAt <= Now)
        {
            Keys.Delete(key);
            return;
        }

        Keys.Put(key, value, contentType, expiresAt is { } at ? DateTimeOffset.FromUnixTimeMilliseconds(at) : null);
    }

    /// <summary>Replaces the value of the first key, and keeps its expiry and its media type.</summary>
    public void Update(byte[] value, string? typeIfNew = null)
    {
        EntryHead? head = Keys.Find(Key);
        Keys.Put(Key, value, head is null ? typeIfNew : head.ContentType, head?.ExpiresAt);
    }

    /// <summary>Returns an argument as an item of a collection.</summary>
    public string Text(int index) => Encoding.Latin1.GetString(this[index]);

    /// <summary>Returns the arguments from an index on as items.</summary>
    public IEnumerable<string> Texts(int first) => Command.Arguments.Skip(first).Select(Encoding.Latin1.GetString);

    /// <summary>Returns the type of a key; a missing one is a string.</summary>
    public ValueKind KindOf(string key) => CollectionValues.KindOf(Keys.Find(key)?.ContentType);

    /// <summary>
    /// Returns the items of the first key; none if it does not exist, and null if its value is malformed.
    /// </summary>
    public List<string>? Items()
    {
        byte[]? value = Keys.ValueOf(Key);
        List<string>? items = value is null ? [] : CollectionValues.Decode(Info.Type!.Value, value);
        Keys.AddUsedBytes((ItemCost * (items?.Count ?? 0)) + ((value?.Length ?? 0) / 16));
        return items;
    }

    /// <summary>
    /// Replaces the items of the first key, and deletes it if there are none. Returns the error, or null.
    /// </summary>
    public string? Store(IReadOnlyCollection<string> items)
    {
        ValueKind kind = Info.Type!.Value;
        long maxBytes = Math.Min(CollectionValues.MaxBytes, Keys.MaxValueBytes);
        switch (CollectionValues.Encode(items, maxBytes))
        {
            case null:
                return $"ERR a {CollectionValues.NameOf(kind)} may have at most {maxBytes} bytes, with {CollectionValues.LengthBytes} for each item";
            case []:
                Keys.Delete(Key);
                return null;
            case var value:
                Update(value, CollectionValues.MediaTypeOf(kind));
                return null;
        }
    }

    public string? ItemOrNull(string? item)
    {
        Reply.Latin1BulkOrNull(item);
        return null;
    }

    /// <summary>
    /// Writes items, or returns the error if they are too long: a client can ask for the same one many times.
    /// </summary>
    public string? Array(IReadOnlyCollection<string?> items, bool inPairs = false)
    {
        if (items.Sum(static item => (long)(item?.Length ?? 0)) > Command.MaxBytes)
        {
            Keys.AddUsedBytes(Command.MaxBytes); // otherwise a transaction could repeat this work without end
            return Errors.TooLarge;
        }

        Reply.Array(inPairs ? items.Count / 2 : items.Count);
        foreach ((int i, string? item) in items.Index())
        {
            Reply.Raw(inPairs && i % 2 == 0 ? "*2\r\n"u8 : []);
            Reply.Latin1BulkOrNull(item);
        }

        return null;
    }

    public string? Ok()
    {
        Reply.Ok();
        return null;
    }

    public string? Integer(long number)
    {
        Reply.Integer(number);
        return null;
    }

    public string? Integer(bool isTrue) => Integer(isTrue ? 1 : 0);

    public string? Value(byte[]? value)
    {
        Reply.BulkOrNull(value);
        return null;
    }
}
