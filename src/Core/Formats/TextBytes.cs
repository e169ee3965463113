using System.Text;

namespace Diststore.Core.Formats;

/// <summary>Turns the bytes of a file or a value into text. The client compiles this file too.</summary>
internal static class TextBytes
{
    // The encoding has a preamble. Otherwise StreamReader would replace it with a lenient one after a byte order mark.
    private static readonly UTF8Encoding StrictUtf8 = new(
        encoderShouldEmitUTF8Identifier: true,
        throwOnInvalidBytes: true
    );

    /// <summary>Returns the text, without its byte order mark.</summary>
    /// <param name="bytes">The content.</param>
    /// <param name="encoding">
    /// The encoding, unless a byte order mark names another. Default: UTF-8. <see cref="Encoding.UTF8"/> replaces
    /// invalid bytes, which suits a format that has only ASCII outside its comments.
    /// </param>
    /// <exception cref="DecoderFallbackException">The bytes are invalid in their encoding.</exception>
    public static string Decode(byte[] bytes, Encoding? encoding = null)
    {
        using StreamReader reader = Open(new MemoryStream(bytes), encoding);
        return reader.ReadToEnd();
    }

    /// <summary>Like <see cref="Decode"/>, for a long text.</summary>
    public static StreamReader Open(Stream bytes, Encoding? encoding = null) => new(bytes, encoding ?? StrictUtf8);
}
