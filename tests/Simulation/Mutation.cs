namespace Diststore.Simulation;

/// <summary>
/// Selects the active mutation. Only the patches in <c>Mutations/</c> query it, so unpatched code has no mutations. In
/// the patched copy, this file is a part of Core.
/// </summary>
public static class Mutation
{
    private static volatile string? _name;

    public static void Activate(string? name) => _name = name;

    public static bool Is(string name) => _name == name;
}
