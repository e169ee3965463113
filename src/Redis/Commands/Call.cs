using System.Text;

namespace Diststore.Redis;

/// <summary>How a command counts time.</summary>
internal enum TimeUnit
{
    Seconds,
    Milliseconds,
    UnixSeconds,
    UnixMilliseconds,
}

/// <summary>A command while it is evaluated. The methods that write a reply return null, so that a command can end with them.</summary>
internal readonly record struct Call(CommandInfo Info, Command Command, KeySpace Keys, RespWriter Reply)
{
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
        bytes > Keys.MaxValueBytes ? $"ERR string exceeds maximum allowed size of {Keys.MaxValueBytes} bytes (Limits:MaxValueBytes)" : null;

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
        return milliseconds < long.MinValue || sum > long.MaxValue || (mustBePositive && number <= 0)
            ? $"ERR invalid expire time in '{Info.Name}' command"
            : null;
    }

    /// <summary>Stores a value that expires at Unix milliseconds, or never. If that time has passed, deletes the key.</summary>
    public void Put(string key, byte[] value, string? contentType, long? expiresAt)
    {
        if (expiresAt <= Now)
        {
            Keys.Delete(key);
            return;
        }

        long latest = Now + (long)Write.MaxTimeToLive.TotalMilliseconds;
        Keys.Put(key, value, contentType, expiresAt is { } at ? DateTimeOffset.FromUnixTimeMilliseconds(Math.Min(at, latest)) : null);
    }

    /// <summary>Replaces the value of the first key, and keeps its expiry and its media type.</summary>
    public void Update(byte[] value, string? typeIfNew = null)
    {
        EntryHead? head = Keys.Find(Key);
        Keys.Put(Key, value, head is null ? typeIfNew : head.ContentType, head?.ExpiresAt);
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
