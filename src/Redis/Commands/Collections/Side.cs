namespace Diststore.Redis.Commands.Collections;

/// <summary>An end of a list or a sorted set. The left one has the rank 0, and the lowest score.</summary>
internal enum Side
{
    Left,
    Right,
}

/// <summary>Converts positions, which count from a <see cref="Side"/>, to ranks, which count from the left.</summary>
internal static class Sides
{
    /// <summary>Returns the rank of a position. The same conversion returns the position of a rank.</summary>
    public static long RankOf(this Side side, long position, long length) =>
        side == Side.Left ? position : length - 1 - position;

    /// <inheritdoc cref="RankOf"/>
    public static RankRange RanksOf(this Side side, RankRange positions, long length) =>
        side == Side.Left ? positions : positions with { First = length - positions.End };

    public static Side SideAt(
        this CommandContext context,
        int index,
        string leftName = "LEFT",
        string rightName = "RIGHT"
    )
    {
        string name = context.OptionAt(index);
        CommandContext.RequireSyntax(name == leftName || name == rightName);
        return name == leftName ? Side.Left : Side.Right;
    }
}
