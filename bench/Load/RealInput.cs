using System.Diagnostics;
using Diststore.Client;

namespace Diststore.Load;

/// <summary>
/// Stores real files through the gateway, lists them, reads them from every node, and compares all bytes.
/// </summary>
internal sealed class RealInput : IDisposable
{
    private readonly DiststoreClient _gateway;
    private readonly string[] _nodes;
    private readonly int _parallel;
    private readonly Stopwatch _clock = Stopwatch.StartNew();

    private RealInput(Arguments arguments)
    {
        _gateway = PatientClient.Create(arguments.One("gateway"));
        _nodes = arguments.One("nodes").Split(',');
        _parallel = arguments.Number("parallel", 8);
    }

    /// <summary>Runs the comparison. Returns 0 if every node returned every file unchanged.</summary>
    public static async Task<int> RunAsync(Arguments arguments)
    {
        string[] roots = arguments.All("root");
        string[] files = SourceFiles.Find(
            roots,
            arguments.Number("max-bytes", 4 << 20),
            arguments.Number("limit", int.MaxValue)
        );
        if (files.Length == 0)
        {
            throw new ArgumentException("no file was found below the roots");
        }

        using var run = new RealInput(arguments);
        long bytes = await run.StoreAsync(files);
        await run.CompareListingAsync(roots, files);
        foreach (string node in run._nodes)
        {
            await run.ReadBackAsync(node, files);
        }

        Console.WriteLine(
            $"real input: {files.Length} files, {bytes >> 10} KiB, stored, listed and read back from {run._nodes.Length} nodes "
                + $"in {run._clock.Elapsed.TotalSeconds:0.0} s, all equal"
        );
        return 0;
    }

    /// <inheritdoc/>
    public void Dispose() => _gateway.Dispose();

    private async Task<long> StoreAsync(string[] files)
    {
        long bytes = 0;
        await ForEachAsync("stored", files, async file =>
        {
            byte[] value = await File.ReadAllBytesAsync(file);
            await _gateway.PutAsync(file, value);
            Interlocked.Add(ref bytes, value.Length);
        });
        return bytes;
    }

    private async Task CompareListingAsync(string[] roots, string[] files)
    {
        List<string> listed = [];
        foreach (string root in roots.Order(Utf8Order.Instance))
        {
            string prefix = root.TrimEnd('/') + "/";
            listed.AddRange(await _gateway.ListAsync(prefix).Select(static entry => entry.Key).ToArrayAsync());
            Progress("listed", listed.Count, files.Length);
        }

        for (int i = 0; i < Math.Max(files.Length, listed.Count); i++)
        {
            string? expected = i < files.Length ? files[i] : null;
            string? actual = i < listed.Count ? listed[i] : null;
            if (expected != actual)
            {
                throw new InvalidDataException(
                    $"key {i} of the listing is {actual ?? "missing"}, expected {expected ?? "none"}"
                );
            }
        }
    }

    private async Task ReadBackAsync(string node, string[] files)
    {
        using DiststoreClient client = PatientClient.Create(node);
        await ForEachAsync($"read from {node}", files, async file =>
        {
            byte[] expected = await File.ReadAllBytesAsync(file);
            DiststoreEntry actual = await client.GetAsync(file)
                ?? throw new InvalidDataException($"{node} has no {file}");
            if (!actual.Value.Span.SequenceEqual(expected))
            {
                throw new InvalidDataException(
                    $"{node} returned {actual.Value.Length} other bytes for {file}, which has {expected.Length}"
                );
            }
        });
    }

    private async Task ForEachAsync(string step, string[] files, Func<string, Task> action)
    {
        int done = 0;
        await Parallel.ForEachAsync(
            files,
            new ParallelOptions { MaxDegreeOfParallelism = _parallel },
            async (file, _) =>
            {
                await action(file);
                int now = Interlocked.Increment(ref done);
                if (now % 500 == 0 || now == files.Length)
                {
                    Progress(step, now, files.Length);
                }
            }
        );
    }

    // Updates one line on a terminal. A log gets only the end of each step.
    private void Progress(string step, int done, int all)
    {
        if (!Console.IsOutputRedirected)
        {
            Console.Write(
                $"\r{_clock.Elapsed.TotalSeconds, 6:0.0} s  {step}: {done} of {all} files   {(done == all ? "\n" : "")}"
            );
        }
        else if (done == all)
        {
            Console.WriteLine($"{_clock.Elapsed.TotalSeconds, 6:0.0} s  {step}: {done} of {all} files");
        }
    }
}
