namespace Diststore.Core.Model.Stores;

/// <summary>The space that a store needs on its disk.</summary>
/// <param name="FileBytes">The size of its files.</param>
/// <param name="ReserveBytes">The free space below which its disk is <see cref="DiskSpace.Low"/>.</param>
/// <param name="MaxReserveBytes">The size up to which the reserve grows with the files.</param>
public readonly record struct DiskNeeds(long FileBytes, long ReserveBytes, long MaxReserveBytes);
