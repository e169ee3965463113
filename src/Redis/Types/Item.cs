namespace Diststore.Redis.Types;

/// <summary>An element in a <see cref="Page"/>. The bytes must not change.</summary>
/// <param name="Key">The bytes by which a sorted tree orders its items; empty in a list.</param>
/// <param name="Value">The other bytes.</param>
internal readonly record struct Item(ReadOnlyMemory<byte> Key, ReadOnlyMemory<byte> Value)
{
    /// <summary>The approximate size in a page, in bytes.</summary>
    public int SizeBytes => SizeOf(Key.Length, Value.Length);

    public static int SizeOf(int keyBytes, int valueBytes) => 2 + keyBytes + valueBytes;

    public void Write(PageWriter writer)
    {
        writer.Bytes(Key.Span);
        writer.Bytes(Value.Span);
    }
}
