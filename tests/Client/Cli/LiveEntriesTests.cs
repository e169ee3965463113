using Diststore.Cli.Operating;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Client.Tests.Cli;

public sealed class LiveEntriesTests
{
    [Fact]
    public void A_backup_from_the_middle_of_a_flush_brings_no_flushed_key_back()
    {
        byte[] flush = """[{"prefixes":[""],"spared":0,"through":5,"after":""}]"""u8.ToArray();
        string page = SystemKeys.PagesOf("tree") + "0/1";
        Entry[] backup =
        [
            EntryOf(PendingFlushes.Key, flush, sequence: 6),
            EntryOf(page, [1], sequence: 1),
            EntryOf("deleted", value: null, sequence: 8),
            EntryOf("flushed", [1], sequence: 5),
            EntryOf("later", [1], sequence: 7),
        ];
        var live = new LiveEntries(DateTimeOffset.UnixEpoch);

        Assert.Equal([page, "later"], backup.Where(live.Includes).Select(static entry => entry.Key));
    }

    private static Entry EntryOf(string key, byte[]? value, long sequence) =>
        new(key, value, Format: default, new LogPosition(1, sequence));
}
