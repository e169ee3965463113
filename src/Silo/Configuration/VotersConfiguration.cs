using Diststore.Cluster.Paxos;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Configuration;

/// <summary>
/// The configuration of a cluster with <c>Cluster:Join</c>. The voters have the original. This process takes it from
/// each of its reads of the cluster metadata, and saves a copy for the case that the voters are lost.
/// </summary>
internal sealed partial class VotersConfiguration : ConfigurationStore, IAsyncDisposable
{
    // An attempt fails only if another change succeeds. So this many operators can make a change at the same time.
    private const int MaxAttempts = 50;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan SaveTimeout = TimeSpan.FromMilliseconds(500);

    private readonly MetadataClient _metadata;
    private readonly Func<Task<FoundingOffer[]>> _askFounders;
    private readonly ConfigurationFile _file;
    private readonly ListedTokens _listed;
    private readonly CopyOrigin _origin;
    private readonly Func<string> _ownAddress;
    private readonly EventRecorder _events;
    private readonly ILogger _logger;
    private readonly SingleFlight<string?> _fetches;
    private readonly SingleFlight<bool> _saves;
    private volatile MetadataDocument? _adopted;
    private volatile SavedConfiguration? _saved; // the content of the file, as far as it is known
    private volatile SavedConfiguration? _foreign; // must be set aside before the file is replaced
    private volatile bool _isFetching;
    private volatile bool _areListedSaved;
    private volatile string? _fetchProblem;
    private volatile string? _saveProblem;

    /// <param name="metadata">The client through which this process reads the cluster metadata.</param>
    /// <param name="askFounders">Returns the offers of all nodes of <c>Cluster:Join</c>, or throws.</param>
    /// <param name="ownAddress">Returns the address of this process as the voters know it, maybe a host name.</param>
    /// <param name="settings">The settings of this process.</param>
    /// <param name="events">Records the changes that no request to a node has made.</param>
    /// <param name="logger">The log.</param>
    public VotersConfiguration(
        MetadataClient metadata,
        Func<Task<FoundingOffer[]>> askFounders,
        Func<string> ownAddress,
        SiloSettings settings,
        EventRecorder events,
        ILogger logger
    )
        : base(settings.Configuration)
    {
        _metadata = metadata;
        _askFounders = askFounders;
        _file = settings.ConfigurationFile;
        _listed = new ListedTokens(settings.Local.Tokens, _file);
        _origin = new CopyOrigin([.. settings.Voter.JoinAddresses]);
        _ownAddress = ownAddress;
        _events = events;
        _logger = logger;
        _fetches = new SingleFlight<string?>(FetchAsync);
        _saves = new SingleFlight<bool>(() => Task.Run(TrySave));
        metadata.ValueRead += OnMetadataRead;
        try
        {
            _saved = _file.Read();
        }
        catch (ConfigurationException exception)
        {
            LogProblem(exception.Message); // the voters' configuration will replace the file
        }
    }

    public override IEnumerable<string> Warnings
    {
        get
        {
            if (_fetchProblem is { } problem)
            {
                yield return $"its tokens and cluster-wide settings may be out of date: {problem.TrimEnd('.')}";
            }

            if (_saveProblem is { } notSaved)
            {
                yield return notSaved.TrimEnd('.');
            }

            foreach (AccessToken token in _listed.RemovedIn(Current))
            {
                yield return $"the token {token} has left its own settings, but is still valid; "
                    + "list it again, or run 'diststore token revoke' with another admin token";
            }
        }
    }

    /// <summary>Replaces the voters' configuration by compare-and-swap, and returns the stored document.</summary>
    /// <param name="metadata">Reaches the voters.</param>
    /// <param name="change">Gets null if the voters have no configuration. Runs again after a conflict.</param>
    /// <exception cref="MetadataUnavailableException">The outcome is unknown.</exception>
    public static async Task<MetadataDocument> ReplaceAsync(
        MetadataClient metadata,
        Func<ClusterConfiguration?, Task<ClusterConfiguration>> change
    )
    {
        MetadataValue value = await metadata.GetAsync();
        for (int attempt = 0; attempt < MaxAttempts; attempt++)
        {
            MetadataDocument stored = value.Get(DocumentKind.Configuration);
            ClusterConfiguration? former = stored.Content is [] ? null : ConfigurationRules.FromJson(stored.Content);
            ClusterConfiguration next = await change(former);
            if (next == former)
            {
                return stored;
            }

            var swap = new DocumentChange(Guid.NewGuid(), DocumentKind.Configuration, stored.Tag, next.ToJson());
            ProposalReply reply = await metadata.ChangeAsync(swap);
            if (reply.Outcome == ProposalOutcome.Done)
            {
                return new MetadataDocument(swap.Tag, swap.Content);
            }

            value = reply.Value;
        }

        throw new MetadataUnavailableException("too many other changes of the configuration are under way");
    }

    public override void CatchUp(ConfigurationVersion seen)
    {
        if (seen.IsNewerThan(Current.Version))
        {
            BeginFetch();
        }
    }

    public override async Task LoadAsync(Action<string> onWaiting, CancellationToken stop)
    {
        var logFilter = new RetryLog();
        while ((await _fetches.NextAsync().WaitAsync(stop) ?? Copy.Refusal) is { } problem)
        {
            onWaiting(problem);
            if (logFilter.OnFailure(problem))
            {
                LogWaiting(problem);
            }

            await Task.Delay(RetryPause, stop);
        }
    }

