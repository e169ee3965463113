using System.Text.Unicode;

namespace Diststore.Client;

internal static class MediaTypes
{
    public const string Text = "text/plain; charset=utf-8";
    public const string Bytes = "application/octet-stream";
    public const string Json = "application/json";
    public const string Problem = "application/problem+json";
    public const string JsonLines = "application/x-ndjson";

    /// <summary>Returns the type for bytes that come without one.</summary>
    public static string Of(ReadOnlySpan<byte> value) => Utf8.IsValid(value) ? Text : Bytes;
}
