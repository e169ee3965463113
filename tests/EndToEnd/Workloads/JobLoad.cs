using System.Net;
using Diststore.EndToEnd.Tests.Failovers;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Redis;
using Diststore.Server.Settings.Sections;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// A producer and the workers of a job queue, with a steady flow of jobs and the library's default settings. The
/// scripts are those of <see cref="JobLossTests"/>. Disposing kills the programs.
/// </summary>
/// <param name="script">The name of the script in the folder <c>Redis/Scripts</c>.</param>
/// <param name="server">The Redis port.</param>
/// <param name="network">The network namespace of the programs, or null.</param>
internal sealed class JobLoad(string script, IPEndPoint server, NetworkNamespace? network = null) : IDisposable
{
    public const string Sidekiq = "sidekiq-faults.rb";

    /// <summary>Gives Sidekiq the timeout of docs/guides/job-queues.md instead of its default.</summary>
    public const string LongTimeout = "NETWORK_TIMEOUT=20";

    /// <summary>A value for <c>Limits:FailoverTimeout</c> with which the jobs of a process return sooner.</summary>
    public static readonly TimeSpan ShortFailoverTimeout = TimeSpan.FromSeconds(7);

    private static readonly TimeSpan RequeueTime = TimeSpan.FromSeconds(2); // from the deadline to the next worker

    private readonly TempDirectory _directory = new();
    private readonly List<ChildProcess> _programs = []; // the last one is the producer

    /// <summary>The variables for the script, as <c>NAME=value</c>.</summary>
    public string[] Variables { get; init; } = [];

    public int JobsPerSecond { get; init; } = 10;

    public IEnumerable<ChildProcess> Workers => _programs.SkipLast(1);

    /// <summary>The number of times that a worker has started.</summary>
    public int Starts => Ids("started").Length;

    /// <summary>The number of jobs that the producer has enqueued.</summary>
    public int Enqueued => Ids("acknowledged").Length;

    /// <summary>The output of all programs.</summary>
    public string Output => string.Concat(_programs.Select(static program => program.Output));

    private string Scripts => _directory["scripts"];

    /// <summary>Returns the command that runs a script.</summary>
    public static string[] CommandOf(string script) =>
        Path.GetExtension(script) switch
        {
            ".rb" => ["ruby", script],
            ".py" => [RedisProgramsTests.Python, script],
            _ => ["node", script],
        };

    /// <summary>Copies the scripts, and installs the packages of one. Skips the test if a program is missing.</summary>
    public static async Task InstallAsync(string script, string folder)
    {
        Assert.SkipWhen(
            Programs.Find("sidekiq") is null || Programs.Find("npm") is null,
            "sidekiq or npm is not installed"
        );
        await Folder.CopyAsync(Path.Combine(Programs.Root(), "tests/EndToEnd/Redis/Scripts"), folder);
        (int exitCode, _) = await ChildProcess.RunAsync(folder, [RedisProgramsTests.Python, "-c", "import celery, rq"]);
        Assert.SkipWhen(exitCode != 0, "Celery or RQ is not installed");
        if (script.EndsWith(".js", StringComparison.Ordinal))
        {
            (exitCode, string printed) = await RedisProgramsTests.Servers.InstallNodePackagesAsync(folder);
            Assert.True(exitCode == 0, printed);
        }
    }

    /// <summary>Waits until the primary has requeued each pop so far that lacks its ack.</summary>
    /// <param name="failoverTimeout">That of the pop's process. Its visibility timeout is twice as long.</param>
    // A requeue that does not happen has no event.
    public static Task WaitForRequeuesAsync(TimeSpan failoverTimeout) =>
        Task.Delay((2 * failoverTimeout) + RequeueTime, TimeProvider.System);

    /// <summary>Starts the workers and then the producer, and waits until a job has run.</summary>
    public async Task StartAsync(int workers = 1)
    {
        await InstallAsync(script, Scripts);
        _programs.AddRange(Enumerable.Range(0, workers).Select(number => Start("work", number)));
        await Eventually.TrueAsync(() => Starts >= workers, Tails);
        _programs.Add(Start("produce", 0));
        await WaitForJobsAsync(1);
    }

    /// <summary>
    /// Waits until so many further jobs, and all earlier ones, have run. Fails if a program has exited.
    /// </summary>
    public async Task WaitForJobsAsync(int count = 10)
    {
        int goal = Enqueued + count;
        bool HasExited() => _programs.Exists(static program => program.HasExited);
        await Eventually.TrueAsync(() => HasExited() || Enqueued >= goal, Tails);
        string[] acknowledged = Ids("acknowledged");
        await Eventually.TrueAsync(
            () => HasExited() || !acknowledged.Except(Ids("ran")).Any(),
            () => $"lost: {string.Join(' ', acknowledged.Except(Ids("ran")).Take(10))}\n{Tails()}"
        );
        Assert.False(HasExited(), $"a program has exited\n{Tails()}");
    }

    /// <summary>Fails if a job is lost, has failed or has run twice. Returns the number of jobs as a text.</summary>
    public async Task<string> CheckAsync()
    {
        await WaitForRequeuesAsync(new LimitsOptions().FailoverTimeout.Value);
        await WaitForJobsAsync();
        string[] ran = Ids("ran");
        Assert.True(ran.Length == ran.Distinct().Count(), $"a job has run twice\n{Tails()}");
        Assert.DoesNotMatch("LOADING|UNKNOWN|(?i:error|fail|lost|timed out)", Output);
        return $"{script}: {ran.Length} jobs, none lost, failed or repeated";
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        _programs.ForEach(static program => program.Dispose());
        _directory.Dispose();
    }

    private ChildProcess Start(string role, int number)
    {
        string[] arguments = [role, $"{server.Address}", $"{server.Port}", $"{int.MaxValue}", $"{JobsPerSecond}"];
        string[] command = ["env", .. Variables, .. CommandOf(script), .. arguments];
        return ChildProcess.Start(Scripts, $"{role}-{number}", network?.Wrap(command) ?? command);
    }

    private string[] Ids(string name)
    {
        string file = Path.Combine(Scripts, name);
        return File.Exists(file) ? File.ReadAllLines(file) : [];
    }

    private string Tails() =>
        string.Concat(_programs.Select(static each => $"--- {Path.GetFileName(each.LogFile)}\n{each.Tail(8)}\n"));
}
