using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// Writes ascending numbers to its own key through changing nodes, with strong reads in between. Checks that no
/// acknowledged write is lost and no overwritten value returns. A write with an unknown outcome may take effect once or
/// never.
/// </summary>
internal sealed class MetadataClient(int number, UpNodes nodes)
{
    private readonly string _key = $"register-{number}";
    private readonly Random _random = new(number);
    private readonly HashSet<int> _overwritten = [];
    private int _attempted;
    private int _lastAcknowledged;
    private int? _lastRead;
    private int _acknowledged;

    /// <summary>The number of acknowledged writes.</summary>
    public int Acknowledged => Volatile.Read(ref _acknowledged);

    /// <summary>Writes and reads until cancelled.</summary>
    public async Task RunAsync(CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            await WriteAsync();
            Verify(await Any().Http.ReadStrongAsync(_key).OrNothingAsync());
        }
    }

    /// <summary>Checks the final value at a node.</summary>
    public async Task CheckAsync(SiloProcess node, Func<string> explain)
    {
        Answer? last = null;
        await Eventually.TrueAsync(
            async () =>
                (last = await node.Http.ReadStrongAsync(_key)).Status == 503 ? $"{_key} at {node.Name}: {last}" : null,
            Eventually.Timeout,
            explain
        );
        Verify(last);
    }

    private SiloProcess Any()
    {
        SiloProcess[] up = nodes.Up;
        return up[_random.Next(up.Length)];
    }

    private async Task WriteAsync()
    {
        int value = ++_attempted;
        SiloProcess node = Any();
        Answer? answer = await node.Http.PutAsync(_key, value.ToString(CultureInfo.InvariantCulture)).OrNothingAsync();
        Assert.True(answer is null or { Status: 201 or 204 or 503 }, $"PUT {_key} at {node.Name}: {answer}");
        if (answer is { Status: 201 or 204 })
        {
            // This write replaced the last acknowledged and the last read value. A write with an unknown outcome may
            // still take effect.
            AddOverwritten(_lastAcknowledged);
            AddOverwritten(_lastRead);
            _lastAcknowledged = value;
            _lastRead = null;
            Interlocked.Increment(ref _acknowledged);
        }
    }

    private void Verify(Answer? answer)
    {
        if (answer is null or { Status: 503 })
        {
            return;
        }

        string at = $"{_key}: {answer}, acknowledged {_lastAcknowledged}, attempted {_attempted}";
        Assert.True(
            answer.Status == 200 || (answer is { Status: 404 } && _lastAcknowledged == 0 && _lastRead is null),
            at
        );
        if (answer.Status == 200)
        {
            int value = int.Parse(answer.Text, CultureInfo.InvariantCulture);
            Assert.True(value <= _attempted && !_overwritten.Contains(value), $"{at}: it was overwritten");
            if (value != _lastAcknowledged)
            {
                AddOverwritten(_lastAcknowledged);
            }

            if (value != _lastRead)
            {
                AddOverwritten(_lastRead);
            }

            _lastRead = value;
        }
    }

    private void AddOverwritten(int? value)
    {
        if (value is { } known)
        {
            _overwritten.Add(known);
        }
    }
}
