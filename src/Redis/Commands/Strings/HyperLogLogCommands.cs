using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands.Strings;

/// <summary>The commands that count distinct elements with a <see cref="HyperLogLog"/>, which is a string.</summary>
internal static class HyperLogLogCommands
{
    public static readonly DataCommandSpec[] Specs =
    [
        new("pfadd", -2, Write | ReadsValues | Slow | Grows, Add),
        new(
            "pfcount",
            -2,
            ReadsValues | Slow,
            static context => context.Reply.Integer(UnionOf(context).Estimate()),
            KeySpec.All
        ),
        new("pfmerge", -2, Write | ReadsValues | Slow | Grows, Merge, KeySpec.All),
    ];

    private static void Add(CommandContext context)
    {
        bool isChanged = HyperLogLog.IsDense(context) ? AddInPlace(context) : AddAndEncode(context);
        if (isChanged)
        {
            context.NotifyString("pfadd");
        }

        context.Reply.Integer(isChanged);
    }

    private static bool AddInPlace(CommandContext context)
    {
        bool isChanged = false;
        for (int i = 2; i < context.Count; i++)
        {
            isChanged |= HyperLogLog.AddToDense(context, context[i]);
        }

        if (isChanged)
        {
            HyperLogLog.InvalidateCount(context);
        }

        return isChanged;
    }

    private static bool AddAndEncode(CommandContext context)
    {
        HyperLogLog counter = UnionOf(context);
        bool isChanged = context.FindKey() is null;
        for (int i = 2; i < context.Count; i++)
        {
            isChanged |= counter.Add(context[i]);
        }

        if (isChanged)
        {
            StringCommands.Update(context, counter.ToValue());
        }

        return isChanged;
    }

    // The target is one of the sources.
    private static void Merge(CommandContext context)
    {
        StringCommands.Update(context, UnionOf(context).ToValue());
        context.NotifyString("pfadd");
        context.Reply.Ok();
    }

    private static HyperLogLog UnionOf(CommandContext context)
    {
        var union = new HyperLogLog();
        foreach (string key in context.Command.Keys)
        {
            context.Keys.CountWork(4 * HyperLogLog.RegisterCount);
            if (context.StringOf(key) is { } value)
            {
                union.Merge(value);
            }
        }

        return union;
    }
}
