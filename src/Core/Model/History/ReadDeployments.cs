using System.Text.Json;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model.History;

/// <summary>
/// A query for the newest deployments that can have changed keys with a prefix. Its reply is the JSON of
/// <c>/v1/deployments</c>.
/// </summary>
/// <param name="Prefix">The prefix, or a key.</param>
/// <param name="Readable">The keys that the client may read. It sees a deployment only if it may read all its keys.</param>
/// <param name="Limit">The most deployments.</param>
/// <param name="MaxValueBytes">The limit of the client's server, which the reply repeats.</param>
[GenerateSerializer, Immutable, Alias("diststore.readdeployments")]
public sealed record ReadDeployments(
    [property: Id(0)] string Prefix,
    [property: Id(1)] PrefixSet Readable,
    [property: Id(2)] int Limit,
    [property: Id(3)] int MaxValueBytes
) : StoreCommand
{
    /// <inheritdoc/>
    public override bool IsQuery => true;

    /// <inheritdoc/>
    public override bool IsValid => Prefix is not null && Limit is > 0 and <= ReadHistory.MaxLimit;

    /// <inheritdoc/>
    public override byte[] Evaluate(KeySpace keys)
    {
        List<Deployment> deployments =
        [
            .. FindIndexes(keys)
                .SelectMany(static index =>
                    index.Times.Select((time, i) => (Time: time, Index: index, Number: index.First + i))
                )
                .OrderByDescending(static record => (record.Time, record.Number))
                .Take(Limit)
                .Select(record =>
                    DeploymentLog.Read(keys, record.Index, record.Number) is { } deployment
                        ? deployment with
                        {
                            Time = DateTimeOffset.FromUnixTimeMilliseconds(record.Time).UtcDateTime,
                        }
                        : null
                )
                .OfType<Deployment>()
                .OrderByDescending(static deployment =>
                    LogPosition.TryParse(deployment.Id, out LogPosition id) ? id.Sequence : 0
                ),
        ];
        var list = new DeploymentList(
            deployments,
            After: keys.Find(SystemKeys.DeploymentFence)?.Version.ToString(),
            keys.HistoryKeys.Below(Prefix),
            MaxValueBytes
        );
        return JsonSerializer.SerializeToUtf8Bytes(list, HistoryJson.Default.DeploymentList);
    }

    private IEnumerable<HistoryIndex> FindIndexes(KeySpace keys)
    {
        for (int length = 0; length < Math.Min(Prefix.Length, DeploymentPart.MaxLength + 1); length++)
        {
            if (!char.IsLowSurrogate(Prefix[length]) && Readable.Contains(Prefix[..length]))
            {
                yield return HistoryIndex.Load(keys, DeploymentLog.KeyOf(Prefix[..length]));
            }
        }

        if (Prefix.Length > DeploymentPart.MaxLength)
        {
            yield break;
        }

        string? after = null;
        do
        {
            HeaderPage page = keys.Scan(HistoryIndex.KeyOf(DeploymentLog.KeyOf(Prefix)), after, ReadHistory.MaxLimit);
            foreach (EntryHeader header in page.Headers)
            {
                yield return HistoryIndex.Load(keys, SystemKeys.TaskIdOf(header.Key));
            }

            after = page.Next;
        } while (after is not null);
    }
}

/// <summary>The response of <c>/v1/deployments</c>.</summary>
/// <param name="Deployments">The deployments, the newest first.</param>
/// <param name="After">The <see cref="DeploymentPart.After"/> of a deployment that reads its keys next; null before the first.</param>
/// <param name="HistoryPrefixes">The prefixes of those keys below the requested one that have a history.</param>
/// <param name="MaxValueBytes">The limit for the values of a transaction.</param>
internal sealed record DeploymentList(
    List<Deployment> Deployments,
    string? After,
    string[] HistoryPrefixes,
    int MaxValueBytes
);
