using System.Diagnostics.Metrics;

namespace Diststore.Storage.Tests;

/// <summary>Counts batches, fsyncs and bytes in the metrics of the store of <see cref="Node"/>. Thread-safe.</summary>
internal sealed class StorageCounts : IDisposable
{
    private readonly MeterListener _listener = new();
    private long _batches;
    private long _fsyncs;
    private long _bytes;

    public StorageCounts()
    {
        _listener.InstrumentPublished = static (instrument, listener) =>
        {
            if (
                instrument.Name
                is "diststore.storage.batches"
                    or "diststore.storage.fsyncs"
                    or "diststore.storage.written"
            )
            {
                listener.EnableMeasurementEvents(instrument);
            }
        };
        _listener.SetMeasurementEventCallback<long>(Count);
        _listener.Start();
    }

    public string Node { get; } = Guid.NewGuid().ToString();

    public long Batches => Interlocked.Read(ref _batches);

    public long Fsyncs => Interlocked.Read(ref _fsyncs);

    public long Bytes => Interlocked.Read(ref _bytes);

    public void Dispose() => _listener.Dispose();

    private void Count(Instrument instrument, long value, ReadOnlySpan<KeyValuePair<string, object?>> tags, object? _)
    {
        if (!Node.Equals(tags[0].Value))
        {
            return;
        }

        if (instrument.Name == "diststore.storage.batches")
        {
            Interlocked.Add(ref _batches, value);
        }
        else if (instrument.Name == "diststore.storage.written")
        {
            Interlocked.Add(ref _bytes, value);
        }
        else
        {
            Interlocked.Add(ref _fsyncs, value);
        }
    }
}
