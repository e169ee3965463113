using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands.Geo;

namespace Diststore.Redis.Commands.Collections;

/// <summary>The parts that SORT and the searches of <see cref="GeoSearch"/> share.</summary>
internal static class SortedResults
{
    /// <summary>The <see cref="KeySpace.Work"/> of a comparison, besides that for its bytes.</summary>
    public const int ComparisonWork = 32;

    /// <summary>Returns the specs of a query with the option STORE, and of its form with _RO.</summary>
    public static DataCommandSpec[] SpecsOf(DataCommandSpec query) =>
        [
            query with
            {
                Name = query.Name + "_ro",
            },
            query with
            {
                Flags = query.Flags | CommandFlags.Write | CommandFlags.Grows,
                Keys = KeySpec.FoundBy(arguments => FindKeys(arguments, firstOption: -query.Arity)) with
                {
                    First = 1,
                    Count = 1,
                },
                IsQueryWithOneKey = true,
            },
        ];

    /// <summary>
    /// Returns the items in order, and sorts only those that are taken. Unlike the sorts of .NET, it lets the exception
    /// of a limit pass.
    /// </summary>
    public static IEnumerable<T> Order<T>(List<T> items, Comparison<T> compare)
    {
        var heap = new PriorityQueue<T, T>(items.Zip(items), Comparer<T>.Create(compare));
        while (heap.Count > 0)
        {
            yield return heap.Dequeue();
        }
    }

    // The second key follows the last STORE or STOREDIST.
    private static KeySpec FindKeys(byte[][] arguments, int firstOption)
    {
        KeySpec keys = KeySpec.One;
        for (int i = firstOption; i < arguments.Length - 1; i++)
        {
            string option = CommandContext.Option(arguments[i]);
            if (option is "STORE" or "STOREDIST")
            {
                keys = KeySpec.Two with { Step = i };
            }

            i += option is "STORE" or "STOREDIST" or "BY" or "GET" ? 1 : 0;
        }

        return keys;
    }
}
