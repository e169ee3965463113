using System.IO.Hashing;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Rows;
using Microsoft.Win32.SafeHandles;

namespace Diststore.Storage;

/// <summary>
/// Implements <see cref="IWitnessLog"/> as a plain file with a thread of its own. In the store, the log would share the
/// stalls of a full sync, and with three nodes the witness is also the learner. Each store has this file, also while it
/// is empty, so a missing one is damage. Its layout is a part of <see cref="MetaRows.Format"/>.
/// </summary>
/// <remarks>
/// The file is a series of records. Each has the length and the hash of its body, and then the body. The first record
/// is the header, a <see cref="WitnessLogState"/> that is already durable. So only the records behind that state are
/// read at a start, and only they can be torn by a crash. Each other record has a committed position, the end of a
/// batch, and the batch. Its hash has the log's id as its seed, so the remains of an earlier log do not count.
/// </remarks>
internal sealed class WitnessFile : IWitnessLog, IDisposable
{
    private const int PrefixBytes = sizeof(int) + sizeof(long);
    private const int HeaderBytes = PrefixBytes + (6 * sizeof(long));
    private const int ShortHeaderBytes = HeaderBytes - sizeof(long); // formats 10 and 11 lack the restored bytes

    // A page ends with the batch that exceeds one of these: the bytes that it has, those that it has skipped too, and
    // those that its patches restore. The reader applies a page in one step, and stores each changed value once.
    private const int PageBytes = 1 << 20;
    private const int MaxReadBytes = 8 << 20;
    private const int MaxRestoredBytes = 512 << 20;

    private readonly string _path;
    private readonly DiskThreads _thread; // one thread, so the operations run in order
    private volatile WitnessLogState _state = WitnessLogState.Damaged;
    private int _headerBytes = HeaderBytes; // a log keeps the header with which it began

    /// <summary>Opens the log in a data directory.</summary>
    /// <param name="folder">The data directory.</param>
    /// <param name="nodeName">Names the thread.</param>
    /// <param name="isWitness">
    /// True if the store's view names it as the witness. Otherwise a bad file is replaced.
    /// </param>
    public WitnessFile(string folder, string nodeName, bool isWitness)
    {
        _path = Path.Combine(folder, DataDirectory.WitnessName);
        if (File.Exists(_path))
        {
            using FileStream file = OpenForReads();
            _state = ReadState(file);
        }

        if (_state == WitnessLogState.Damaged && !isWitness)
        {
            Clear(setsAside: false);
        }

        _thread = new DiskThreads($"witness {nodeName}", threads: 1);
    }

    public WitnessLogState State => _state;

    public Task AppendAsync(long id, Batch? batch, LogPosition commit) => RunAsync(() => Append(id, batch, commit));

    public Task<WitnessPage> ReadAsync(long id, long offset, long after) => RunAsync(() => Read(id, offset, after));

    public Task ClearAsync(bool setsAside) => RunAsync(() => Clear(setsAside));

    public void Dispose() => _thread.Dispose();

    private Task<T> RunAsync<T>(Func<T> operation) =>
        _thread.RunAsync(() =>
        {
            try
            {
                return operation();
            }
            catch (UnauthorizedAccessException exception)
            {
                throw new IOException(exception.Message, exception);
            }
        });

    private WitnessLogState Append(long id, Batch? batch, LogPosition commit)
    {
        RequireIntact();

        // Opened each time, so that a deleted file fails. With an open handle, its batches would go nowhere.
        using SafeFileHandle file = File.OpenHandle(_path, FileMode.Open, FileAccess.Write, FileShare.ReadWrite);
        WitnessLogState state = _state.Id == id ? _state : new WitnessLogState(id);
        int headerBytes = _state.Id == id ? _headerBytes : HeaderBytes;

        // A new log needs its id on disk. Without a batch, the header is the write that proves the disk.
        if (_state.Id != id || batch is null)
        {
            RandomAccess.Write(file, HeaderOf(state, headerBytes), fileOffset: 0);
        }

        if (batch is not null)
        {
            RowWriter body = RowFormat.AppendBatch(new RowWriter().Position(commit).Position(batch.Last), batch);
            ReadOnlySpan<byte> record = RecordOf(body, id);
            RandomAccess.Write(file, record, headerBytes + state.Bytes);
            state = state.With(batch with { Messages = null }, commit, record.Length);
        }

        DurableFiles.Fsync(file, _path);

        // Otherwise later damage to the last record would pass as a torn append. Either header is right after a crash.
        RandomAccess.Write(file, HeaderOf(state, headerBytes), fileOffset: 0);
        _headerBytes = headerBytes;
        _state = state;
        return state;
    }

