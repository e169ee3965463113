using Diststore.Cluster.Paxos;

namespace Diststore.Silo.Voters;

/// <summary>Notices a node that keeps the <see cref="RestartPermit"/> for long. Thread-safe.</summary>
internal sealed class RestartPermitMonitor
{
    // An ordinary restart is over by then, and causes no warning.
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(1);

    private readonly TimeProvider _time;
    private readonly Lock _lock = new();
    private Guid _tag; // guarded by _lock
    private long _seenAt; // when this process first read _tag; guarded by _lock
    private volatile string[] _warnings = [];

    /// <summary>Follows the reads that this process makes anyway, at least one in ten seconds.</summary>
    public RestartPermitMonitor(MetadataClient metadata, TimeProvider time)
    {
        _time = time;
        metadata.ValueRead += OnRead;
    }

    /// <summary>The warning for operators, if there is one.</summary>
    public IReadOnlyList<string> Warnings => _warnings;

    private void OnRead(MetadataValue value)
    {
        MetadataDocument permit = value.Get(DocumentKind.RestartPermit);
        string holder = RestartPermit.HolderOf(permit);
        lock (_lock)
        {
            if (permit.Tag != _tag)
            {
                _tag = permit.Tag;
                _seenAt = _time.GetTimestamp();
            }

            bool isKept = holder.Length > 0 && _time.GetElapsedTime(_seenAt) >= Patience;
            _warnings = isKept ? [WarningOf(holder)] : [];
        }
    }

    private static string WarningOf(string holder) =>
        $"{holder} keeps the restart permit, so upgrades of other nodes wait; "
        + $"if it is not restarting, run 'diststore release-permit {holder}'";
}
