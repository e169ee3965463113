using System.Collections.Concurrent;
using System.Text;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Commands;

namespace Diststore.Tests.Common.Http;

/// <summary>A cluster of one node, <c>n1</c>, in a dictionary.</summary>
internal sealed class FakeStore : IDiststore, INamedNodeEntries, IClusterAdmin, IClusterEvents
{
    public const string Name = "n1";

    private static readonly NodeInstruments Instruments = new(Name, null);

    private static readonly MasterView View = new(
        3,
        Guid.Empty,
        new MasterId(Name, Guid.Empty, Guid.Empty),
        null,
        false
    );

    // Latest change of each key, including tombstones.
    private readonly ConcurrentDictionary<string, Entry> _changes = new();
    private readonly ConcurrentDictionary<Guid, Queue<byte[]>> _backups = new(); // remaining parts
    private readonly Dictionary<string, Entry> _idempotencyRecords = []; // guarded by its own lock
    private volatile TaskCompletionSource _changed = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private long _sequence;

    public ConcurrentDictionary<string, Entry> Replicated { get; } = new();

    public ConcurrentDictionary<string, Entry> LocalOnly { get; } = new();

    /// <summary>The events, the newest first.</summary>
    public List<ClusterEvent> Events { get; } = [];

    /// <summary>Whether no node answers a request for events.</summary>
    public bool IsSilent { get; set; }

    /// <summary>Called before the events are read.</summary>
    public Action? OnEventsRead { get; set; }

    /// <summary>The reported requests of operators.</summary>
    public ConcurrentQueue<OperatorRequest> Reported { get; } = [];

    /// <summary>Replaces the result of local-only writes, if set.</summary>
    public WriteResult? LocalWritten { get; set; }

    /// <summary>Replaces the result of reads, if set.</summary>
    public ReadResult? Read { get; set; }

    public WriteResult? Write { get; set; }

    /// <summary>Changes the result of reads, for example its age.</summary>
    public Func<ReadResult, ReadResult> Shown { get; set; } = static result => result;

    /// <summary>The options of the last read.</summary>
    public ReadOptions? AskedRead { get; set; }

    /// <summary>Replaces the result of reads of many keys, if set.</summary>
    public MultiGetResult? Many { get; set; }

    public MultiGetRequest? AskedMany { get; private set; }

    /// <summary>The last request for a listing.</summary>
    public ListQuery? AskedList { get; private set; }

    /// <summary>Replaces the result of reads of changes, unless it returns null.</summary>
    public Func<ChangesQuery, Reply<ChangesResult>?>? Changes { get; set; }

    /// <summary>The number of reads of changes for each position.</summary>
    public ConcurrentDictionary<LogPosition, int> ChangeReads { get; } = new();

    /// <summary>Replaces the result of reads of a node's keys, unless it returns null.</summary>
    public Func<string?, string?, Reply<KeysResult>?>? Keys { get; set; }

    /// <summary>The number of a node's keys in one page.</summary>
    public int KeysPerPage { get; set; } = 3;

    public ValueTask<EventList> GetEventsAsync(int limit, CancellationToken cancellationToken = default)
    {
        OnEventsRead?.Invoke();
        return new(new EventList(IsSilent ? "" : Name, [.. Events.Take(limit)]));
    }

    /// <summary>The size of the data that listings report.</summary>
    public long LiveBytes { get; set; }

    public ValueTask<bool> ReportAsync(OperatorRequest request)
    {
        Reported.Enqueue(request);
        return new(!IsSilent);
    }

    /// <summary>The first operation of the last write.</summary>
    public Write? Asked { get; private set; }

    /// <summary>The last write.</summary>
    public IdempotencyToken? AskedToken { get; private set; }

    /// <summary>Replaces the log position of listings, if set.</summary>
    public LogPosition? ListedUpTo { get; set; }

    /// <summary>Called before each listing.</summary>
    public Action<ListQuery>? Listing { get; set; }

    public Exception? Throws { get; set; }

    public string? NotReadyReason { get; set; }

    /// <summary>The parts of the backup.</summary>
    public Queue<byte[]> BackupParts { get; set; } = new();

