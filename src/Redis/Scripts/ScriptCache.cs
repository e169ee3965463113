namespace Diststore.Redis.Scripts;

/// <summary>
/// The most recently used scripts of EVAL_RO, in memory, because a query cannot write to the <see cref="ScriptStore"/>.
/// It has the limits of one list there. Thread-safe.
/// </summary>
internal sealed class ScriptCache
{
    private readonly Lock _lock = new(); // guards the fields below
    private readonly OrderedDictionary<string, byte[]> _sources = []; // by digest, the least recently used first
    private int _bytes;

    /// <summary>Returns the source of a script, or null, and keeps it from being dropped soon.</summary>
    public byte[]? Use(string digest)
    {
        lock (_lock)
        {
            if (_sources.Remove(digest, out byte[]? source))
            {
                _sources.Add(digest, source);
            }

            return source;
        }
    }

    /// <summary>Adds or uses a script, and drops the oldest ones beyond the limits.</summary>
    public void Add(string digest, byte[] source)
    {
        lock (_lock)
        {
            if (Use(digest) is not null)
            {
                return;
            }

            _sources.Add(digest, source);
            _bytes += source.Length;
            while (_sources.Count > ScriptStore.MaxRecentScripts || _bytes > ScriptStore.MaxBytesPerList)
            {
                _bytes -= _sources.GetAt(0).Value.Length;
                _sources.RemoveAt(0);
            }
        }
    }

    public void Clear()
    {
        lock (_lock)
        {
            _sources.Clear();
            _bytes = 0;
        }
    }
}
