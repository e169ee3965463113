using System.Globalization;
using System.Text;

namespace Diststore.Load.Wide;

/// <summary>A connection to Diststore's HTTP port, with HTTP/1.1.</summary>
internal sealed class HttpLink(string address) : Link(address)
{
    public static Template Request(string method, string target, string body = "", string type = "text/plain")
    {
        string headers = body.Length == 0 ? "" : $"Content-Type: {type}\r\nContent-Length: {body.Length}\r\n";
        return new Template($"{method} {target} HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n{body}");
    }

    protected override int ReadPart(ReadOnlySpan<byte> input, ref int missing)
    {
        int headLength = input.IndexOf("\r\n\r\n"u8);
        if (headLength < 0)
        {
            return 0;
        }

        if (!input.StartsWith("HTTP/1.1 2"u8))
        {
            throw new InvalidDataException(
                $"unexpected response: {Encoding.UTF8.GetString(input).ReplaceLineEndings(" ")}"
            );
        }

        ReadOnlySpan<byte> head = input[..(headLength + 2)];
        if (head.IndexOf("Transfer-Encoding: chunked"u8) >= 0)
        {
            // The bodies are JSON, so they cannot end like the last chunk.
            bool hasEnded = input.EndsWith("\r\n0\r\n\r\n"u8);
            missing -= hasEnded ? 1 : 0;
            return hasEnded ? input.Length : 0;
        }

        int length = headLength + 4 + ContentLengthOf(head);
        missing -= length <= input.Length ? 1 : 0;
        return length <= input.Length ? length : 0;
    }

    private static int ContentLengthOf(ReadOnlySpan<byte> head)
    {
        ReadOnlySpan<byte> name = "Content-Length: "u8;
        int at = head.IndexOf(name);
        if (at < 0)
        {
            return 0;
        }

        ReadOnlySpan<byte> rest = head[(at + name.Length)..];
        return int.Parse(rest[..rest.IndexOf((byte)'\r')], CultureInfo.InvariantCulture);
    }
}
