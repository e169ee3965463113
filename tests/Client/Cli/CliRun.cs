using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Cli;
using Diststore.Cli.Invocation;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Client.Tests.Cli;

/// <summary>The output and the exit code of a command.</summary>
internal sealed record CliRun(int Code, byte[] Bytes, string Error)
{
    public string Output => Encoding.UTF8.GetString(Bytes);

    /// <summary>Runs a command in this process, with a test server.</summary>
    public static Task<CliRun> OfAsync(TestServer server, params string[] args) =>
        OfAsync([], canAsk: false, [.. args, "--url", $"http://127.0.0.1:{server.Port}"]);

    /// <summary>Runs a command with standard input.</summary>
    public static Task<CliRun> WithInputAsync(TestServer server, byte[] input, params string[] args) =>
        OfAsync(input, canAsk: false, [.. args, "--url", $"http://127.0.0.1:{server.Port}"]);

    /// <summary>Runs a command in this process.</summary>
    public static async Task<CliRun> OfAsync(byte[] input, bool canAsk, params string[] args)
    {
        using var output = new MemoryStream();
        using var error = new StringWriter();
        int code;
        var text = new StreamWriter(output, leaveOpen: true) { AutoFlush = true };
        using (var terminal = new Terminal(new MemoryStream(input), output, text, error) { CanPrompt = canAsk })
        {
            code = await CommandLine.RunAsync(args, terminal);
        }

        return new CliRun(code, output.ToArray(), error.ToString());
    }

    /// <summary>
    /// Runs a command line in which SERVER stands for a port of this test. <paramref name="serve"/> gets each
    /// connection, and must close it.
    /// </summary>
    public static async Task<CliRun> WithListenerAsync(string line, Func<TcpClient, Task> serve)
    {
        using var server = new TcpListener(IPAddress.Loopback, 0);
        server.Start();
        string[] words = line.Replace("SERVER", $"{server.LocalEndpoint}").Split(' ');

        Task<CliRun> running = OfAsync([], canAsk: false, words);
        Task<TcpClient> accepting = server.AcceptTcpClientAsync();
        while (await Task.WhenAny(accepting, running) != running)
        {
            _ = serve(await accepting); // fails if the command breaks the connection, which it may
            accepting = server.AcceptTcpClientAsync();
        }

        return await running;
    }

    /// <summary>
    /// Repeats a command with a short <c>--timeout</c> until it prints a text that depends on the server's answer. On a
    /// busy machine, that answer can come too late for one run.
    /// </summary>
    public static Task<CliRun> UntilItSaysAsync(string text, Func<Task<CliRun>> command) =>
        Eventually.GetAsync<CliRun>(
            async () =>
            {
                CliRun run = await command();
                string said = run.Output + run.Error;
                return said.Contains(text, StringComparison.Ordinal) ? (run, null) : (null, $"no '{text}' in: {said}");
            },
            Eventually.Timeout
        );
}
