namespace Diststore.Core.Model;

/// <summary>Creates ids from an injected random number generator, so that a simulation can be replayed.</summary>
public static class RandomIds
{
    /// <summary>Returns 128 random bits.</summary>
    public static Guid Create(Random random)
    {
        Span<byte> bytes = stackalloc byte[16];
        random.NextBytes(bytes);
        return new Guid(bytes);
    }
}
