using System.Collections.Immutable;
using System.IO.Pipelines;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;

namespace Diststore.Grains.Tests;

/// <summary>Serialization of entries.</summary>
public sealed class EntryCodecTests : IDisposable
{
    private readonly ServiceProvider _services = new ServiceCollection().AddSerializer().BuildServiceProvider();

    private Serializer Serializer => _services.GetRequiredService<Serializer>();

    public void Dispose() => _services.Dispose();

    [Fact]
    public void Entries_survive_a_round_trip()
    {
        var at = new DateTimeOffset(2026, 2, 3, 4, 5, 6, TimeSpan.Zero);
        ImmutableArray<Entry> entries =
        [
            new("k", [1, 2, 3], null, new LogPosition(1, 2)),
            new("inline", [1], new ValueFormat(1, null, Length: 3), new LogPosition(1, 2)),
            new("paged", [], new ValueFormat(2, null, "1.2.3", long.MaxValue), new LogPosition(1, 2), at),
            new("", [], "", new LogPosition(0, 0)),
            new(
                "ä/\u20ac \U0001F600",
                new byte[100_000],
                "text/plain; charset=utf-8",
                new LogPosition(long.MaxValue, long.MaxValue),
                at
            ),
            new(new string('k', 1024), null, null, new LogPosition(3, 4)),
            new("k", [1, 2, 3], "text/plain", new LogPosition(1, 2), at),
        ];
        entries =
        [
            .. entries,
            .. entries,
            .. Enumerable
                .Range(0, 200)
                .Select(i => new Entry($"key-{i}", BitConverter.GetBytes(i), null, new LogPosition(1, i))),
        ];

        KeyPage page = Serializer.Deserialize<KeyPage>(
            Serializer.SerializeToArray(new KeyPage(entries, true, new LogPosition(5, 6), 7))
        )!;

        Assert.Equal(entries.Length, page.Entries.Length);
        foreach ((Entry sent, Entry received) in entries.Zip(page.Entries))
        {
            Assert.True(sent.Equals(received), $"{sent} is now {received}");
        }

        Assert.Equal((true, new LogPosition(5, 6), 7), (page.HasMore, page.Applied, page.CompactedThrough));
    }

    [Theory]
    [InlineData("\U0001F600")] // four bytes
    [InlineData("\u20ac")] // three
    [InlineData("ä")] // two
    [InlineData("k")]
    public void A_long_key_can_begin_anywhere_in_a_buffer_segment(string first)
    {
        string key = first + new string('k', 1000);
        for (int before = 0; before < 200; before++)
        {
            // The smallest segments, so that texts begin at every distance from a segment's end.
            var pipe = new Pipe(new PipeOptions(minimumSegmentSize: 1, pauseWriterThreshold: 0));
            Entry[] sent =
            [
                new Entry(new string('b', 1 + before), [1], null, new LogPosition(1, 1)),
                new Entry(key, [2], null, new LogPosition(1, 2)),
            ];
            Serializer.Serialize(sent, pipe.Writer);
            pipe.Writer.Complete();
            Assert.True(pipe.Reader.TryRead(out System.IO.Pipelines.ReadResult read));
            Assert.Equal(key, Serializer.Deserialize<Entry[]>(read.Buffer)![1].Key);
        }
    }

    [Fact]
    public void A_batch_carries_only_the_patch_of_an_entry_and_no_other_message_takes_one()
    {
        var former = new Entry("k", new byte[100_000], "text/plain", new LogPosition(1, 2));
        Entry next = former with
        {
            Value = [.. former.Value!, 1],
            Version = new(1, 3),
            ExpiresAt = DateTimeOffset.UnixEpoch,
        };
        var deleted = new Entry("deleted", null, null, new LogPosition(1, 4));
        var sent = new Batch(former.Version, [LoggedEntry.Replacing(KeyState.Of(former), next), deleted], default);

        byte[] bytes = Serializer.SerializeToArray(sent);
        Batch received = Serializer.Deserialize<Batch>(bytes)!;

        Assert.InRange(bytes.Length, 1, 200);
        Assert.Equal([null, deleted], received.Entries.Select(static entry => entry.Whole));
        Assert.Equal(next, received.Entries[0].Restore(former));
        Assert.Equal(sent.CountBytes(), received.CountBytes());
        Assert.Equal(bytes, Serializer.SerializeToArray(received)); // as a new primary passes it on
        byte[] alone = Serializer.SerializeToArray(sent.Entries[0]);
        Assert.Throws<InvalidDataException>(() => Serializer.Deserialize<Entry>(alone));
    }

    [Fact]
    public void A_missing_entry_survives_a_round_trip()
    {
        var sent = new FetchReply(
            FetchStatus.NotFound,
            null,
            null,
            null,
            new LogPosition(1, 2),
            TimeSpan.FromSeconds(3)
        );
        Assert.Equal(sent, Serializer.Deserialize<FetchReply>(Serializer.SerializeToArray(sent)));
    }

    [Fact]
    public void Truncated_or_inconsistent_bytes_are_rejected()
    {
        byte[] whole = Serializer.SerializeToArray(new Entry("key", [1, 2, 3], "text/plain", new LogPosition(1, 2)));
        Assert.Equal("key", Serializer.Deserialize<Entry>(whole)!.Key);
        for (int length = 0; length < whole.Length - 1; length++)
        {
            Assert.ThrowsAny<Exception>(() => Serializer.Deserialize<Entry>(whole[..length]));
        }

        // The length of the key exceeds the total length.
        int key = whole.AsSpan().IndexOf("key"u8);
        whole[key - sizeof(int)] = 200;
        Assert.ThrowsAny<Exception>(() => Serializer.Deserialize<Entry>(whole));
    }
}
