using System.Globalization;
using System.Net;
using System.Text;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// A script of the folder <c>Redis/Load</c>, which uses a real client library and never repeats a command. Not
/// thread-safe.
/// <para>
/// Its arguments are an address, a port and the first of its unique values. It exits if its directory has a file
/// <c>stop</c>. It pauses for 50 ms after each operation. All scripts share a counter, a lock and a register, which get
/// new keys every 2 s.
/// </para>
/// <para>
/// It prints <c>KIND KEY VALUE EXPECTED BEGAN ENDED REPLY</c> for each operation. 0 stands for no value. Times are
/// nanoseconds of <c>CLOCK_MONOTONIC</c>. The reply is a number, <c>OK</c>, <c>nil</c>, an error after a hyphen, or
/// <c>lost</c> for a lost connection.
/// </para>
/// </summary>
internal sealed class RedisLoadClient : IDisposable
{
    private const long ValuesPerClient = 1_000_000_000;

    // The system's Python has the packages of the distribution.
    private static readonly (string Name, string Program, string Script, string[] Probe)[] Libraries =
    [
        ("redis-py", "/usr/bin/python3", "load.py", ["-c", "import redis"]),
        ("redis-rb", "ruby", "load.rb", ["-e", "require 'redis'"]),
        ("php-redis", "php", "load.php", ["-r", "new Redis();"]),
    ];

    private readonly string _directory;
    private readonly ChildProcess _process;
    private long _readBytes;

    /// <summary>Starts a script. Its number, from 0, selects the library and the values.</summary>
    public RedisLoadClient(int number, IPAddress address, int port, string directory)
    {
        (string library, string program, string script, _) = Libraries[number % Libraries.Length];
        (Name, Address, _directory) = ($"{library} at {address}:{port}", address, directory);
        _process = ChildProcess.Start(
            directory,
            $"client-{number}",
            [
                program,
                Path.Combine(Programs.Root(), "tests/EndToEnd/Redis/Load", script),
                $"{address}",
                $"{port}",
                $"{(number + 1) * ValuesPerClient}",
            ]
        );
    }

    /// <summary>The library and the endpoint.</summary>
    public string Name { get; }

    /// <summary>The address of its node or gateway.</summary>
    public IPAddress Address { get; }

    /// <summary>The operations that have read a key, or may have changed it.</summary>
    public List<(string Key, Operation Operation)> History { get; } = [];

    /// <summary>The number of operations by their result, such as <c>acknowledged</c> or <c>LOADING</c>.</summary>
    public Dictionary<string, int> Results { get; } = new(StringComparer.Ordinal);

    /// <summary>The number of acknowledged writes.</summary>
    public int Acknowledged => Results.GetValueOrDefault("acknowledged");

    /// <summary>Returns the name of a library that is not installed, or null.</summary>
    public static async Task<string?> FindMissingAsync(string directory)
    {
        foreach ((string name, string program, _, string[] probe) in Libraries)
        {
            if ((await ChildProcess.RunAsync(directory, [program, .. probe])).ExitCode != 0)
            {
                return name;
            }
        }

        return null;
    }

    /// <summary>Reads the lines that the script has printed since the last call.</summary>
    public void ReadOutput()
    {
        using var file = new FileStream(_process.LogFile, FileMode.OpenOrCreate, FileAccess.Read, FileShare.ReadWrite);
        byte[] bytes = new byte[file.Length - _readBytes];
        file.Position = _readBytes;
        file.ReadExactly(bytes);
        int complete = Array.LastIndexOf(bytes, (byte)'\n') + 1;
        _readBytes += complete;
        Array.ForEach(
            Encoding.UTF8.GetString(bytes, 0, complete).Split('\n', StringSplitOptions.RemoveEmptyEntries),
            Add
        );
    }

    /// <summary>
    /// Ends all scripts of its directory, and waits for this one. Killing it would lose the line of its last operation.
    /// </summary>
    public async Task StopAsync()
    {
        await File.WriteAllTextAsync(Path.Combine(_directory, "stop"), "");
        Assert.True(await _process.WaitForExitAsync(Eventually.Timeout) == 0, $"{Name} failed:\n{_process.Tail()}");
        ReadOutput();
    }

    /// <inheritdoc/>
    public void Dispose() => _process.Dispose();

    private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);

    private void Add(string line)
    {
        if (
            line.Split(' ', 7) is not [var command, var key, var value, var expected, var began, var ended, var reply]
            || command is not ("get" or "incrby" or "setnx" or "exec")
        )
        {
            throw new InvalidDataException($"{Name} printed \"{line}\":\n{_process.Tail()}");
        }

        OperationKind kind = command switch
        {
            "get" => OperationKind.Read,
            "incrby" => OperationKind.Add,
            _ => OperationKind.Swap,
        };
        var done = new Operation(
            kind,
            Number(value),
            Number(expected),
            OperationOutcome.Existed,
            Number(began),
            Number(ended)
        );
        Operation? unknown =
            kind == OperationKind.Read ? null : done with { Outcome = OperationOutcome.Unknown, Ended = long.MaxValue };
        bool isNumber = long.TryParse(reply, NumberStyles.None, CultureInfo.InvariantCulture, out long number);
        (string result, Operation? operation) = (command, reply) switch
        {
            ("get", "nil") => ("read", done with { Outcome = OperationOutcome.Absent }),
            ("get", _) when isNumber => ("read", done with { Value = number }),
            ("incrby", _) when isNumber => ("acknowledged", done with { Expected = number }),
            ("setnx" or "exec", "OK") => ("acknowledged", done),
            ("setnx", "nil") => ("refused", done with { Outcome = OperationOutcome.Refused }),

            // This says nothing about the value: the key may have changed between WATCH and GET.
            ("exec", "nil") => ("refused", null),
            (_, "lost") => ("connection lost", unknown),
            _ when reply.StartsWith("-UNKNOWN ", StringComparison.Ordinal) => ("UNKNOWN", unknown),
            _ when reply.StartsWith("-LOADING ", StringComparison.Ordinal) => ("LOADING", null),
            _ => throw new InvalidDataException($"{Name} got an unexpected reply: {line}"),
        };
        Results[result] = Results.GetValueOrDefault(result) + 1;
        if (operation is not null)
        {
            History.Add((key, operation));
        }
    }
}