    private WitnessPage Read(long id, long offset, long after)
    {
        RequireIntact();
        using FileStream file = OpenForReads();
        file.Position = _headerBytes + offset;
        long end = _headerBytes + (_state.Id == id ? _state.Bytes : 0);
        long limit = Math.Min(end, file.Position + MaxReadBytes);
        List<Batch> batches = [];
        LogPosition commit = default;
        long bytes = 0;
        long restoredBytes = 0;
        while (file.Position < limit && bytes < PageBytes && restoredBytes < MaxRestoredBytes)
        {
            byte[] body = ReadRecord(file, id) ?? throw new IOException($"{_path} is damaged");
            var reader = new RowReader(body);
            commit = reader.Position();
            if (reader.Position().Sequence > after)
            {
                batches.Add(RowFormat.ReadBatch(reader.Rest));
                bytes += body.Length;
                restoredBytes += batches[^1].CountBytes();
            }
        }

        return new WitnessPage([.. batches], file.Position - _headerBytes, commit, IsComplete: file.Position >= end);
    }

    private WitnessLogState Clear(bool setsAside)
    {
        if (setsAside && _state.Bytes > 0)
        {
            string aside = Path.Combine(Path.GetDirectoryName(_path)!, DataDirectory.SetAsideWitnessName);
            DurableFiles.Move(_path, aside, overwrite: true);
        }

        _state = WitnessLogState.Damaged; // until the new file is complete
        DurableFiles.Write(_path, HeaderOf(WitnessLogState.None, HeaderBytes));
        _headerBytes = HeaderBytes;
        _state = WitnessLogState.None;
        return _state;
    }

    private void RequireIntact()
    {
        if (_state == WitnessLogState.Damaged)
        {
            throw new IOException($"{_path} is missing or damaged");
        }
    }

    private FileStream OpenForReads() =>
        new(_path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite, bufferSize: 64 << 10);

    private WitnessLogState ReadState(FileStream file)
    {
        if (ReadRecord(file, seed: 0) is not { } header)
        {
            return WitnessLogState.Damaged;
        }

        var reader = new RowReader(header);
        var state = new WitnessLogState(reader.Long(), reader.Long(), reader.Long(), reader.Position());
        _headerBytes = PrefixBytes + header.Length;
        state = state with { RestoredBytes = _headerBytes == ShortHeaderBytes ? state.Bytes : reader.Long() };
        if (file.Length < _headerBytes + state.Bytes)
        {
            return WitnessLogState.Damaged;
        }

        file.Position = _headerBytes + state.Bytes;
        while (ReadRecord(file, state.Id) is { } body)
        {
            reader = new RowReader(body);
            LogPosition commit = reader.Position();
            _ = reader.Position(); // the end of the batch
            state = state.With(RowFormat.ReadBatch(reader.Rest), commit, PrefixBytes + body.Length);
        }

        return state;
    }

    // Returns the body of the next record; null if it is cut off or damaged.
    private static byte[]? ReadRecord(FileStream file, long seed)
    {
        Span<byte> prefix = stackalloc byte[PrefixBytes];
        if (file.ReadAtLeast(prefix, PrefixBytes, throwOnEndOfStream: false) < PrefixBytes)
        {
            return null;
        }

        // Only a long record is worth the system call for the file's length.
        var reader = new RowReader(prefix);
        int length = reader.Int();
        if (length <= 0 || (length > PageBytes && length > file.Length - file.Position))
        {
            return null;
        }

        byte[] body = new byte[length];
        bool isWhole = file.ReadAtLeast(body, length, throwOnEndOfStream: false) == length;
        return isWhole && reader.Long() == (long)XxHash3.HashToUInt64(body, seed) ? body : null;
    }

    private static ReadOnlySpan<byte> HeaderOf(WitnessLogState state, int headerBytes)
    {
        RowWriter body = new RowWriter().Long(state.Id).Long(state.Bytes).Long(state.End).Position(state.Commit);
        return RecordOf(headerBytes == ShortHeaderBytes ? body : body.Long(state.RestoredBytes), seed: 0);
    }

    private static ReadOnlySpan<byte> RecordOf(RowWriter body, long seed)
    {
        long hash = (long)XxHash3.HashToUInt64(body.Written, seed);
        return new RowWriter().Int(body.Written.Length).Long(hash).Bytes(body.Written).Written;
    }
}
