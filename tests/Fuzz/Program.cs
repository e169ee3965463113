using SharpFuzz;
using Xunit.Runner.InProc.SystemConsole;

namespace Diststore.Fuzz;

/// <summary>
/// Runs a target for <c>run.sh</c>: with inputs from afl-fuzz, or with the named files. Other arguments run the tests.
/// </summary>
internal static class Program
{
    // Of the whole process, so it includes the compiler. Less than a second is normal.
    private static readonly TimeSpan MaxProcessorTime = TimeSpan.FromSeconds(5);

    public static async Task<int> Main(string[] args)
    {
        if (args is ["--list"])
        {
            Console.WriteLine(string.Join('\n', FuzzTarget.All.Select(static target => target.Name)));
            return 0;
        }

        if (args is ["--instrument", string folder])
        {
            Instrument(folder);
            return 0;
        }

        if (FuzzTarget.All.FirstOrDefault(target => target.Name == args.FirstOrDefault()) is not { } target)
        {
            return await ConsoleRunner.Run(args);
        }

        foreach (string file in args.Skip(1))
        {
            Run(target, File.ReadAllBytes(file));
        }

        if (args.Length == 1)
        {
            Fuzzer.OutOfProcess.Run(stream =>
            {
                using var input = new MemoryStream();
                stream.CopyTo(input);
                Run(target, input.ToArray());
            });
        }

        return 0;
    }

    // Lets the product's assemblies in a folder report which code they run. The targets themselves would be noise.
    private static void Instrument(string folder)
    {
        foreach (string file in Directory.GetFiles(folder, "*.dll"))
        {
            string name = Path.GetFileNameWithoutExtension(file);
            if (
                name.StartsWith("diststore", StringComparison.OrdinalIgnoreCase)
                && name != typeof(Program).Assembly.GetName().Name
            )
            {
                Fuzzer.Instrument(file, static _ => true, Options.Value);
            }
        }
    }

    private static void Run(FuzzTarget target, byte[] input)
    {
        TimeSpan before = Environment.CpuUsage.TotalTime;
        target.Run(input);
        TimeSpan used = Environment.CpuUsage.TotalTime - before;
        Assert.True(
            used < MaxProcessorTime,
            $"{input.Length} bytes of input took {used.TotalSeconds:F1} s of processor time"
        );
    }
}
