using System.Globalization;
using System.Text;
using Diststore.Cluster.Paxos;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Microsoft.Extensions.Logging;

namespace Diststore.Simulation.Harness;

/// <summary>The storage of the registries' view, and what the simulation knows of it.</summary>
internal abstract class SimViewStorage(Pump pump)
{
    public MasterView? View { get; protected set; }

    /// <summary>The committed position that is stored with the view.</summary>
    public CommittedLog? Committed { get; protected set; }

    /// <summary>All views that were ever stored.</summary>
    public List<MasterView> All { get; } = [];

    /// <summary>Whether the storage is unavailable.</summary>
    public abstract bool IsDown { get; set; }

    /// <summary>The probability that the reply to a successful replacement is lost.</summary>
    public double LostReplyRate { get; set; }

    /// <summary>Raised for each new view.</summary>
    public event Action<MasterView>? ViewStored;

    protected Pump Pump => pump;

    /// <summary>Returns the storage as a registry sees it.</summary>
    public abstract IViewStorage For(SimHost registry, TimeProvider clock);

    /// <summary>Deletes the stored view.</summary>
    public abstract void Wipe();

    /// <summary>Returns to a view that was stored before, as a restored storage does.</summary>
    public abstract void ReturnTo(MasterView view);

    /// <summary>
    /// Returns to an earlier view and its committed position, and allows the later epochs to be used again.
    /// </summary>
    public void Forget(MasterView view, CommittedLog? committed)
    {
        ReturnTo(view);
        Committed = committed;
        All.RemoveAll(later => later.Epoch > view.Epoch);
    }

    /// <summary>Checks and records a new view.</summary>
    protected void OnStored(MasterView next, bool replacesNone)
    {
        MasterView? last = All.FindLast(view => view.Timeline == next.Timeline);

        // The registry may restore a lost view unchanged.
        bool isSame = next == last && replacesNone;
        pump.Require(isSame || next.Epoch > (last?.Epoch ?? 0), $"the epoch must grow: {last} -> {next}");
        View = next;
        All.Add(next);
        ViewStored?.Invoke(next);
    }
}

/// <summary>A server with compare-and-swap. It is slow, sometimes unavailable, and can lose replies.</summary>
internal sealed class SimStorageServer(Pump pump) : SimViewStorage(pump)
{
    private long _tag;

    public override bool IsDown { get; set; }

    public override IViewStorage For(SimHost registry, TimeProvider clock) => new Client(this, clock);

    public override void Wipe()
    {
        (View, Committed) = (null, null);
        _tag++;
    }

    public override void ReturnTo(MasterView view)
    {
        View = view;
        _tag++;
    }

    private TimeSpan Delay() =>
        TimeSpan.FromMilliseconds(
            Pump.Random.NextDouble() < 0.95 ? Pump.Random.NextDouble() * 3 : Pump.Random.NextDouble() * 200
        );

    private bool LosesReply() => Pump.Random.NextDouble() < LostReplyRate;

    private sealed class Client(SimStorageServer storage, TimeProvider clock) : IViewStorage
    {
        public async Task<StoredView> ReadAsync()
        {
            await DelayOrFailAsync();
            var read = new StoredView(storage.View, storage._tag, storage.Committed);
            await Task.Delay(storage.Delay(), clock);
            return read;
        }

        public async Task<bool> TryReplaceAsync(StoredView read, MasterView next, CommittedLog? committed)
        {
            await DelayOrFailAsync();
            bool replaced = (long)read.Tag! == storage._tag;
            if (replaced)
            {
                storage._tag++;
                storage.Committed = committed;
                if (next != storage.View)
                {
                    storage.OnStored(next, replacesNone: read.View is null);
                }
            }

            await DelayOrFailAsync();
            return storage.LosesReply() ? throw new StorageDownException() : replaced;
        }

        private async Task DelayOrFailAsync()
        {
            await Task.Delay(storage.Delay(), clock);
            if (storage.IsDown)
            {
                throw new StorageDownException();
            }
        }
    }
}

/// <summary>
/// The voters' register. One voter at a time restarts, is paused, loses its disk or gets an earlier state of it, so
/// that a majority remains.
/// </summary>
internal sealed class SimVoters : SimViewStorage
{
    private static readonly string[] Names = ["voter-0", "voter-1", "voter-2"];

    private readonly SimNetwork _network;
    private readonly SimVoter[] _voters;

    // Of disks, as they were when their voter was disturbed last.
    private readonly Dictionary<SimVoter, VoterState> _copies = [];

    // The content of the document is an index.
    private readonly List<(MasterView View, CommittedLog? Committed)> _proposed = [];
    private Guid _tag; // of the chosen document
    private bool _isDown;

    public SimVoters(Pump pump, SimNetwork network, ILoggerFactory logs)
        : base(pump)
    {
        _network = network;
        _voters =
        [
            .. Names.Select((name, i) => new SimVoter(pump, name, 400 + i, network, Names, logs) { Saved = Observe }),
        ];
        foreach (SimVoter voter in _voters)
        {
            network.Add(voter);
            voter.Start();
        }
    }

    /// <summary>Without it there is no majority.</summary>
    public override bool IsDown
    {
        get => _isDown;
        set
        {
            _isDown = value;
            foreach (SimVoter voter in _voters[1..])
            {
                if (value)
                {
                    voter.Scheduler.Pause();
                }
                else
                {
                    voter.Scheduler.Resume();
                }
            }
        }
    }

