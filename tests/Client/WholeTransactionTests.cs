using System.Text.Json.Nodes;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests;

/// <summary>Neither a listing nor a followed state shows a part of a transaction.</summary>
public sealed class WholeTransactionTests : IAsyncLifetime
{
    private readonly CancellationTokenSource _stop = new();
    private DiststoreTestNode _node = null!;
    private DiststoreClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _node = await DiststoreTestNode.StartAsync();
        _client = _node.CreateClient();
    }

    public async ValueTask DisposeAsync()
    {
        await _node.DisposeAsync();
        _client.Dispose();
        _stop.Dispose();
    }

    [Fact]
    public async Task A_listing_and_a_count_always_have_one_of_two_keys_that_replace_each_other()
    {
        await _client.PutAsync("p/a", "1");
        Task writing = Task.Run(async () =>
        {
            for (int i = 0; i < 300; i++)
            {
                (string old, string next) = i % 2 == 0 ? ("p/a", "p/b") : ("p/b", "p/a");
                await _client.TransactAsync(new DiststoreTransaction().Delete(old).Put(next, "1"));
            }
        });

        var strong = new ListOptions { Consistency = Consistency.Strong };
        await Task.WhenAll(Enumerable.Range(0, 4).Select(_ => Task.Run(ReadAsync)).Append(writing));

        async Task ReadAsync()
        {
            while (!writing.IsCompleted)
            {
                Assert.Single(await _client.ListEntriesAsync("p/", strong).ToListAsync());
                Assert.Equal(
                    1,
                    (await _client.CountAsync("p/", new ReadOptions { Consistency = Consistency.Strong })).Keys
                );
            }
        }
    }

    [Fact]
    public async Task A_followed_state_has_only_whole_transactions_although_they_span_pages()
    {
        const int Rounds = 8;
        await WriteAllAsync(round: 0);
        List<string> states = [];
        Task following = KeyStates.FollowAsync(
            _client,
            new WatchOptions { Prefix = "p/" },
            new ImpatientTime(),
            entries =>
            {
                states.Add(string.Concat(entries.Select(static entry => (char)entry.Value.Span[0])));
                return states[^1] == $"{Rounds}{Rounds}{Rounds}" ? _stop.CancelAsync() : Task.CompletedTask;
            },
            _stop.Token
        );

        for (int round = 1; round <= Rounds; round++)
        {
            await WriteAllAsync(round);
        }

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => following.WaitAsync(Eventually.Timeout));
        Assert.All(states, static state => Assert.Matches(@"^(\d)\1\1$", state));
    }

    [Theory]
    [InlineData("", "p/a p/b p/c")]
    [InlineData("&batches=true", "p/a p/b p/c end")]
    public async Task A_stream_marks_the_end_of_a_batch_only_on_request(string query, string expected)
    {
        await WriteAllAsync(round: 0);
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });

        string lines = await http.GetStringAsync(new Uri(_node.Address, $"/v1/changes?prefix=p/&live=false{query}"));

        IEnumerable<JsonNode> messages = lines.TrimEnd().Split('\n').Select(static line => JsonNode.Parse(line)!);
        Assert.Equal(
            expected,
            string.Join(' ', messages.Select(static one => one["batchEnd"] is null ? $"{one["key"]}" : "end"))
        );
    }

    private Task<TransactionResult> WriteAllAsync(int round)
    {
        string value = new((char)('0' + round), 600_000);
        return _client.TransactAsync(new DiststoreTransaction().Put("p/a", value).Put("p/b", value).Put("p/c", value));
    }

    // Each pause between two changes counts as a long one.
    private sealed class ImpatientTime : TimeProvider
    {
        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
            System.CreateTimer(callback, state, TimeSpan.Zero, period);
    }
}
