using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;

namespace Diststore.Client.Tests;

/// <content>Changes, and reads after them.</content>
public sealed partial class ServerTests
{
    [Fact]
    public async Task Changes_are_streamed()
    {
        await _client.PutAsync("a", "1");
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(30));
        await using IAsyncEnumerator<Change> changes = _client
            .WatchAsync(cancellationToken: deadline.Token)
            .GetAsyncEnumerator(deadline.Token);

        Assert.True(await changes.MoveNextAsync());
        Change put = changes.Current;
        Assert.Equal(
            (ChangeKind.Put, "a", "1", "1-1"),
            (put.Kind, put.Key, put.Entry!.GetText(), put.Version.ToString())
        );
        _server.Store.Change(new Entry("a", null, null, new LogPosition(1, 9)));
        Assert.True(await changes.MoveNextAsync());
        Assert.Equal(
            (ChangeKind.Delete, "a", (DiststoreEntry?)null),
            (changes.Current.Kind, changes.Current.Key, changes.Current.Entry)
        );
        var rest = new WatchOptions { Since = put.Id, Live = false };
        Assert.Equal(
            [ChangeKind.Delete],
            await _client.WatchAsync(rest).Select(static change => change.Kind).ToListAsync()
        );
        Assert.True(await _client.CanResumeAsync(put.Id!));
        _server.Store.Changes = static _ => new Reply<ChangesResult>(
            null,
            new Refusal(RefusalCode.Gone, "refused"),
            "n1"
        );
        // At another position, because reads of the same one are shared for a while.
        Assert.False(await _client.CanResumeAsync("1-5"));
        IAsyncEnumerable<Change> fromThere = _client.WatchAsync(new WatchOptions { Since = "1-5" });
        var gone = await Assert.ThrowsAsync<DiststoreChangesGoneException>(async () => await fromThere.ToListAsync());
        Assert.Equal("1-5", gone.Id);
    }

    [Fact]
    public async Task A_read_after_a_change_is_not_older_than_the_change()
    {
        await _client.PutAsync("k", "old");
        Entry cached = _server.Store.Replicated["k"];
        long? sequence = (await _client.PutAsync("k", "new")).Sequence;
        Change change = await _client.WatchAsync(new WatchOptions { Key = "k", IncludeValues = false }).FirstAsync();

        // Like a node whose cached entry is complete through the first write.
        _server.Store.Shown = result =>
            _server.Store.AskedRead!.Value.MinSequence > cached.Version.Sequence
                ? result
                : result with
                {
                    Entry = cached,
                };
        Assert.Equal("old", (await _client.GetAsync("k"))!.GetText());
        DiststoreEntry entry = (await _client.GetAsync("k", new ReadOptions { MinSequence = change.Sequence }))!;

        Assert.Equal(("new", sequence, sequence), (entry.GetText(), change.Sequence, entry.Info.Sequence));
        Assert.Null(EntryVersion.Parse("17").Position?.Sequence);
        Assert.Null(new Change { Kind = ChangeKind.Ready, Id = "3-17" }.Sequence);
    }

    [Fact]
    public async Task A_single_key_is_followed_with_or_without_its_value()
    {
        await _client.PutAsync("a", "1");
        await _client.PutAsync("ab", "2");
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(30));

        Assert.Equal(
            ["Reset  ", "Put a 1", "Ready  ", "Put a 3"],
            await FollowAsync(new WatchOptions { Key = "a" }, 4)
        );
        Assert.Equal(["Reset  ", "Ready  ", "Put aa 4"], await FollowAsync(new WatchOptions { Key = "aa" }, 3));
        var headers = new WatchOptions { Prefix = "a", IncludeValues = false };
        Assert.Equal(["Reset  ", "Put a ", "Put aa ", "Put ab ", "Ready  ", "Put a "], await FollowAsync(headers, 6));
        await Assert.ThrowsAsync<ArgumentException>(async () =>
            await _client.FollowAsync(new WatchOptions { Key = "a", Prefix = "a" }).FirstAsync()
        );

        async Task<List<string>> FollowAsync(WatchOptions options, int count)
        {
            var seen = new List<string>();
            await foreach (Change change in _client.FollowAsync(options, deadline.Token).Take(count))
            {
                seen.Add($"{change.Kind} {change.Key} {change.Entry?.GetText()}");
                if (change.Kind == ChangeKind.Ready)
                {
                    await _client.PutAsync("b", "another key");
                    await _client.PutAsync(options.Key ?? "a", options.Key == "a" ? "3" : "4");
                }
            }

            return seen;
        }
    }

    [Fact]
    public async Task A_watch_can_begin_with_now()
    {
        await _client.PutAsync("past", "1");
        var fromNow = new WatchOptions { Since = await _client.GetPositionAsync(), Live = false };
        Assert.Empty(await _client.WatchAsync(fromNow).ToListAsync());
        await _client.PutAsync("next", "2");
        Assert.Equal(["next"], await _client.WatchAsync(fromNow).Select(static change => change.Key).ToListAsync());
    }
}
