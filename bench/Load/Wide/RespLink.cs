using System.Globalization;
using System.Text;

namespace Diststore.Load.Wide;

/// <summary>A connection to a Redis port, with RESP2.</summary>
internal sealed class RespLink(string address) : Link(address)
{
    private bool _wasZero;

    /// <summary>Returns a pipeline of commands.</summary>
    public static Template Pipeline(params string[][] commands) =>
        new(string.Concat(commands.Select(Encode)), commands.Length);

    public bool Exists(string key)
    {
        Call(Pipeline(["EXISTS", key]));
        return !_wasZero;
    }

    // The elements of an array count as further replies.
    protected override int ReadPart(ReadOnlySpan<byte> input, ref int missing)
    {
        int length = input.IndexOf((byte)'\n') + 1;
        if (length == 0)
        {
            return 0;
        }

        ReadOnlySpan<byte> line = input[..(length - 2)];
        if (line is [(byte)'-', ..] or [(byte)'$' or (byte)'*', (byte)'-', ..])
        {
            throw new InvalidDataException($"unexpected reply: {Encoding.UTF8.GetString(line)}");
        }

        _wasZero = line is [(byte)':', (byte)'0'];
        length += line[0] == '$' ? int.Parse(line[1..], CultureInfo.InvariantCulture) + 2 : 0;
        if (length > input.Length)
        {
            return 0;
        }

        missing += line[0] == '*' ? int.Parse(line[1..], CultureInfo.InvariantCulture) - 1 : -1;
        return length;
    }

    private static string Encode(string[] words) =>
        $"*{words.Length}\r\n" + string.Concat(words.Select(static word => $"${word.Length}\r\n{word}\r\n"));
}
