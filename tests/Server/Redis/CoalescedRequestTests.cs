using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Nodes;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Sessions;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Tests.Redis;

/// <summary>
/// The pipelines of several connections in one request. Their clock moves only if a test moves it.
/// </summary>
public sealed class CoalescedRequestTests : IAsyncLifetime
{
    private static readonly WriteResult Unknown = new(WriteOutcome.Unknown, Version: default, Node: "");

    private readonly TestTime _time = new();
    private readonly TaskCompletionSource _firstMayEnd = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly List<CommandRequest> _requests = []; // without the first one; guarded by itself
    private Func<CommandRequest, Task<WriteResult>> _write = null!;
    private TestServer _server = null!;
    private RedisServices _services = null!;

    private Node Node => _server.Node;

    // Begins a request that stays in flight until _firstMayEnd, so that a test's pipelines wait for the next one.
    public async Task InitializeAsync()
    {
        _server = await TestServer.StartAsync();
        _write = request => Node.WriteAsync(request).AsTask();
        var isFirstSent = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var store = new SlowStore(Node) { OnWrite = OnWriteAsync };
        _services = new RedisServices(store, _time, Random.Shared, NullLogger.Instance, Command.MaxBytes);
        _ = SendAsync("SET first 1");
        await isFirstSent.Task.WaitAsync(Eventually.Timeout);

        async Task<WriteResult> OnWriteAsync(CommandRequest request)
        {
            if (isFirstSent.TrySetResult())
            {
                await _firstMayEnd.Task;
                return await Node.WriteAsync(request);
            }

            lock (_requests)
            {
                _requests.Add(request);
            }

            return await _write(request);
        }
    }

    public async Task DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task Waiting_pipelines_share_a_request_and_keep_their_order_and_their_replies()
    {
        Task<string>[] pipelines =
        [
            SendAsync("INCR n", "INCR n"),
            SendAsync("INCRBY n x"),
            SendAsync("INCR n", "GET n"),
        ];
        _firstMayEnd.SetResult();

        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([":1 :2", "-ERR", ":3 $1"], replies);
        Assert.Equal([2, 1, 2], Assert.Single(_requests).Pipelines.Select(static pipeline => pipeline.Length));
    }

    [Fact]
    public async Task A_long_pipeline_has_a_request_of_its_own_and_holds_up_no_other()
    {
        var never = new TaskCompletionSource<WriteResult>();
        _write = request => request.ListKeys() is ["long"] ? never.Task : Node.WriteAsync(request).AsTask();
        Task<string> longPipeline = SendAsync($"SET long {new string('x', PipelineCoalescer.MaxBytes)}");
        Task<string> shortPipeline = SendAsync("INCR n");
        _firstMayEnd.SetResult();

        Assert.Equal(":1", await shortPipeline);
        Assert.False(longPipeline.IsCompleted);
    }

    [Fact]
    public async Task A_request_that_hangs_holds_up_the_next_one_only_briefly()
    {
        Task<string> pipeline = SendAsync("INCR n");
        await _time.FireAsync(PipelineCoalescer.MaxCollectTime);

        Assert.Equal(":1", await pipeline);
    }

    [Fact]
    public async Task A_thousand_pipelines_fill_several_requests_that_are_short_writes()
    {
        Task<string>[] pipelines = [.. Enumerable.Range(0, 1000).Select(_ => SendAsync("INCR n"))];
        _firstMayEnd.SetResult();

        Assert.Equal(1000, (await Task.WhenAll(pipelines)).Distinct().Count());
        Assert.InRange(_requests.Count, 2, 10);
        Assert.All(_requests, static request => Assert.InRange(request.SizeBytes, 1, Write.LargeWriteBytes));
    }

    [Fact]
    public async Task The_record_keeps_the_replies_of_each_pipeline_within_a_limit_of_its_own()
    {
        await Node.WriteAsync(new Write("long", new byte[5000]));
        await Node.WriteAsync(new Write("short", new byte[3000]));
        _write = async request =>
        {
            await Node.WriteAsync(request);
            return await Node.WriteAsync(request); // answered from the record
        };
        Task<string>[] pipelines =
        [
            SendAsync("INCR n", "GET short"),
            SendAsync("INCR n", "GET long"),
            SendAsync("INCR n", "GET short"),
        ];
        _firstMayEnd.SetResult();

        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([":1 $3000", "lost lost", ":3 $3000"], replies);
    }

