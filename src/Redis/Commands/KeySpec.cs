using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands;

/// <summary>Says which arguments of a command are keys. The name has the position 0.</summary>
/// <param name="First">The position of the first key.</param>
/// <param name="Count">The number of keys from there on, or <see cref="ToEnd"/> or <see cref="ToLastButOne"/>.</param>
/// <param name="Step">The distance between two of these keys.</param>
/// <param name="CountAt">The position of an argument that says how many keys follow it (numkeys); 0 for none.</param>
internal sealed record KeySpec(int First, int Count, int Step = 1, int CountAt = 0)
{
    public const int ToEnd = -1;
    public const int ToLastButOne = -2;

    public static KeySpec None { get; } = new(First: 0, Count: 0);

    public static KeySpec One { get; } = new(First: 1, Count: 1);

    public static KeySpec Second { get; } = new(First: 2, Count: 1);

    public static KeySpec Two { get; } = new(First: 1, Count: 2);

    public static KeySpec All { get; } = new(First: 1, ToEnd);

    public static KeySpec AllButLast { get; } = new(First: 1, ToLastButOne);

    private Func<byte[][], KeySpec>? Find { get; init; }

    /// <summary>Returns the keys of a command such as <c>SINTERCARD numkeys key...</c>.</summary>
    public static KeySpec NumKeysAt(int position) => new(First: 0, Count: 0, CountAt: position);

    /// <summary>Returns the keys of a command whose arguments say where they are.</summary>
    public static KeySpec FoundBy(Func<byte[][], KeySpec> find) => None with { Find = find };

    /// <summary>Returns the specification that holds for these arguments.</summary>
    public KeySpec In(byte[][] arguments) => Find?.Invoke(arguments) ?? this;

    /// <summary>Returns the number of keys. An invalid count stands for none; the command reports that error.</summary>
    public int CountIn(byte[][] arguments)
    {
        if (Find is not null)
        {
            return Find(arguments).Count;
        }

        if (Count < 0)
        {
            return (arguments.Length + 1 + Count - First) / Step;
        }

        if (CountAt == 0 || !Numbers.TryParse(arguments[CountAt], out long numKeys))
        {
            return Count;
        }

        bool isValid = numKeys > 0 && numKeys < arguments.Length - CountAt;
        return isValid ? Count + (int)numKeys : Count;
    }

    /// <summary>Returns the position of a key among the arguments.</summary>
    public int PositionOf(int index)
    {
        bool followsNumKeys = Count >= 0 && index >= Count;
        return followsNumKeys ? CountAt + 1 + (index - Count) : First + (index * Step);
    }
}
