using System.IO.Hashing;
using System.Text;
using Diststore.Core.Model.Entries;

namespace Diststore.Redis.Commands.Keys;

/// <summary>The state of a SCAN between two pages.</summary>
/// <param name="After">The key after which the scan goes on.</param>
/// <param name="KeysLeft">The keys of the database at the scan's start, less those that it has passed.</param>
internal sealed record ScanPosition(string After, long KeysLeft);

/// <summary>
/// Gives each position of a SCAN a number, because clients expect one. The number is a hash of the key, so scans at the
/// same key share it. The table keeps the recent positions in two generations. Thread-safe.
/// </summary>
internal sealed class ScanCursors
{
    /// <summary>A position stays until at least this many bytes of other positions have followed it.</summary>
    public const int MaxGenerationBytes = 16 << 20;

    // Lua's tostring keeps 14 digits, and scripts store their cursors with it.
    private const long MaxCursor = 10_000_000_000_000;

    // A cursor is valid only in its scope. Otherwise a client could guess the keys of another one.
    private Dictionary<(KeyScope, long), ScanPosition> _newer = [];
    private Dictionary<(KeyScope, long), ScanPosition> _older = [];
    private int _newerBytes;
    private readonly Lock _lock = new(); // guards the fields above

    /// <summary>For each database, the key after which the next RANDOMKEY chooses. Races do no harm.</summary>
    public string?[] RandomKeyPositions { get; } = new string?[Databases.Count];

    /// <summary>
    /// Returns the position of a cursor; null for an unknown cursor, such as 0. The scan then begins again, because an
    /// error would permanently stop a program that has stored its cursor.
    /// </summary>
    public ScanPosition? Find(KeyScope scope, long cursor)
    {
        lock (_lock)
        {
            return _newer.GetValueOrDefault((scope, cursor)) ?? _older.GetValueOrDefault((scope, cursor));
        }
    }

    /// <summary>Returns the cursor for a position. It replaces an earlier position at the same key.</summary>
    public long Add(KeyScope scope, ScanPosition position)
    {
        string key = position.After;
        long cursor = 1 + (long)(XxHash3.HashToUInt64(Encoding.UTF8.GetBytes(key)) % MaxCursor);
        lock (_lock)
        {
            while (Find(scope, cursor) is { } other && other.After != key)
            {
                cursor++;
            }

            if (_newerBytes >= MaxGenerationBytes)
            {
                _older = _newer;
                _newer = [];
                _newerBytes = 0;
            }

            if (!_newer.ContainsKey((scope, cursor)))
            {
                _newerBytes += Entry.SizeOfKey(key);
            }

            _newer[(scope, cursor)] = position;
            return cursor;
        }
    }
}