    [Fact]
    public async Task A_pipeline_that_the_batch_has_cut_off_goes_into_a_new_request()
    {
        await Node.WriteAsync(new Write("large", new byte[Command.MaxBytes]));
        Task<string>[] pipelines = [SendAsync("INCR a", "GETDEL large", "INCR a"), SendAsync("INCR b")];
        _firstMayEnd.SetResult();

        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([$":1 ${Command.MaxBytes}", ":1"], replies);
        Assert.Equal(2, _requests.DistinctBy(static request => request.IdempotencyToken!.Key).Count());
    }

    [Theory]
    [InlineData(true, ":1")]
    [InlineData(false, "LOADING")]
    public async Task If_a_client_goes_its_pipeline_is_fenced_and_the_others_count_once(bool wasDone, string expected)
    {
        var lostReply = new TaskCompletionSource<WriteResult>(TaskCreationOptions.RunContinuationsAsynchronously);
        var isSent = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _write = async request =>
        {
            if (isSent.Task.IsCompleted)
            {
                return await Node.WriteAsync(request);
            }

            if (wasDone)
            {
                await Node.WriteAsync(request);
            }

            isSent.SetResult();
            return await lostReply.Task;
        };
        using var gone = new CancellationTokenSource();
        Task<string>[] pipelines = [SendAsync(["INCR gone"], gone.Token), SendAsync("INCR stays")];
        _firstMayEnd.SetResult();
        await isSent.Task.WaitAsync(Eventually.Timeout);

        await gone.CancelAsync();
        await _time.FireAsync(ClusterCalls.MaxWaitWithoutClient);
        lostReply.SetResult(Unknown);
        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([expected, ":1"], replies);
        Assert.True((await Node.WriteAsync(_requests[0])).IsReplay); // the first attempt arrives late
        Assert.Equal(":2", await SendAsync("INCR stays"));
    }

    [Theory]
    [InlineData(true, ":7")]
    [InlineData(false, "LOADING")]
    public async Task After_an_unknown_outcome_a_script_is_not_sent_again_and_the_other_pipelines_count_once(
        bool wasDone,
        string expected
    )
    {
        _write = async request =>
        {
            bool isFirstAttempt = request.HasScript && !request.IsRepeat;
            WriteResult result = wasDone || !isFirstAttempt ? await Node.WriteAsync(request) : Unknown;
            return isFirstAttempt ? Unknown : result;
        };
        Task<string>[] pipelines = [SendAsync("EVAL return(7) 0"), SendAsync("INCR n")];
        _firstMayEnd.SetResult();
        await _time.FireAsync(ClusterCalls.RetryPause);

        string[] replies = await Task.WhenAll(pipelines);

        Assert.Equal([expected, ":1"], replies);
        Assert.Single(_requests, static request =>
            request.HasScript && request.IdempotencyToken!.Attempt != Attempt.Fence
        );
    }

    [Fact]
    public async Task The_pipeline_of_a_slow_client_has_a_request_of_its_own()
    {
        Task<string> quick = SendAsync("INCR quick");

        await _services
            .Sender.WriteAsync([TestCommands.Parse("INCR slow")], expectedCost: CommandLimits.Normal.Time)
            .WaitAsync(Eventually.Timeout);

        Assert.Equal(["slow"], Assert.Single(_requests).ListKeys());
        _firstMayEnd.SetResult();
        Assert.Equal(":1", await quick);
    }

    private Task<string> SendAsync(params string[] commands) => SendAsync(commands, CancellationToken.None);

    // Returns the first word of each reply, or of the pipeline's error.
    private async Task<string> SendAsync(string[] commands, CancellationToken clientGone)
    {
        PipelineOutcome outcome = await _services
            .Sender.WriteAsync([.. commands.Select(TestCommands.Parse)], clientGone: clientGone)
            .WaitAsync(Eventually.Timeout, CancellationToken.None);
        return outcome.Failure?.Code
            ?? string.Join(' ', outcome.Result!.Results.Select(static result => FirstWord(result.Reply)));

        static string FirstWord(byte[]? reply) =>
            reply is null ? "lost" : Encoding.Latin1.GetString(reply).Split(' ', '\r')[0];
    }
}
