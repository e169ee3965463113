using Diststore.Server.Formats;

namespace Diststore.Server.Redis.Blocking;

/// <summary>
/// The reply of the primary to an attempt that has found nothing. No reply of RESP begins like it, and no client gets
/// it.
/// </summary>
internal static class NothingFound
{
    private const byte Marker = 0;

    /// <summary>Returns the reply, with the arguments for the next attempts; none to keep the arguments.</summary>
    public static byte[] ReplyOf(byte[][] nextArguments)
    {
        var writer = new PageWriter();
        writer.Number(Marker);
        Array.ForEach(nextArguments, argument => writer.Bytes(argument));
        return writer.Finish();
    }

    /// <summary>Returns the arguments of <see cref="ReplyOf"/>; null for any other reply.</summary>
    public static byte[][]? Read(byte[] reply)
    {
        if (reply is not [Marker, ..])
        {
            return null;
        }

        var reader = new PageReader(reply);
        reader.Number();
        List<byte[]> arguments = [];
        while (!reader.IsAtEnd)
        {
            arguments.Add(reader.Bytes().ToArray());
        }

        return [.. arguments];
    }
}
