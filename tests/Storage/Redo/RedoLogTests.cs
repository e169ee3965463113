using Diststore.Storage.Redo;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Redo;

/// <summary>The files of the log are overwritten in place, and their old records must never pass as new ones.</summary>
public sealed class RedoLogTests : IDisposable
{
    private const int BlockBytes = 4096;

    private readonly TempDirectory _folder = new(inMemory: true);

    public void Dispose() => _folder.Dispose();

    [Fact]
    public void Each_record_has_blocks_of_its_own()
    {
        using var log = new RedoLog(_folder.Path, records: 0, RedoLog.DrawOpening());

        Append(log, "short");
        Append(log, "long:5000");

        Assert.Equal(3 * BlockBytes, log.Bytes);
    }

    [Fact]
    public void A_record_of_an_earlier_opening_does_not_return_from_behind_a_torn_one()
    {
        RedoPosition first;
        using (var log = new RedoLog(_folder.Path, records: 0, RedoLog.DrawOpening()))
        {
            first = log.BeginGeneration();
            Append(log, "torn");
            Append(log, "never acknowledged");
        }

        OpeningTests.Flip(Assert.Single(Directory.GetFiles(_folder.Path)), at: 30);
        Assert.Empty(KeysFrom(first));

        // The new record has the number and the place of the torn one.
        using var next = new RedoLog(_folder.Path, records: 0, RedoLog.DrawOpening());
        RedoPosition start = next.BeginGeneration();
        start = (start.Generation - first.Generation) % 2 == 0 ? start : next.BeginGeneration();
        Append(next, "new");

        Assert.Equal(["new"], KeysFrom(start));
    }

    [Fact]
    public void The_log_continues_in_the_other_file_and_ends_before_the_records_of_older_generations()
    {
        using var log = new RedoLog(_folder.Path, records: 0, RedoLog.DrawOpening());
        log.BeginGeneration();
        Array.ForEach(["old", "old", "old"], key => Append(log, key));
        RedoPosition start = log.BeginGeneration();
        Append(log, "first");
        RedoPosition last = log.BeginGeneration();
        Append(log, "second");

        Assert.Equal(["first", "second"], KeysFrom(start));
        Assert.Equal(["second"], KeysFrom(last));
    }

    private static void Append(RedoLog log, string key) => log.Append(applied: default, new PatchingLog().Next(key));

    private string[] KeysFrom(RedoPosition start) =>
        [.. RedoLog.Read(_folder.Path, start).Select(static body => RedoRecord.Read(body).Batch!.Entries[0].Key)];
}
