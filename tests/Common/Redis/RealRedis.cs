using System.Diagnostics;
using System.Net;

namespace Diststore.Tests.Common.Redis;

/// <summary>A process of the installed redis-server, or of the program that <c>REDIS_SERVER</c> names.</summary>
internal sealed class RealRedis(TempDirectory folder, Process process, int port) : IDisposable
{
    private static readonly string Program = Environment.GetEnvironmentVariable("REDIS_SERVER")
        ?? "/usr/bin/redis-server";

    /// <summary>The reason to skip a test, or null.</summary>
    public static string? Missing => File.Exists(Program) ? null : "redis-server is not installed";

    /// <summary>The program of Redis 8 that <c>REDIS_8_SERVER</c> names, or null.</summary>
    public static string? Version8 => Environment.GetEnvironmentVariable("REDIS_8_SERVER");

    public int Port => port;

    /// <summary>Starts a server on the loopback address, with further options of redis-server.</summary>
    public static Task<RealRedis> StartAsync(params string[] options) => StartProgramAsync(Program, options);

    /// <summary>Starts another version of redis-server.</summary>
    public static async Task<RealRedis> StartProgramAsync(string program, params string[] options)
    {
        var folder = new TempDirectory();
        int port = Ports.Free(1, [IPAddress.Loopback])[0];
        string[] usual = ["--bind", "127.0.0.1", "--port", $"{port}", "--save", "", "--logfile", "log"];
        var redis = new RealRedis(folder, Process.Start(program, ["--dir", folder.Path, .. usual, .. options]), port);
        try
        {
            await Eventually.TrueAsync(() =>
                File.Exists(folder["log"])
                && File.ReadAllText(folder["log"]).Contains("Ready", StringComparison.Ordinal)
            );
            return redis;
        }
        catch
        {
            redis.Dispose();
            throw;
        }
    }

    public void Dispose()
    {
        process.Kill();
        process.Dispose();
        folder.Dispose();
    }
}