    public override IViewStorage For(SimHost registry, TimeProvider clock) =>
        new Client(this, new MetadataClient(new VoterTransport(_network, registry), static () => Names, clock));

    /// <summary>All voters lose their disks at once, and an operator begins anew.</summary>
    public override void Wipe()
    {
        (View, Committed) = (null, null);
        _tag = Guid.Empty;
        foreach (SimVoter voter in _voters)
        {
            voter.LoseDisk();
        }

        Array.ForEach(_voters, static voter => voter.Start());
    }

    public override void ReturnTo(MasterView view) => throw new NotSupportedException("voters are never restored");

    /// <summary>Sets <see cref="SimVoter.SaveTime"/> for all voters.</summary>
    public void SetSaveTime(TimeSpan time) => Array.ForEach(_voters, voter => voter.SaveTime = time);

    /// <summary>Disturbs one voter after the other until a virtual time.</summary>
    public void Disturb(TimeSpan until)
    {
        if (Pump.Elapsed >= until)
        {
            return;
        }

        SimVoter voter = Pump.Pick(_voters);
        TimeSpan time = Pump.Exponential(TimeSpan.FromMilliseconds(500));
        int kind = _isDown ? -1 : Pump.Random.Next(9);
        VoterState? copy = _copies.GetValueOrDefault(voter);
        if (voter.Disk is { } disk)
        {
            _copies[voter] = disk;
        }

        SimScheduler scheduler = voter.Scheduler;
        switch (kind)
        {
            case 0 when HaveAllPlaces():
                voter.LoseDisk();
                break;
            case 8
                when HaveAllPlaces()
                    && copy?.Id == voter.Disk!.Id
                    && _voters.All(other => other == voter || other.Knows(copy)):
                voter.RollBack(copy);
                time += SimVoter.RestoreTime;
                break;
            case < 4 and >= 0:
                voter.Kill();
                break;
            case >= 4:
                scheduler.Pause();
                break;
        }

        Pump.Schedule(time, () =>
        {
            scheduler.Resume();
            if (voter.Voter is null)
            {
                voter.Start();
            }

            // A voter that lost its disk needs this time to take its place again.
            Pump.Schedule(TimeSpan.FromSeconds(3), () => Disturb(until));
        });
    }

    // Another disk may be lost only when the voter that lost the last one has its place again.
    private bool HaveAllPlaces()
    {
        Guid?[] ids = [.. _voters.Select(static voter => voter.Disk?.Id)];
        return _voters.All(voter =>
            !voter.IsBack
            && voter.Disk?.Value?.Voters is { Leaving: [] } set
            && set.Members.All(member => ids.Contains(member.Id))
        );
    }

    // Called after each write to a disk. What a majority has accepted is chosen.
    private void Observe()
    {
        MetadataValue? chosen = _voters
            .Where(static voter => !voter.IsBack)
            .Select(static voter => voter.Disk)
            .OfType<VoterState>()
            .Where(static disk => disk.Value is not null)
            .GroupBy(static disk => disk.Accepted)
            .FirstOrDefault(static same => same.Count() * 2 > Names.Length)
            ?.First()
            .Value;
        if (chosen is null || chosen.View.Tag == _tag)
        {
            return;
        }

        _tag = chosen.View.Tag;
        (MasterView? next, Committed) = ContentOf(chosen.View);
        if (next is not null && next != View)
        {
            OnStored(next, replacesNone: View is null);
        }
    }

    private (MasterView? View, CommittedLog? Committed) ContentOf(MetadataDocument document) =>
        document.Content.Length == 0
            ? default
            : _proposed[int.Parse(Encoding.ASCII.GetString(document.Content), CultureInfo.InvariantCulture)];

    private sealed class Client(SimVoters storage, MetadataClient register) : IViewStorage
    {
        public async Task<StoredView> ReadAsync()
        {
            MetadataDocument stored = await TryAsync(async () => (await register.GetAsync()).View);
            (MasterView? view, CommittedLog? committed) = storage.ContentOf(stored);
            return new StoredView(view, stored.Tag, committed);
        }

        public async Task<bool> TryReplaceAsync(StoredView read, MasterView next, CommittedLog? committed)
        {
            // Like MetadataViewStorage, this reads first, and does not store the same content again.
            StoredView current = await ReadAsync();
            if (!Equals(current.Tag, read.Tag))
            {
                return false;
            }

            if (next == read.View && committed == read.Committed)
            {
                return true;
            }

            storage._proposed.Add((next, committed));
            byte[] content = Encoding.ASCII.GetBytes(
                string.Create(CultureInfo.InvariantCulture, $"{storage._proposed.Count - 1}")
            );
            var change = new DocumentChange(
                RandomIds.Create(storage.Pump.Random),
                DocumentKind.View,
                (Guid)read.Tag!,
                content
            );
            ProposalReply reply = await TryAsync(() => register.ChangeAsync(change));
            return reply.Outcome == ProposalOutcome.Unknown
                ? throw new StorageDownException()
                : reply.Outcome == ProposalOutcome.Done;
        }

        private static async Task<T> TryAsync<T>(Func<Task<T>> call)
        {
            try
            {
                return await call();
            }
            catch (MetadataUnavailableException)
            {
                throw new StorageDownException();
            }
        }
    }
}