    /// <summary>Completes when the backup is ended.</summary>
    public TaskCompletionSource BackupEnded { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);

    /// <summary>Clears the store when it holds more than this number of changes. The sequence continues.</summary>
    public void ForgetAbove(int count)
    {
        if (_changes.Count + LocalOnly.Count > count)
        {
            Replicated.Clear();
            LocalOnly.Clear();
            _changes.Clear();
            RoleWishes.Clear();
        }
    }

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    )
    {
        if (Throws is not null)
        {
            throw Throws;
        }

        AskedRead = options;
        bool isFound =
            Replicated.TryGetValue(key, out Entry? entry)
            || (options.Scope == ReadScope.IncludingLocalOnly && LocalOnly.TryGetValue(key, out entry));
        isFound &= entry?.HasExpired(DateTimeOffset.UnixEpoch) == false;
        ReadOutcome miss = options.OnlyIfCached ? ReadOutcome.NotCached : ReadOutcome.NotFound;
        ReadOutcome outcome = isFound ? ReadOutcome.Found : miss;
        TimeSpan? timeToLive = isFound ? entry!.ExpiresAt - DateTimeOffset.UnixEpoch : null;
        return ValueTask.FromResult(
            Read ?? Shown(new ReadResult(outcome, isFound ? entry : null, Name, RemainingTimeToLive: timeToLive))
        );
    }

    public async ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    )
    {
        await Task.Yield();
        Assert.All(query.Keys, static key => Assert.Null(KeyRules.FindError(key)));
        Assert.InRange(query.Keys.Length, 0, MultiGetRequest.MaxKeys);
        AskedMany = query;
        return Many
            ?? new MultiGetResult(
                Shown(new ReadResult(ReadOutcome.Found, null, Name)),
                [.. query.Keys.Select(key => Replicated.GetValueOrDefault(key))],
                null
            );
    }

    // Finds no collection, and no queue. Only the query for queues names no key.
    public ValueTask<Reply<PipelineResult[]>> QueryAsync(CommandRequest request)
    {
        if (ReadFailure is { } failure)
        {
            return new(Refusal.Unavailable(failure.Detail ?? "no master answers"));
        }

        byte[] reply = request.Commands.FirstOrDefault() switch
        {
            ClientCommand => ReplyToTime(), // no route sends another one
            ReadSlow => new SlowReport("a", OtherMaster: null, Writes: null, Commands: []).Encode(),
            ReadDeployments => """{"deployments":[],"historyPrefixes":[],"maxValueBytes":4194304}"""u8.ToArray(),
            ReadHistory => """{"now":"2026-01-01T00:00:00Z","keys":[],"next":null}"""u8.ToArray(),
            _ => request.ListKeys() is [] ? """{"queues":[]}"""u8.ToArray() : [],
        };
        var result = new PipelineResult([new CommandResult(CommandStatus.Ok, reply)], Versions: []);
        return new(new Reply<PipelineResult[]>([result]));
    }

    public async ValueTask<WriteResult> WriteAsync(
        CommandRequest request,
        CancellationToken cancellationToken = default
    )
    {
        await Task.Yield();
        foreach (Transaction transaction in request.ListTransactions())
        {
            Assert.All(transaction.Operations, static operation => Assert.Null(KeyRules.FindError(operation.Key)));
            AskedToken = request.IdempotencyToken;
            Asked = transaction.Operations is [var only, ..] ? only : null;
        }

        if (Write is { } fixedAnswer)
        {
            return fixedAnswer.IsAcknowledged ? fixedAnswer.AsResultOfRequest() : fixedAnswer;
        }

        if (request is { Pipelines: [[StoreCommand command]] })
        {
            // This store keeps no history.
            byte[] reply = command is DeletePage page ? Delete(page) : [];
            var result = new PipelineResult([new CommandResult(CommandStatus.Ok, reply)], Versions: []);
            return new WriteResult(WriteOutcome.Done, new LogPosition(1, _sequence), Name, Pipelines: [result]);
        }

        var pending = new WaitingWrite(request, Instruments);
        lock (_idempotencyRecords)
        {
            var newest = new Dictionary<string, KeyState>(StringComparer.Ordinal);
            foreach (string key in pending.Keys)
            {
                newest[key] = (Replicated.GetValueOrDefault(key) ?? _idempotencyRecords.GetValueOrDefault(key))
                    is { } entry
                    ? KeyState.Of(entry)
                    : default;
            }

            var keys = new KeySpace(newest, DateTimeOffset.UnixEpoch, TimeProvider.System, seed: 0)
            {
                FirstPosition = new LogPosition(1, _sequence + 1),
            };
            var builder = new BatchBuilder(keys, new LogPosition(1, _sequence), usage: default);
            builder.Evaluate([pending], TestWrites.EvaluatorOn(keys));
            foreach (Entry entry in builder.ToBatch()?.WholeEntries() ?? [])
            {
                Take(entry);
            }
        }

        pending.AnswerAsEvaluated(View, new CommittedPosition(Guid.Empty, _sequence));
        return (await pending.Reply).Result with { Node = Name };
    }

    private static byte[] ReplyToTime() =>
        Encoding.ASCII.GetBytes($"*2\r\n$10\r\n{TimeProvider.System.GetUtcNow().ToUnixTimeSeconds()}\r\n$1\r\n0\r\n");

    private void Take(Entry entry)
    {
        _sequence = entry.Version.Sequence;
        if (SystemKeys.IsSystem(entry.Key))
        {
            _idempotencyRecords[entry.Key] = entry;
            return;
        }

        if (entry.IsTombstone)
        {
            Replicated.TryRemove(entry.Key, out _);
        }

        Change(entry);
    }

    /// <summary>Applies an entry or a tombstone.</summary>
    public void Change(Entry entry)
    {
        if (!entry.IsTombstone)
        {
            Replicated[entry.Key] = entry;
        }

        _changes[entry.Key] = entry;
        Interlocked
            .Exchange(ref _changed!, new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously))
            .SetResult();
    }

    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) => default;

    public async ValueTask<Reply<ChangesResult>> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    )
    {
        for (Task next = _changed.Task; ; next = _changed.Task)
        {
            Entry[] after =
            [
                .. _changes
                    .Values.Where(entry => entry.Version > query.Since.Position)
                    .OrderBy(static entry => entry.Version),
            ];
            Entry[] changed = [.. after.Where(entry => query.Filter.Matches(entry.Key))];
            if (Changes?.Invoke(query) is { } instead)
            {
                return Counted(instead);
            }

            if (changed.Length > 0)
            {
                return Counted(
                    query.Filter == default
                        ? new Reply<ChangesResult>(new(changed), Node: Name)
                        : Scanned(after, changed)
                );
            }

            try
            {
                await next.WaitAsync(query.Wait, cancellationToken);
            }
            catch (TimeoutException)
            {
                return Scanned(after, []);
            }
        }

        Reply<ChangesResult> Scanned(Entry[] after, Entry[] shown)
        {
            LogPosition through = after.Length > 0 ? after[^1].Version : default;
            return new Reply<ChangesResult>(
                new(
                    query.Filter.OmitsValues ? [] : shown,
                    Through: through,
                    ReadAt: through,
                    Headers: query.Filter.OmitsValues ? [.. shown.Select(EntryHeader.Of)] : null
                ),
                Node: Name
            );
        }

        Reply<ChangesResult> Counted(Reply<ChangesResult> result)
        {
            ChangeReads.AddOrUpdate(query.Since.Position, 1, static (_, count) => count + 1);
            return result;
        }
    }

    private byte[] Delete(DeletePage page)
    {
        lock (_idempotencyRecords)
        {
            var states = Replicated.Values.ToDictionary(static entry => entry.Key, KeyState.Of);
            var keys = new KeySpace(states, DateTimeOffset.UnixEpoch, TimeProvider.System, seed: 0)
            {
                FirstPosition = new LogPosition(1, _sequence + 1),
                Store = new SortedKeys([.. Replicated.Values.OrderBy(static entry => entry.Key, KeyOrder.Instance)]),
            };
            byte[] reply = page.Evaluate(keys);
            var builder = new BatchBuilder(keys, new LogPosition(1, _sequence), usage: default);
            builder.AssignVersions();
            foreach (Entry entry in builder.ToBatch()?.WholeEntries() ?? [])
            {
                Take(entry);
            }

            return reply;
        }
    }

    private sealed class SortedKeys(Entry[] entries) : IKeyReader
    {
        public KeyCounts KeyCounts => throw new NotSupportedException();

        public PendingFlushes Flushes => PendingFlushes.None;

        public KeyState Read(string key, bool needsValue) => throw new NotSupportedException();

        public HeaderPage ScanHeaders(HeaderScan scan)
        {
            EntryHeader[] found =
            [
                .. entries
                    .Where(entry => entry.Key.StartsWith(scan.Prefix, StringComparison.Ordinal))
                    .Where(entry => KeyOrder.Instance.Compare(entry.Key, scan.After) > 0)
                    .Select(EntryHeader.Of),
            ];
            string? next = found.Length > scan.MaxKeys ? found[scan.MaxKeys - 1].Key : null;
            return new HeaderPage([.. found.Take(scan.MaxKeys)], next, Applied: default);
        }

        public List<string> ReadLongest(byte type, string prefix, int limit) => throw new NotSupportedException();

        public void Dispose() { }
    }

    public ValueTask<Reply<ListResult>> ListAsync(ListQuery query, CancellationToken cancellationToken = default)
    {
        AskedList = query;
        Listing?.Invoke(query);
        ListedKey[] keys =
        [
            .. Replicated
                .Values.Where(entry =>
                    query.Fields != ListFields.Totals
                    && entry.Key.StartsWith(query.Prefix, StringComparison.Ordinal)
                    && (query.After is null || KeyOrder.Instance.Compare(entry.Key, query.After) > 0)
                )
                .OrderBy(entry => entry.Key, KeyOrder.Instance)
                .Take(query.Limit + 1)
                .Select(entry => new ListedKey(
                    entry.Key,
                    entry.Version,
                    entry.Value!.Length,
                    entry.Format,
                    entry.ExpiresAt,
                    query.Fields == ListFields.Values ? entry.Value : null
                )),
        ];
        bool more = keys.Length > query.Limit;
        var totals = new KeyTotals(new(new long[KeyCounts.Length]), LiveBytes, 0, 0, Disks: 1, EvictableDatabases: []);
        LogPosition position = ListedUpTo ?? new LogPosition(1, _sequence);
        ListResult page =
            query.Fields == ListFields.Count
                ? new([], null, default, keys.Length, keys.Sum(static key => (long)key.SizeBytes))
                : new(more ? keys[..^1] : keys, more ? keys[^2].Key : null, position, Totals: totals);
        Reply<ListResult> reply = Read is null ? page : Refusal.Unavailable("no master can list keys now");
        return new(reply.From(Name));
    }

    public ValueTask<ReadResult> GetLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) =>
        node is not (null or Name)
            ? ValueTask.FromResult(
                new ReadResult(ReadOutcome.UnknownNode, null, "", $"there is no live node named {node}")
            )
            : GetAsync(key, new ReadOptions(ReadScope.IncludingLocalOnly), cancellationToken);

    public ValueTask<Reply<Guid>> StartBackupAsync(CancellationToken cancellationToken = default) =>
        ValueTask.FromResult(new Reply<Guid>(BeginBackup(), Node: Name));

    public ValueTask<BackupPart> ReadBackupAsync(string node, Guid id, CancellationToken cancellationToken = default) =>
        ValueTask.FromResult(new BackupPart(_backups[id].TryDequeue(out byte[]? part) ? part : []));

    // Each backup has its own copy of the parts, because several can run.
    private Guid BeginBackup()
    {
        var id = Guid.NewGuid();
        _backups[id] = new Queue<byte[]>(BackupParts);
        return id;
    }

    public ValueTask EndBackupAsync(string node, Guid id)
    {
        Assert.Equal(Name, node);
        BackupEnded.TrySetResult();
        return ValueTask.CompletedTask;
    }

    public ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken = default
    )
    {
        if (node is not (null or Name))
        {
            return ValueTask.FromResult(new WriteResult(WriteOutcome.UnknownNode, default, ""));
        }

        if (LocalWritten is { } result)
        {
            return ValueTask.FromResult(result);
        }

        LocalOnly[key] = new Entry(key, value, contentType, default);
        return ValueTask.FromResult(new WriteResult(WriteOutcome.Created, default, Name));
    }

    public ValueTask<WriteResult> DeleteLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) =>
        ValueTask.FromResult(
            node is not (null or Name)
                ? new WriteResult(WriteOutcome.UnknownNode, default, "")
                : new WriteResult(
                    LocalOnly.TryRemove(key, out _) ? WriteOutcome.Deleted : WriteOutcome.NotFound,
                    default,
                    Name
                )
        );

    public async ValueTask<Reply<KeysResult>> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken = default
    )
    {
        await Task.Yield();
        if (Keys?.Invoke(node, after) is { } instead)
        {
            return instead;
        }

        if (node is not (null or Name))
        {
            return new Reply<KeysResult>(null, new Refusal(RefusalCode.UnknownNode, "refused"));
        }

        string[] keys =
        [
            .. Replicated
                .Keys.Concat(LocalOnly.Keys)
                .Distinct()
                .Order(KeyOrder.Instance)
                .Where(key => after is null || KeyOrder.Instance.Compare(key, after) > 0),
        ];
        return keys.Length <= KeysPerPage
            ? new Reply<KeysResult>(new(keys, null), Node: Name)
            : new Reply<KeysResult>(new(keys[..KeysPerPage], keys[KeysPerPage - 1]), Node: Name);
    }

    public RoleResult? RoleAnswer { get; set; }

    public List<string> RoleWishes { get; } = [];

    public ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken = default)
    {
        RoleWishes.Add($"step-down {node}");
        return ValueTask.FromResult(RoleAnswer ?? new RoleResult(Node: Name));
    }

    /// <summary>Whether writes are possible.</summary>
    public Availability Availability { get; set; } = Availability.Joined;

    /// <summary>A failure that a test has set has lasted for long, so requests do not wait for its end.</summary>
    public TimeSpan TimeWithoutPrimary =>
        ReadFailure is not null || Write is not null ? TimeSpan.FromHours(1) : default;

    private ReadResult? ReadFailure => (Read ?? Many?.Read) is { } read && !MultiGetResult.IsKnown(read) ? read : null;

    public bool IsIsolated => false;

    public ValueTask<RoleResult> StartMaintenanceAsync(
        string node,
        TimeSpan time,
        CancellationToken cancellationToken = default
    )
    {
        RoleWishes.Add($"maintain {node} {time.TotalSeconds}");
        return ValueTask.FromResult(RoleAnswer ?? new RoleResult(Node: Name));
    }

    public ValueTask<RoleResult> ForceElectionAsync(
        string node,
        bool acceptsDataLoss,
        CancellationToken cancellationToken = default
    )
    {
        RoleWishes.Add($"force {node} {acceptsDataLoss}");
        return ValueTask.FromResult(RoleAnswer ?? new RoleResult(Node: Name));
    }

    /// <summary>Replaces the state of the cluster, if set.</summary>
    public Func<ClusterStatus>? Status { get; set; }

    public ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken = default)
    {
        if (Status is { } status)
        {
            return ValueTask.FromResult(status());
        }

        return ValueTask.FromResult(
            new ClusterStatus(
                new MastersStatus(View, [new MissingMaster("n2", DateTimeOffset.UnixEpoch)]),
                [
                    new NodeStatus(
                        Name,
                        NodeRole.Primary,
                        true,
                        Replicated.Count,
                        new LogPosition(1, _sequence),
                        new LogPosition(1, _sequence),
                        3,
                        "http://127.0.0.1:1",
                        "0.1.0"
                    ),
                ],
                Name,
                Availability
            )
        );
    }
}
