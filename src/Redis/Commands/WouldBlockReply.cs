using Diststore.Redis.Types;

namespace Diststore.Redis.Commands;

/// <summary>
/// The reply of the primary to a blocking command that has found nothing, and must wait. No client gets
/// it.
/// </summary>
internal static class WouldBlockReply
{
    /// <summary>Returns the reply, with the arguments for the next attempts; none to keep the arguments.</summary>
    public static byte[] ReplyOf(byte[][] nextArguments)
    {
        var writer = new PageWriter();

        Array.ForEach(nextArguments, argument => writer.Bytes(argument));
        return writer.Finish();
    }

    /// <summary>Returns the arguments of <see cref="ReplyOf"/>.</summary>
    public static byte[][] Read(byte[] reply)
    {
        var reader = new PageReader(reply);

        List<byte[]> arguments = [];
        while (!reader.IsAtEnd)
        {
            arguments.Add(reader.Bytes().ToArray());
        }

        return [.. arguments];
    }
}
