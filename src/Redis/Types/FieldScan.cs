namespace Diststore.Redis.Types;

/// <summary>One step of a scan of a <see cref="FieldTable"/>.</summary>
/// <param name="Cursor">0 to begin, or the cursor that the previous step has returned.</param>
/// <param name="Count">About how many fields to return. At least 1.</param>
/// <param name="MaxBytes">About how large the fields may be together. The first one is returned at any size.</param>
/// <param name="SizeOf">Returns the bytes that a field counts for.</param>
internal readonly record struct FieldScan(long Cursor, long Count, long MaxBytes, Func<Field, int> SizeOf);
