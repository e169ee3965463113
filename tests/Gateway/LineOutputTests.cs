using System.Text;
using System.Text.Json;
using Diststore.Logging;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging;

namespace Diststore.Gateway.Tests;

/// <summary>The log output, also if nothing reads it.</summary>
public sealed class LineOutputTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);

    [Fact]
    public async Task An_entry_is_one_line_with_time_level_category_and_message()
    {
        var sink = new Sink();
        using (var output = new LineOutput(sink.Write, TimeProvider.System))
        {
            using var loggers = new LoggerFactory([new LineLoggerProvider(output, TimeProvider.System)]);
            loggers.CreateLogger("Some.Category").Log(LogLevel.Warning, 7, "word", new IOException("one\ntwo"), static (word, _) => $"a {word}\r\nb");
        }

        string line = Assert.Single(await sink.LinesAsync(1));
        Assert.Matches(@"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3} warn: Some\.Category\[7\] a word b System\.IO\.IOException: one two$", line);
    }

    [Fact]
    public async Task The_format_json_gives_one_object_for_each_line()
    {
        var sink = new Sink();
        using (var output = new LineOutput(sink.Write, TimeProvider.System))
        {
            output.UseFormatOf(new ConfigurationBuilder().AddInMemoryCollection([new("Logging:Console:FormatterName", "json")]).Build());
            using var loggers = new LoggerFactory([new LineLoggerProvider(output, TimeProvider.System)]);
            KeyValuePair<string, object?>[] values = [new("Word", "\"word\" " + new string('x', 100_000))];
            loggers.CreateLogger("Some.Category").Log(
                LogLevel.Warning, 7, values, new IOException("one\ntwo"), static (values, _) => $"a {values[0].Value}\nb");
            output.WriteLine("Ready.");
        }

        JsonElement[] lines = [.. (await sink.LinesAsync(2)).Select(static line => JsonDocument.Parse(line).RootElement)];
        Assert.Equal(
            ("Warning", 7, "Some.Category", "System.IO.IOException: one\ntwo"),
            (Text(lines[0], "LogLevel"), lines[0].GetProperty("EventId").GetInt32(), Text(lines[0], "Category"), Text(lines[0], "Exception")));
        Assert.StartsWith("a \"word\" x", Text(lines[0], "Message"), StringComparison.Ordinal);
        Assert.StartsWith("\"word\" x", Text(lines[0].GetProperty("State"), "Word"), StringComparison.Ordinal);
        Assert.InRange(lines[0].GetRawText().Length, 1000, 2 * LogEntry.MaxCharacters);
        Assert.Equal(TimeSpan.Zero, lines[0].GetProperty("Timestamp").GetDateTimeOffset().Offset);
        Assert.Equal(("Information", "Ready."), (Text(lines[1], "LogLevel"), Text(lines[1], "Message")));

        static string Text(JsonElement json, string name) => json.GetProperty(name).GetString()!;
    }

    [Fact]
    public async Task A_repeated_message_of_a_library_is_written_once_a_minute()
    {
        var sink = new Sink();
        var time = new TestTime();
        using (var output = new LineOutput(sink.Write, time))
        {
            using var loggers = new LoggerFactory([new LineLoggerProvider(output, time)]);
            ILogger library = loggers.CreateLogger("Orleans.Loop");
            for (int i = 0; i < 120; i++)
            {
                library.Log(LogLevel.Warning, 7, i, new IOException("out of memory"), static (attempt, _) => $"try {attempt}");
                time.Advance(TimeSpan.FromSeconds(0.6));
            }

            library.Log(LogLevel.Warning, 7, 0, new IOException("read only"), static (attempt, _) => $"try {attempt}");
            loggers.CreateLogger("Diststore.Loop").Log(LogLevel.Warning, 7, 0, null, static (_, _) => "own");
            loggers.CreateLogger("Diststore.Loop").Log(LogLevel.Warning, 7, 0, null, static (_, _) => "own");
        }

        string[] messages = [.. (await sink.LinesAsync(5)).Select(static line => line[(line.IndexOf(']', StringComparison.Ordinal) + 2)..])];
        Assert.Equal(
            ["try 0 System.IO.IOException: out of memory", "(99 more since the last one) try 100 System.IO.IOException: out of memory",
                "try 0 System.IO.IOException: read only", "own", "own"],
            messages);
    }

    [Fact]
    public async Task Writers_never_wait_and_dropped_lines_are_counted_and_reported()
    {
        var sink = new Sink { IsBlocked = true };
        using var output = new LineOutput(sink.Write, TimeProvider.System);
        output.WriteLine("the first");
        await sink.Blocked.WaitAsync(Deadline);
        for (int i = 0; i < LineOutput.MaxQueuedLines + 5; i++)
        {
            output.WriteLine($"line {i}");
        }

        Assert.Equal(5, output.Dropped);
        sink.IsBlocked = false;
        string[] lines = await sink.LinesAsync(LineOutput.MaxQueuedLines + 2);
        Assert.Equal("the first", lines[0]);
        Assert.Equal($"line {LineOutput.MaxQueuedLines - 1}", lines[^2]);
        Assert.Contains(" 5 lines of the log were dropped", lines[^1], StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_number_of_waiting_characters_is_limited()
    {
        var sink = new Sink { IsBlocked = true };
        using var output = new LineOutput(sink.Write, TimeProvider.System);
        output.WriteLine("the first");
        await sink.Blocked.WaitAsync(Deadline);
        string half = new('x', LineOutput.MaxQueuedCharacters / 2);
        output.WriteLine(half);
        output.WriteLine(half);
        output.WriteLine("y");
        Assert.Equal(1, output.Dropped);
        sink.IsBlocked = false;
        Assert.Contains(" 1 lines of the log were dropped", (await sink.LinesAsync(4))[^1], StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_full_disk_drops_lines_until_there_is_room_again()
    {
        var sink = new Sink { Failure = new IOException("No space left on device"), RoomBeforeFailure = 3 };
        using var output = new LineOutput(sink.Write, TimeProvider.System);
        output.WriteLine("lost one");
        output.WriteLine("lost two");
        await Eventually.TrueAsync(() => output.Dropped == 2);
        sink.Failure = null;
        output.WriteLine("written");
        string[] lines = await sink.LinesAsync(3);
        Assert.Equal("los", lines[0]);
        Assert.Contains(" 2 lines of the log were dropped", lines[1], StringComparison.Ordinal);
        Assert.Equal("written", lines[2]);
    }

    [Fact]
    public async Task Dispose_waits_for_the_last_lines_unless_the_output_is_blocked()
    {
        var sink = new Sink();
        using (var output = new LineOutput(sink.Write, TimeProvider.System))
        {
            output.WriteLine("last words");
        }

        Assert.Equal(["last words"], await sink.LinesAsync(1));
        var stuck = new Sink { IsBlocked = true };
        var blocked = new LineOutput(stuck.Write, TimeProvider.System);
        blocked.WriteLine("never");
        await stuck.Blocked.WaitAsync(Deadline);
        await Task.Run(blocked.Dispose).WaitAsync(Deadline);
        stuck.IsBlocked = false;
    }

    private sealed class Sink
    {
        private readonly MemoryStream _taken = new();
        private readonly TaskCompletionSource _blocked = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private readonly ManualResetEventSlim _open = new(true);

        public Task Blocked => _blocked.Task;

        public volatile Exception? Failure;

        public int RoomBeforeFailure;

        public bool IsBlocked
        {
            get => !_open.IsSet;
            set
            {
                if (value)
                {
                    _open.Reset();
                }
                else
                {
                    _open.Set();
                }
            }
        }

        public int Write(ReadOnlySpan<byte> bytes)
        {
            if (IsBlocked)
            {
                _blocked.TrySetResult();
                _open.Wait();
            }

            lock (_taken)
            {
                if (Failure is { } failure)
                {
                    int part = Math.Min(RoomBeforeFailure, bytes.Length);
                    RoomBeforeFailure -= part;
                    _taken.Write(bytes[..part]);
                    return part > 0 ? part : throw failure;
                }

                _taken.Write(bytes);
                return bytes.Length;
            }
        }

        public async Task<string[]> LinesAsync(int atLeast)
        {
            string[] lines = [];
            await Eventually.TrueAsync(() =>
            {
                lock (_taken)
                {
                    lines = Encoding.UTF8.GetString(_taken.ToArray()).Split('\n', StringSplitOptions.RemoveEmptyEntries);
                }

                return lines.Length >= atLeast;
            });
            return lines;
        }
    }
}
