using System.Diagnostics;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Transfer;

/// <summary>Shows progress in one line of standard error, if that is a terminal. Disposing erases the line.</summary>
internal sealed class ProgressLine(Terminal terminal) : IDisposable
{
    private const int BarWidth = 20;

    private static readonly TimeSpan Interval = TimeSpan.FromMilliseconds(200);

    private long _shownAt = Stopwatch.GetTimestamp();
    private int _shownLength;

    private bool IsDue => terminal.IsErrorTerminal && Stopwatch.GetElapsedTime(_shownAt) >= Interval;

    /// <summary>Reports the number of keys so far.</summary>
    public void ReportKeys(long keys)
    {
        if (IsDue)
        {
            Show($"{keys:N0} keys");
        }
    }

    /// <summary>Reports the number of bytes so far.</summary>
    public void ReportBytes(long bytes)
    {
        if (IsDue)
        {
            Show(Bytes.Text(bytes));
        }
    }

    /// <summary>Reports a bar with the share of the keys so far. The total can be an estimate.</summary>
    public void ReportShare(string activity, long keys, long totalKeys, long bytes)
    {
        if (IsDue)
        {
            long total = Math.Max(keys, totalKeys);
            string bar = new('#', (int)(BarWidth * keys / Math.Max(1, total)));
            Show($"{activity} [{bar, -BarWidth}] {keys:N0} of {total:N0} keys, {Bytes.Text(bytes)}");
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        if (_shownLength > 0)
        {
            Show("");
        }
    }

    private void Show(string text)
    {
        // The padding overwrites the rest of the previous text. "\r" returns the cursor to the start of the line.
        terminal.Error.Write($"{text.PadRight(_shownLength)}\r");
        _shownLength = text.Length;
        _shownAt = Stopwatch.GetTimestamp();
    }
}
