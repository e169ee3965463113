using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands.Collections;

/// <summary>The arguments of HRANDFIELD, SRANDMEMBER and ZRANDMEMBER, which return elements at random ranks.</summary>
/// <param name="Count">The number of elements; null for one without an array. If negative, elements can repeat.</param>
/// <param name="HasValues">True if each element comes with its value or score.</param>
internal readonly record struct RandomSample(long? Count, bool HasValues)
{
    /// <summary>Reads <c>[count [option]]</c>. The option asks for values; a set has none.</summary>
    public static RandomSample Read(CommandContext context, string? valuesOption)
    {
        if (context.Count == 2)
        {
            return default;
        }

        CommandContext.RequireSyntax(context.Count == 3 || valuesOption is not null);
        long count = context.IntegerAt(2);
        CommandContext.Require(count != long.MinValue, Errors.NotNegatable);
        bool hasValues = context.Count == 4 && context.OptionAt(3) == valuesOption;
        CommandContext.RequireSyntax(context.Count == 3 || hasValues);
        CommandContext.Require(!hasValues || Math.Abs(count) <= long.MaxValue / 2, "ERR value is out of range");
        return new RandomSample(count, hasValues);
    }

    /// <summary>Draws ranks below <paramref name="length"/>, and writes the reply.</summary>
    public void Reply(CommandContext context, long length, Action<long> writeElement)
    {
        Random random = context.Keys.Random;
        if (Count is not { } asked)
        {
            if (length == 0)
            {
                context.Reply.Null();
            }
            else
            {
                writeElement(random.NextInt64(length));
            }

            return;
        }

        bool mayRepeat = asked < 0 && length > 0;
        long count = mayRepeat ? -asked : Math.Clamp(asked, 0, length);
        context.Reply.Elements(count, HasValues);

        // Floyd's algorithm draws distinct ranks without retries. The reply's size limit stops a huge count.
        HashSet<long> drawn = [];
        for (long highest = length - count; highest < length; highest++)
        {
            long rank = random.NextInt64(mayRepeat ? length : highest + 1);
            if (!mayRepeat && !drawn.Add(rank))
            {
                rank = highest;
                drawn.Add(rank);
            }

            writeElement(rank);
        }
    }
}
