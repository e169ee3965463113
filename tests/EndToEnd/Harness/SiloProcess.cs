using System.Net;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>One node in its own process. It can be killed and restarted under the same name and address.</summary>
internal sealed class SiloProcess : IDisposable
{
    private readonly string _directory;
    private readonly IReadOnlyList<string> _command;
    private ChildProcess? _process;
    private int _printedBefore;

    /// <summary>Describes a node. <see cref="Start"/> starts it.</summary>
    /// <param name="name">The node's name.</param>
    /// <param name="address">Its address.</param>
    /// <param name="httpPort">Its HTTP port.</param>
    /// <param name="directory">The directory for its data and logs.</param>
    /// <param name="settings">More settings, as <c>Section:Name=value</c> below <c>Diststore:</c>.</param>
    /// <param name="network">The network that it runs in, or <see langword="null"/> for the host network.</param>
    /// <param name="prefix">The prefix of its command.</param>
    public SiloProcess(
        string name,
        IPAddress address,
        int httpPort,
        string directory,
        IEnumerable<string> settings,
        NetworkNamespace? network,
        IReadOnlyList<string> prefix
    )
    {
        Name = name;
        Address = address;
        _directory = directory;
        IReadOnlyList<string> command =
        [
            .. prefix,
            .. Programs.Silo,
            .. new[] { $"Node:Name={name}", $"Node:Address={address}", $"Http:Port={httpPort}" }
                .Concat(settings)
                .Select(static setting => "--Diststore:" + setting),
        ];
        _command = network?.Wrap(command) ?? command;
        const string Tokens = "--Diststore:Security:Tokens=";
        string? tokens = command.FirstOrDefault(static part => part.StartsWith(Tokens, StringComparison.Ordinal));
        Http = new HttpCalls(address, httpPort, network, token: tokens?[Tokens.Length..]);
        Network = network;
    }

    /// <summary>The network that it runs in, or <see langword="null"/> for the host network.</summary>
    public NetworkNamespace? Network { get; }

    /// <summary>The node's name.</summary>
    public string Name { get; }

    /// <summary>Its address.</summary>
    public IPAddress Address { get; }

    /// <summary>Its HTTP API.</summary>
    public HttpCalls Http { get; }

    /// <summary>True while its process runs.</summary>
    public bool IsRunning => _process is { HasExited: false };

    /// <summary>Its process. Throws before the first start.</summary>
    public ChildProcess Process => _process ?? throw new InvalidOperationException($"{Name} was not started");

    /// <summary>The last lines of its output, for failure messages.</summary>
    public string Tail => _process is null ? "(not started)" : (IsRunning ? "" : "(not running)\n") + _process.Tail(12);

    /// <summary>The output since the last start.</summary>
    public string Output => Process.Output[_printedBefore..];

    /// <summary>True if the output since the last start contains a text.</summary>
    public bool HasLogged(string words) => Output.Contains(words, StringComparison.Ordinal);

    /// <summary>
    /// Waits until the output since the last start contains a text. Log lines reach the file with a delay.
    /// </summary>
    public Task WaitForLogAsync(string words) =>
        Eventually.TrueAsync(
            () => Task.FromResult(HasLogged(words) ? null : $"{Name} did not log \"{words}\""),
            Eventually.Timeout,
            () => Output
        );

    /// <summary>Starts the node without waiting.</summary>
    public void Start()
    {
        _printedBefore = _process?.Output.Length ?? 0;
        _process?.Dispose();
        _process = ChildProcess.Start(_directory, Name, _command);
    }

    /// <summary>Runs the program with more arguments until it exits. The node itself must not run.</summary>
    public async Task<(int ExitCode, string Output)> RunAsync(TimeSpan deadline, params string[] arguments)
    {
        (int exitCode, string output) = await ChildProcess.RunAsync(_directory, [.. _command, .. arguments], deadline);
        return (exitCode, output.Trim());
    }

    /// <summary>Waits until the node reports that it is ready.</summary>
    public Task WaitUntilReadyAsync() => Readiness.WaitAsync(Name, Http, Process);

    /// <summary>Kills the process at once (SIGKILL).</summary>
    public void Kill() => Process.Kill();

    /// <inheritdoc/>
    public void Dispose()
    {
        _process?.Dispose();
        Http.Dispose();
    }
}

/// <summary>Waits for programs to become ready.</summary>
internal static class Readiness
{
    /// <summary>Polls <c>/health/ready</c>. Fails at once if the program has exited.</summary>
    public static Task WaitAsync(string name, HttpCalls http, ChildProcess process) =>
        Eventually.TrueAsync(
            async () =>
            {
                Assert.False(
                    process.HasExited,
                    $"{name} exited with {(process.HasExited ? process.ExitCode : 0)}; output:\n{process.Tail()}"
                );
                Answer answer = await http.FetchAsync("/health/ready");
                return answer.Status == 200 ? null : $"{name} is not ready: {answer}";
            },
            Eventually.Timeout,
            () => $"{name} output:\n{process.Tail()}"
        );
}
