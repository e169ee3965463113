using static Diststore.Redis.Commands.CommandFlags;

namespace Diststore.Redis.Commands;

/// <summary>The commands that count distinct elements with a <see cref="HyperLogLog"/>, which is a string.</summary>
internal static class HyperLogLogCommands
{
    public static readonly CommandInfo[] Rows =
    [
        new("pfadd", -2, Write | ReadsValues | Slow | Grows, Add),
        new(
            "pfcount",
            -2,
            ReadsValues | Slow,
            static call => call.Reply.Integer(UnionOf(call).Estimate()),
            KeySpec.All
        ),
        new("pfmerge", -2, Write | ReadsValues | Slow | Grows, Merge, KeySpec.All),
    ];

    private static void Add(Call call)
    {
        HyperLogLog counter = UnionOf(call);
        bool isChanged = call.FindKey() is null;
        for (int i = 2; i < call.Count; i++)
        {
            isChanged |= counter.Add(call[i]);
        }

        if (isChanged)
        {
            StringCommands.Update(call, counter.ToValue());
        }

        call.Reply.Integer(isChanged);
    }

    // The target is one of the sources.
    private static void Merge(Call call)
    {
        StringCommands.Update(call, UnionOf(call).ToValue());
        call.Reply.Ok();
    }

    private static HyperLogLog UnionOf(Call call)
    {
        var union = new HyperLogLog();
        foreach (string key in call.Command.Keys)
        {
            call.Keys.CountWork(4 * HyperLogLog.RegisterCount);
            if (call.StringOf(key) is { } value)
            {
                union.Merge(value);
            }
        }

        return union;
    }
}