    public override async Task<ClusterConfiguration> ChangeAsync(
        Func<ClusterConfiguration, ClusterConfiguration> change
    )
    {
        string[]? writtenBack = null; // the effects of this node's copy in the last attempt
        MetadataDocument stored = await ReplaceAsync(_metadata, async former =>
        {
            former ??= ConfigurationBootstrap.Decide(await _askFounders());
            ClusterConfiguration repaired = FindOwn(former) is { } own
                ? ConfigurationBootstrap.Reconcile(former, own)
                : former;
            writtenBack = repaired == former ? null : ConfigurationRules.Describe(new(), former, repaired);
            return change(repaired);
        });
        ClusterConfiguration next = ConfigurationRules.FromJson(stored.Content);
        if (writtenBack is not null)
        {
            string changes = string.Join("; ", writtenBack.DefaultIfEmpty("only its version was newer"));
            LogProblem($"The voters had lost changes of the configuration, which this node wrote back: {changes}");
            _events.ConfigurationWrittenBack(changes);
        }

        if (FindOwn(next) is { } known)
        {
            string[] recovered = [.. (next.Recovered ?? []).Except(known.Recovered ?? [])];
            Array.ForEach(recovered, _events.TokenRecovered);
        }
        else if (_saved is { } saved && !saved.Configuration.HasSameContent(next))
        {
            _foreign = saved;
        }

        Copy.Adopt(next);
        _adopted = stored;
        bool isAdopted = Current.Version.Includes(next.Version);
        _fetchProblem = isAdopted ? null : "the voters have an older generation of them; restart this node";
        await SaveAsync();
        return next;
    }

    public async ValueTask DisposeAsync()
    {
        _metadata.ValueRead -= OnMetadataRead;
        await SaveAsync();
    }

    // Returns the copy that this node has used in this cluster, if any.
    private ClusterConfiguration? FindOwn(ClusterConfiguration stored)
    {
        if (Copy.FirstRead.IsCompleted)
        {
            return Current;
        }

        IEnumerable<string> otherFounders = _origin.Join.Except([_ownAddress()]);
        return _saved is { } saved && ConfigurationBootstrap.IsOfCluster(saved, stored, otherFounders)
            ? saved.Configuration
            : null;
    }

    private void OnMetadataRead(MetadataValue value)
    {
        // A fetch reads the metadata too. If that read began the next fetch, a lasting problem would cause a busy loop.
        if (_isFetching || _adopted is not { } adopted)
        {
            return;
        }

        bool hasProblem = _fetchProblem is not null || _saveProblem is not null;
        if (hasProblem || value.Get(DocumentKind.Configuration).Tag != adopted.Tag)
        {
            BeginFetch();
        }
    }

    // The fetch runs on the thread pool, because the caller's scheduler can end with its node.
    private void BeginFetch() => _ = Task.Run(_fetches.JoinAsync);

    // Returns the reason for a failure, or null.
    private async Task<string?> FetchAsync()
    {
        _isFetching = true;
        try
        {
            string[] changes = [];
            await ChangeAsync(stored =>
            {
                bool isRestart = !Copy.FirstRead.IsCompleted && FindOwn(stored) is not null;
                ClusterConfiguration next = isRestart ? _listed.RevokeRemoved(stored, LogProblem) : stored;
                changes = ConfigurationRules.Describe(new(), stored, next);
                return next;
            });
            Array.ForEach(changes, _events.ListedTokenChanged);
            return null;
        }
        catch (Exception exception)
        {
            _fetchProblem = exception.Message;
            return exception.Message;
        }
        finally
        {
            _isFetching = false;
        }
    }

    // A disk that hangs must not hold up a revocation. The save goes on after the timeout.
    private async Task SaveAsync() => await _saves.NextAsync().WaitAsync(SaveTimeout).IgnoreFailure();

    private bool TrySave()
    {
        ClusterConfiguration current = Current;
        try
        {
            if (_foreign is { } foreign)
            {
                SetAside(foreign);
            }

            // First. Otherwise, after a crash, the list from another cluster could stand beside a copy from this one.
            if (current.Version != default && !_areListedSaved)
            {
                _listed.Save(current);
                _areListedSaved = true;
            }

            if (current.Version != default && !IsSaved(current))
            {
                var next = new SavedConfiguration(current, _origin);
                _file.Save(next);
                _saved = next;
            }

            _saveProblem = null;
            return true;
        }
        catch (ConfigurationException exception)
        {
            _saveProblem = exception.Message;
            return false;
        }
    }

    private bool IsSaved(ClusterConfiguration current) =>
        _saved is { Origin.IsStandalone: false } saved
        && saved.Configuration.Version == current.Version
        && saved.Origin.Join.SequenceEqual(_origin.Join);

    private void SetAside(SavedConfiguration foreign)
    {
        _file.SetAside(foreign);
        _foreign = null;
        string origin = foreign.Origin.IsStandalone ? "without Cluster:Join" : "in another cluster";
        string detail = $"it was saved {origin}, and is now in {_file.SetAsidePath}";
        LogProblem($"The cluster's configuration replaces the one of this node: {detail}");
        _events.ConfigurationSetAside(detail);
    }

    [LoggerMessage(3300, LogLevel.Warning, "Waiting for the cluster's configuration: {Reason}")]
    private partial void LogWaiting(string reason);

    [LoggerMessage(3301, LogLevel.Warning, "{Problem}")]
    private partial void LogProblem(string problem);
}
