using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Harness;

/// <summary>
/// The stores that a node has set aside. Damaged ones can be repaired. Survives the node's processes.
/// </summary>
internal sealed class SimQuarantine(Pump pump, AppliedLog applied)
{
    private const int VersionsAtOnce = 7;

    private readonly Dictionary<string, (MemoryStore Content, IReadOnlySet<string> Unreadable)> _damaged = new(
        StringComparer.Ordinal
    ); // by name

    /// <inheritdoc cref="IQuarantine.All"/>
    public List<QuarantinedStore> All { get; } = [];

    /// <summary>The disk with which the next process starts, if a store was repaired.</summary>
    public SimDisk? Repaired { get; set; }

    /// <summary>Adds a damaged disk; see <see cref="SimNode.DamageDisk"/>.</summary>
    public void AddDamaged(MemoryStore content, IReadOnlySet<string> unreadable, bool opens)
    {
        string name = $"{_damaged.Count}";
        _damaged[name] = (content, unreadable);
        (Guid id, StoreState state) = opens ? (content.Id, content.State) : (Guid.Empty, StoreState.Empty);
        All.Add(
            QuarantinedStore.Of(
                QuarantineReason.Damaged,
                "rows cannot be read",
                DateTimeOffset.UnixEpoch,
                id,
                state
            ) with
            {
                Name = name,
            }
        );
    }

    /// <inheritdoc cref="IQuarantine.UpdateDescription"/>
    public void Describe(QuarantinedStore store) => All[All.FindIndex(kept => kept.Name == store.Name)] = store;

    /// <summary>Returns this version from a damaged disk, applied or pending.</summary>
    public Entry? Read(KeyVersion wanted) =>
        _damaged
            .Values.Select(disk =>
                wanted.Find(
                    disk.Unreadable.Contains(wanted.Key) ? null : disk.Content.ReadAsync(wanted.Key).AsTask().Result,
                    disk.Content.State.Pending.SelectMany(static batch => batch.Entries)
                )
            )
            .FirstOrDefault(static entry => entry is not null);

    /// <summary>Does what <see cref="IQuarantine.RepairAsync"/> describes.</summary>
    public async Task<(RepairAttempt Attempt, bool IsUsed)> RepairAsync(QuarantinedStore damaged, IRepairSource source)
    {
        (MemoryStore content, IReadOnlySet<string> unreadable) = _damaged[damaged.Name];
        ILookup<bool, Entry> all = SimBackup.EntriesOf(content).ToLookup(entry => unreadable.Contains(entry.Key));
        List<Entry> entries = [.. all[false]];
        KeyVersion[] wanted = [.. all[true].Select(static entry => new KeyVersion(entry.Key, entry.Version))];
        var missing = new List<string>();
        for (int at = 0; at < wanted.Length; )
        {
            foreach (Entry? found in await source.ReadVersionsAsync([.. wanted.Skip(at).Take(VersionsAtOnce)]))
            {
                KeyVersion version = wanted[at++];
                if (found is null)
                {
                    missing.Add(version.Key);
                }
                else
                {
                    entries.Add(found);
                }
            }
        }

        RepairedStore repaired = content.State.Repaired(
            content.Id,
            RandomIds.Create(pump.Random),
            CountOf(entries),
            isLogIntact: true,
            isIndexIntact: missing.Count == 0
        );
        var attempt = new RepairAttempt(
            repaired.IsComplete,
            missing.Count,
            [.. missing.Take(RepairAttempt.MaxNamed)],
            [.. source.Nodes]
        );
        Describe(damaged with { Repair = attempt });
        Repaired = new SimDisk(pump, repaired.Id, applied, new SimBackup(repaired.State, entries));
        return (attempt, IsUsed: true);
    }

    private static StoreState CountOf(List<Entry> entries)
    {
        var counts = new EntryCounts();
        foreach (Entry entry in entries.Where(static entry => !entry.IsTombstone))
        {
            byte[] key = Encoding.UTF8.GetBytes(entry.Key);
            bool expires = entry.ExpiresAt is not null;
            counts.Add(entry.Key, sign: 1, key.Length + entry.Value!.Length, EntryHash.Of(key, entry), expires);
        }

        return counts.ApplyTo(StoreState.Empty, StoreState.Empty);
    }
}
