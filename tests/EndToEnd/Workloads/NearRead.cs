using System.Globalization;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>A read through the near cache of a Redis client, as its program prints it.</summary>
internal sealed record NearRead(int Number, long BegunAt, bool IsHit, string Key)
{
    /// <summary>Returns all reads that a program has printed.</summary>
    public static NearRead[] AllOf(ChildProcess reader) =>
        [
            .. reader
                .Output.Split('\n')[..^1]
                .Select(static line => line.Split(' '))
                .Where(static fields => fields is [_, _, "hit" or "miss", _])
                .Select(static fields => new NearRead(
                    int.Parse(fields[0], CultureInfo.InvariantCulture),
                    long.Parse(fields[1], CultureInfo.InvariantCulture),
                    fields[2] == "hit",
                    fields[3]
                )),
        ];
}
