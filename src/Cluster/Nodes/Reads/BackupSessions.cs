using System.Buffers;
using System.IO.Pipelines;
using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>
/// Serves backups in parts. The store writes a backup into a pipe, and pauses while the pipe is full. The client reads
/// the parts from that pipe. An open backup holds a snapshot of the store, so a backup is ended if its client stops
/// reading. Node scheduler only.
/// </summary>
internal sealed class BackupSessions(NodeContext context)
{
    /// <summary>The limit of concurrent backups.</summary>
    public const int MaxOpen = 2;

    public const int PartBytes = 512 << 10;

    // Longer than the time that the HTTP API gives a client to read one part.
    private static readonly TimeSpan IdleLimit = TimeSpan.FromSeconds(150);
    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(100);

    private readonly Dictionary<Guid, Session> _openSessions = [];

    public static Refusal NoMaster { get; } = Refusal.Unavailable("no in-sync master responds");

    /// <summary>Returns the id of a new backup.</summary>
    public Reply<Guid> Start()
    {
        if (_openSessions.Count >= MaxOpen && !TryEndOldestUnread())
        {
            return Refusal.Busy("too many backups are running; try again later");
        }

        var session = new Session(RandomIds.Create(context.Random), context.Timestamp);
        _openSessions[session.Id] = session;

        // An open backup keeps the store from closing, so the backup must end when the node stops.
        session.StopRegistration = context.Stopping.UnsafeRegister(_ => End(session.Id), state: null);
        context.Supervise(WriteBackupToPipeAsync(session));
        context.Supervise(EndWhenIdleOrDiskFillsAsync(session));
        return session.Id;
    }

    /// <summary>
    /// Reads the next part of a backup. An empty part means that the backup is complete. A part whose bytes are
    /// <see langword="null"/> means that the backup has failed or does not exist.
    /// </summary>
    public async Task<BackupPart> ReadAsync(Guid id)
    {
        if (!_openSessions.TryGetValue(id, out Session? session))
        {
            return new BackupPart(Bytes: null);
        }

        session.LastReadAt = context.Timestamp;
        session.HasReader = true;
        try
        {
            byte[] bytes = await ReadPartAsync(session.Pipe.Reader);
            if (bytes.Length == 0)
            {
                End(session.Id);
            }

            return new BackupPart(bytes);
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            End(session.Id);
            return new BackupPart(Bytes: null);
        }
    }

    /// <summary>Ends a backup. Returns <see langword="false"/> if it does not exist.</summary>
    public bool End(Guid id)
    {
        if (!_openSessions.Remove(id, out Session? session))
        {
            return false;
        }

        session.StopRegistration.Dispose();
        session.Ended.Cancel();
        session.Pipe.Reader.Complete();
        return true;
    }

    private static async Task<byte[]> ReadPartAsync(PipeReader reader)
    {
        // Without AsTask, the pipe would not continue this method on the node's scheduler.
        System.IO.Pipelines.ReadResult read = await reader.ReadAtLeastAsync(PartBytes).AsTask();
        byte[] bytes = read.Buffer.Slice(0, Math.Min(PartBytes, read.Buffer.Length)).ToArray();
        reader.AdvanceTo(read.Buffer.GetPosition(bytes.Length));
        return bytes;
    }

    // A caller that gets no reply in time starts again, and nobody ever reads or ends its first backup.
    private bool TryEndOldestUnread() =>
        _openSessions.Values.Where(static open => !open.HasReader).MinBy(static open => open.LastReadAt) is { } oldest
        && End(oldest.Id);

    private async Task WriteBackupToPipeAsync(Session session)
    {
        try
        {
            await context.Store.WriteBackupAsync(session.Pipe.Writer.AsStream(leaveOpen: true), session.Ended.Token);
            await session.Pipe.Writer.CompleteAsync();
        }
        catch (StoreFailedException e)
        {
            // The store is damaged. The pipe passes the error to ReadAsync. The rethrow stops this node.
            await session.Pipe.Writer.CompleteAsync(e);
            throw;
        }
        catch (Exception e)
        {
            context.Log.BackupFailed(ExceptionText.ReasonOf(e));
            await session.Pipe.Writer.CompleteAsync(e);
        }
    }

    // The snapshot of a backup keeps all values that are overwritten meanwhile. So the store could fill its own disk,
    // and never compact again. A backup that begins on a full disk goes on, because it may have to rescue the data.
    private async Task EndWhenIdleOrDiskFillsAsync(Session session)
    {
        bool hadRoom = context.Store.RecentSpace != DiskSpace.Full;
        while (_openSessions.ContainsKey(session.Id))
        {
            await context.Delay(CheckPeriod);
            if (context.TimeSince(session.LastReadAt) >= IdleLimit)
            {
                End(session.Id);
            }
            else if (hadRoom && context.Store.RecentSpace == DiskSpace.Full && End(session.Id))
            {
                context.Log.BackupFailed("this node's disk has filled up; free space, and start the backup again");
            }
        }
    }

    private sealed class Session(Guid id, long lastReadAt)
    {
        public Guid Id => id;

        public long LastReadAt { get; set; } = lastReadAt;

        public bool HasReader { get; set; }

        public CancellationTokenRegistration StopRegistration { get; set; }

        public CancellationTokenSource Ended { get; } = new();

        public Pipe Pipe { get; } =
            new(new PipeOptions(pauseWriterThreshold: 4 * PartBytes, resumeWriterThreshold: 2 * PartBytes));
    }
}
