using System.Diagnostics.Metrics;
using System.Globalization;
using System.Text;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.Logging;

namespace Diststore.Logging;

/// <summary>
/// Writes lines to standard output or error without blocking callers. A dedicated thread writes them from a bounded
/// queue. Drops lines if the queue is full or if writing fails, such as on a full disk or a closed pipe. Later reports
/// how many lines were dropped. Thread-safe.
/// </summary>
public sealed class LineOutput : IDisposable
{
    /// <summary>Maximum queued lines.</summary>
    public const int MaxQueuedLines = 4096;

    /// <summary>Maximum characters of all queued lines.</summary>
    public const int MaxQueuedCharacters = 4 * 1024 * 1024;

    /// <summary>The meter that counts dropped lines.</summary>
    public const string MeterName = "Diststore.Logging";

    private const string FormatSetting = "Logging:Console:FormatterName";

    private static readonly TimeSpan FlushTimeout = TimeSpan.FromSeconds(1);

    private readonly StandardStream.Writer _writer;
    private readonly TimeProvider _time;
    private readonly Meter _meter = new(MeterName);
    private readonly Thread _thread;
    private readonly object _lock = new();
    private readonly Queue<Line> _queue = new(); // guarded by _lock, like the next four
    private int _queuedCharacters;
    private long _unreported; // dropped lines that no written line has reported
    private bool _isClosed;
    private long _dropped; // read without the lock
    private volatile bool _isJson;
    private bool _isWithinLine; // writer thread only; the last line was written in part

    internal LineOutput(StandardStream.Writer writer, TimeProvider time)
    {
        _writer = writer;
        _time = time;
        _meter.CreateObservableCounter("diststore.log.dropped", () => Dropped, "{line}", "Lines that standard output did not take.");

        // A background thread, so that a blocked write does not keep the process alive.
        _thread = new Thread(Run) { IsBackground = true, Name = "Diststore log" };
        _thread.Start();
    }

    /// <summary>Number of dropped lines.</summary>
    public long Dropped => Volatile.Read(ref _dropped);

    /// <summary>Creates an output to the process's standard output.</summary>
    public static LineOutput ToStandardOutput() => new(StandardStream.To(StandardStream.Output), TimeProvider.System);

    /// <summary>Writes a last message to standard error, and waits for it up to a timeout.</summary>
    public static void WriteFinalError(string text)
    {
        using var error = new LineOutput(StandardStream.To(StandardStream.Error), TimeProvider.System);
        error.WriteLine(text);
    }

    /// <summary>Writes JSON from now on, if the settings say so: one object in each line.</summary>
    public void UseFormatOf(IConfiguration configuration)
    {
        ArgumentNullException.ThrowIfNull(configuration);
        _isJson = "json".Equals(configuration[FormatSetting], StringComparison.OrdinalIgnoreCase);
    }

    /// <summary>Queues a text. Never blocks or throws.</summary>
    public void WriteLine(string text)
    {
        ArgumentNullException.ThrowIfNull(text);
        Enqueue(_isJson ? Format(new LogEntry(LogLevel.Information, nameof(Diststore), 0, text)) : text);
    }

    /// <summary>Queues an event. Never blocks or throws.</summary>
    internal void Write(LogEntry entry) => Enqueue(Format(entry));

    private string Format(LogEntry entry) => _isJson ? entry.ToJson(_time) : entry.ToText(_time);

    private void Enqueue(string text)
    {
        lock (_lock)
        {
            if (_isClosed || _queue.Count == MaxQueuedLines || _queuedCharacters + text.Length > MaxQueuedCharacters)
            {
                Drop(1);
                return;
            }

            _queue.Enqueue(new Line(text, _unreported));
            _queuedCharacters += text.Length;
            _unreported = 0;
            Monitor.Pulse(_lock);
        }
    }

    /// <summary>Writes the queued lines, up to a timeout, and rejects new ones.</summary>
    public void Dispose()
    {
        lock (_lock)
        {
            _isClosed = true;
            Monitor.Pulse(_lock);
        }

        _thread.Join(FlushTimeout);
        _meter.Dispose();
    }

    private void Run()
    {
        bool canWrite = true;
        while (Dequeue(canWrite) is { } next)
        {
            canWrite = TryWrite(next);
            if (!canWrite)
            {
                lock (_lock)
                {
                    _unreported += next.DroppedBefore;
                    Drop(next.Text is null ? 0 : 1);
                }
            }
        }
    }

    // Returns the next line, or null at the end. If the queue is empty and the last write succeeded, reports dropped
    // lines.
    private Line? Dequeue(bool canWrite)
    {
        lock (_lock)
        {
            while (_queue.Count == 0)
            {
                if (_unreported > 0 && canWrite)
                {
                    var report = new Line(null, _unreported);
                    _unreported = 0;
                    return report;
                }

                if (_isClosed)
                {
                    return null;
                }

                Monitor.Wait(_lock);
            }

            Line next = _queue.Dequeue();
            _queuedCharacters -= next.Text!.Length;
            return next;
        }
    }

    private bool TryWrite(Line next)
    {
        var text = new StringBuilder(_isWithinLine ? "\n" : "");
        if (next.DroppedBefore > 0)
        {
            string dropped = next.DroppedBefore.ToString(CultureInfo.InvariantCulture);
            text.Append(Format(new LogEntry(
                LogLevel.Warning, MeterName, 0, $"{dropped} lines of the log were dropped: the output was blocked or failed"))).Append('\n');
        }

        if (next.Text is not null)
        {
            text.Append(next.Text).Append('\n');
        }

        byte[] bytes = Encoding.UTF8.GetBytes(text.ToString());
        int written = 0;
        try
        {
            while (written < bytes.Length)
            {
                written += _writer(bytes.AsSpan(written));
            }

            _isWithinLine = false;
            return true;
        }
        catch (IOException)
        {
            // The caller counts the line and reports it later.
            _isWithinLine |= written > 0;
            return false;
        }
    }

    private void Drop(int lines)
    {
        Volatile.Write(ref _dropped, _dropped + lines);
        _unreported += lines;
    }

    /// <param name="Text">The line, or <see langword="null"/> for a report of dropped lines alone.</param>
    /// <param name="DroppedBefore">Number of lines that were dropped directly before this one.</param>
    private sealed record Line(string? Text, long DroppedBefore);
}
