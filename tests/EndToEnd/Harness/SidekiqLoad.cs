using System.Net;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>A producer and a worker of Sidekiq, with a steady flow of jobs. Disposing kills them.</summary>
internal sealed class SidekiqLoad : IDisposable
{
    private const int JobsPerSecond = 30;

    private readonly TempDirectory _directory = new();
    private readonly ChildProcess _producer;
    private readonly ChildProcess _worker;

    /// <summary>Starts both programs, inside a network namespace if there is one.</summary>
    public SidekiqLoad(IPEndPoint server, NetworkNamespace? network)
    {
        string script = Path.Combine(Programs.Root(), "tests/EndToEnd/Redis/sidekiq-faults.rb");
        string[] arguments = [$"{server.Address}", $"{server.Port}", $"{int.MaxValue}", $"{JobsPerSecond}"];
        ChildProcess Start(string role)
        {
            string[] command = ["ruby", script, role, .. arguments];
            return ChildProcess.Start(_directory.Path, role, network?.Wrap(command) ?? command);
        }

        _worker = Start("work");
        _producer = Start("produce");
    }

    /// <summary>Waits until a job has run.</summary>
    public Task WaitUntilWorkingAsync() => Eventually.TrueAsync(() => Ids("ran").Length > 0, Tails);

    /// <summary>
    /// Ends the producer, and returns the counts as a text. Fails if a job is lost, if Sidekiq got <c>UNKNOWN</c>, or
    /// if a job ran twice although Sidekiq got no <c>LOADING</c>.
    /// </summary>
    public async Task<string> StopAndCheckAsync()
    {
        Assert.False(_producer.HasExited, Tails());
        _producer.Kill();
        string[] acknowledged = Ids("acknowledged");
        await Eventually.TrueAsync(
            () => !acknowledged.Except(Ids("ran")).Any(),
            () => $"lost: {string.Join(' ', acknowledged.Except(Ids("ran")).Take(10))}\n{Tails()}"
        );

        string[] ran = Ids("ran");
        int repeated = ran.Length - ran.Distinct().Count();
        string printed = _producer.Output + _worker.Output;
        bool gotLoading = printed.Contains("LOADING", StringComparison.Ordinal);
        Assert.DoesNotContain("UNKNOWN", printed, StringComparison.Ordinal);
        Assert.True(repeated == 0 || gotLoading, $"{repeated} jobs were repeated without LOADING\n{Tails()}");
        return $"Sidekiq: {acknowledged.Length} jobs, none lost, {repeated} repeated; got LOADING: {gotLoading}";
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _producer.Dispose();
        _worker.Dispose();
        _directory.Dispose();
    }

    private string[] Ids(string name) => File.Exists(_directory[name]) ? File.ReadAllLines(_directory[name]) : [];

    private string Tails() => $"--- producer\n{_producer.Tail(8)}\n--- worker\n{_worker.Tail(8)}";
}
