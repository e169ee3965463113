using System.Diagnostics;
using Diststore.Core.Model.Commands;

namespace Diststore.EndToEnd.Tests.Harness;

/// <summary>A file system in memory with a fixed size. It needs root on Linux.</summary>
internal sealed class SmallDisk : IDisposable
{
    private const int MaxOverwrites = 1000;

    private static readonly string[] Keys = Damage.LargeKeys[..10];

    private SmallDisk(string path) => Path = path;

    public string Path { get; }

    private string Ballast => System.IO.Path.Combine(Path, "ballast");

    public static SmallDisk Mount(string size)
    {
        string path = Directory.CreateTempSubdirectory("diststore-disk-").FullName;
        bool mounted =
            OperatingSystem.IsLinux()
            && Environment.UserName == "root"
            && Run("mount", "-t", "tmpfs", "-o", $"size={size}", "diststore-test", path);
        if (!mounted)
        {
            Directory.Delete(path);
        }

        Assert.SkipUnless(mounted, "a small file system needs root on Linux, and the right to mount");
        return new SmallDisk(path);
    }

    /// <summary>
    /// Makes writes meet a full disk: stores some keys, fills the disks with other files, and overwrites the keys until
    /// the condition holds. Overwrites do not grow the data, so the reserve does not refuse them.
    /// </summary>
    public static async Task OverflowAsync(SmallDisk[] disks, HttpCalls http, Func<Task<bool>> isDone)
    {
        foreach (string key in Keys)
        {
            await http.PutUntilDoneAsync(key, ValueOf(key));
        }

        for (int i = 0; !await isDone(); i++)
        {
            Assert.True(i < MaxOverwrites, "the disk does not fill up");
            Array.ForEach(disks, static disk => disk.Fill()); // again, because a flush can free space
            string key = Keys[i % Keys.Length];
            Answer answer = await http.PutAsync(key, ValueOf(key));
            Assert.True(answer.Status is 204 or 503, $"{answer}");
        }
    }

    /// <summary>Checks that strong reads return the keys that <see cref="OverflowAsync"/> has stored.</summary>
    public static async Task HoldsAsync(HttpCalls http)
    {
        foreach (string key in Keys)
        {
            Answer answer = await http.ReadStrongAsync(key);
            Assert.True(answer.Status == 200 && answer.Text == ValueOf(key), $"{key} at {http.Url}: {answer}");
        }
    }

    /// <summary>Takes all free space with another file.</summary>
    public void Fill()
    {
        using var file = new FileStream(Ballast, FileMode.Append, FileAccess.Write, FileShare.None, bufferSize: 0);
        byte[] block = new byte[1 << 20];
        try
        {
            while (file.Length < 1 << 30)
            {
                file.Write(block);
            }
        }
        catch (IOException)
        {
            return; // the disk is full
        }

        Assert.Fail("the disk is not small");
    }

    /// <summary>Deletes the file of <see cref="Fill"/>.</summary>
    public void Free() => File.Delete(Ballast);

    /// <summary>Changes the size.</summary>
    public void Resize(string size) =>
        Assert.True(Run("mount", "-o", $"remount,size={size}", Path), "the file system was not resized");

    public void Dispose()
    {
        Run("umount", Path);
        Directory.Delete(Path);
    }

    // On a full disk, a longer value would wait for room.
    private static string ValueOf(string key) => Damage.ValueOf(key)[..(DiskRoom.MinBatchBytes / 2)];

    private static bool Run(string program, params string[] arguments)
    {
        using Process process = Process.Start(
            new ProcessStartInfo(program, arguments) { RedirectStandardError = true }
        )!;
        process.WaitForExit();
        return process.ExitCode == 0;
    }
}
