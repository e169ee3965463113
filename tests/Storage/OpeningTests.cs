using System.Diagnostics;
using System.Runtime.Versioning;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Rows;
using Diststore.Tests.Common;
using RocksDbSharp;

namespace Diststore.Storage.Tests;

/// <summary>Rejected folders. The error is one sentence, and nothing in the folder changes.</summary>
public sealed class OpeningTests : IDisposable
{
    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_folder_in_use_is_rejected_until_it_is_closed()
    {
        await using (RocksStore store = _folder.Open())
        {
            StoreOpenException refusal = Assert.Throws<StoreOpenException>(_folder.Open);
            Assert.Equal(StoreOpenProblem.InUse, refusal.Problem);
            Assert.Equal($"the data directory {_folder.Options.Path} is in use by another process", refusal.Message);
            await store.WriteAsync(("a", "1"));
        }

        await using RocksStore again = _folder.Open();
        Assert.Equal("1", (await again.ReadAsync("a")).Text());
    }

    [Fact]
    public async Task A_folder_of_another_cluster_is_rejected()
    {
        await MakeAsync();
        Refused(
            StoreOpenProblem.OtherCluster,
            "belongs to the cluster 'test', not to 'other'",
            _folder.Options with
            {
                ClusterId = "other",
            }
        );
    }

    [Fact]
    public async Task Another_format_is_rejected()
    {
        await MakeAsync();
        using (RocksDbSharp.RocksDb db = _folder.OpenDatabase())
        {
            db.Put(MetaRows.Identity, new RowWriter().Int(8).Written);
            db.DropColumnFamily("lengths");
        }

        Refused(StoreOpenProblem.OtherFormat, "was written by another release (format 8, this one reads 9 to 12)");
    }

    [Fact]
    public async Task A_folder_without_its_files_is_rejected()
    {
        await MakeAsync();
        File.Delete(Path.Combine(_folder.Options.Path, "CURRENT"));
        Refused(StoreOpenProblem.Corrupt, "is damaged: its file CURRENT is missing");
    }

    [Fact]
    public async Task A_missing_table_file_is_rejected()
    {
        await MakeAsync(flush: true);
        File.Delete(_folder.Newest("*.sst"));
        Refused(StoreOpenProblem.Corrupt, "is damaged");
    }

    [Fact]
    public async Task A_damaged_manifest_is_rejected()
    {
        await MakeAsync();
        string manifest = Directory.EnumerateFiles(_folder.Options.Path, "MANIFEST-*").Single();
        Flip(manifest, new FileInfo(manifest).Length / 2);
        Refused(StoreOpenProblem.Corrupt, "is damaged");
    }

    /// <summary>Its records are whole, but RocksDB would delete the tables that it does not name.</summary>
    [Fact]
    public async Task A_manifest_without_its_last_records_is_rejected()
    {
        string manifest;
        long length;
        await using (RocksStore store = _folder.Open())
        {
            manifest = Directory.EnumerateFiles(_folder.Options.Path, "MANIFEST-*").Single();
            length = new FileInfo(manifest).Length;
            await store.AppendAsync(1, StoreWrites.Next(store.State.Last, ("key", "value")));
            await store.ApplyAsync(store.State.Last);
            store.Flush();
        }

        using (FileStream file = File.OpenWrite(manifest))
        {
            Assert.True(file.Length > length, "nothing was added");
            file.SetLength(length);
        }

        Refused(StoreOpenProblem.Truncated, "was cut off");
    }

    [Theory]
    [InlineData(1)]
    [InlineData(100)]
    [InlineData(1000)]
    public async Task A_truncated_log_is_rejected(int bytes)
    {
        await MakeAsync();
        string log = _folder.NewestLog();
        using (FileStream file = File.OpenWrite(log))
        {
            file.SetLength(file.Length - bytes);
        }

        Refused(StoreOpenProblem.Truncated, "was cut off");
    }

    [Fact]
    public async Task A_flipped_byte_in_the_log_is_rejected()
    {
        await MakeAsync();
        string log = _folder.NewestLog();
        Flip(log, new FileInfo(log).Length / 2);
        Refused(StoreOpenProblem.Truncated, "was cut off");
    }

    [Fact]
    public async Task A_missing_log_is_rejected()
    {
        await MakeAsync();
        File.Delete(_folder.NewestLog());
        StoreOpenException refusal = Assert.Throws<StoreOpenException>(_folder.Open);
        Assert.True(refusal.IsDamaged, refusal.Message);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_changed_byte_of_the_watermark_does_not_condemn_a_whole_store()
    {
        await MakeAsync();
        string mark = Path.Combine(_folder.Options.Path, "diststore.mark");
        for (long at = 1; at < new FileInfo(mark).Length; at += 2 * sizeof(long))
        {
            Flip(mark, at);
            await using RocksStore store = _folder.Open();
            Assert.Equal(500, store.State.Entries);
        }
    }

    [Fact]
    public async Task A_store_without_its_watermark_and_most_of_its_manifest_is_not_taken_for_a_new_one()
    {
        await MakeAsync();
        await File.WriteAllBytesAsync(Path.Combine(_folder.Options.Path, "diststore.mark"), []);
        string manifest = Directory.EnumerateFiles(_folder.Options.Path, "MANIFEST-*").Single();
        await File.WriteAllBytesAsync(manifest, (await File.ReadAllBytesAsync(manifest))[..200]);
        StoreOpenException refusal = Assert.Throws<StoreOpenException>(_folder.Open);
        Assert.True(refusal.IsDamaged, refusal.Message);
    }

    [Fact]
    public async Task A_wiped_folder_gets_a_new_store()
    {
        Guid id = await MakeAsync();
        string other = Path.Combine(_folder.Options.Path, "other.txt");
        await File.WriteAllTextAsync(other, "");
        RocksStore.Wipe(_folder.Options.Path);
        Assert.True(File.Exists(other));
        await using RocksStore store = _folder.Open();
        Assert.NotEqual(id, store.Id);
        Assert.Equal(StoreState.Empty, store.State);
    }

    [Fact]
    public async Task An_interrupted_creation_is_repeated()
    {
        Directory.CreateDirectory(_folder.Options.Path);
        using (RocksDbSharp.RocksDb.Open(new DbOptions().SetCreateIfMissing(true), _folder.Options.Path)) { }

        await using RocksStore store = _folder.Open();
        await store.WriteAsync(("a", "1"));
    }

    [Fact]
    public async Task A_folder_in_use_is_not_wiped()
    {
        await using RocksStore store = _folder.Open();
        await store.WriteAsync(("a", "1"));
        Assert.Equal(
            StoreOpenProblem.InUse,
            Assert.Throws<StoreOpenException>(() => RocksStore.Wipe(_folder.Options.Path)).Problem
        );
        await store.WriteAsync(("a", "2"));
    }

    [Fact]
    public async Task A_copy_of_an_open_folder_has_all_acknowledged_writes()
    {
        Needs.Unix("a copy of a locked file");
        using var copy = new TestFolder();
        await using RocksStore store = _folder.Open();
        await store.FillAsync(1000);

        // Like a disk image of a running node. Copies the watermark first, because it must not be ahead of the log.
        Directory.CreateDirectory(copy.Options.Path);
        IEnumerable<string> files = Directory
            .EnumerateFiles(_folder.Options.Path)
            .Where(file => !file.EndsWith(".lock", StringComparison.Ordinal));
        foreach (string file in files.OrderByDescending(file => file.EndsWith(".mark", StringComparison.Ordinal)))
        {
            // Uses another program, because .NET respects the lock on the watermark.
            using Process cp = Process.Start("cp", [file, Path.Combine(copy.Options.Path, Path.GetFileName(file))]);
            await cp.WaitForExitAsync();
            Assert.Equal(0, cp.ExitCode);
        }

        await using RocksStore copied = copy.Open();
        Assert.Equal((store.State.Applied, 1000L), (copied.State.Applied, copied.State.Entries));
    }

    [Fact]
    public async Task A_folder_with_only_a_manifest_gets_a_new_store()
    {
        await MakeAsync();
        string[] first = ["MANIFEST-000001", "IDENTITY", "LOCK", "LOG", "diststore.lock"];
        byte[] manifest = File.ReadAllBytes(Directory.EnumerateFiles(_folder.Options.Path, "MANIFEST-*").First());
        Directory.Delete(_folder.Options.Path, recursive: true);
        Directory.CreateDirectory(_folder.Options.Path);
        foreach (string name in first)
        {
            File.WriteAllBytes(
                Path.Combine(_folder.Options.Path, name),
                name.StartsWith("MANIFEST", StringComparison.Ordinal) ? manifest : []
            );
        }

        await using RocksStore store = _folder.Open();
        await store.WriteAsync(("a", "1"));
        Assert.Equal(1, store.State.Entries);
    }

    [Fact]
    public async Task A_folder_in_use_is_rejected_even_without_its_lock_files()
    {
        Needs.Unix("the deletion of a locked file");
        await using RocksStore store = _folder.Open();
        await store.WriteAsync(("a", "1"));
        File.Delete(Path.Combine(_folder.Options.Path, "diststore.lock"));
        File.Delete(Path.Combine(_folder.Options.Path, "LOCK"));

        Assert.Equal(StoreOpenProblem.InUse, Assert.Throws<StoreOpenException>(_folder.Open).Problem);
        await store.WriteAsync(("b", "2"));
        Assert.Equal("2", (await store.ReadAsync("b")).Text());
    }

    [Fact]
    public void An_unusable_path_that_contains_lock_is_not_reported_as_in_use()
    {
        RocksStoreOptions options = _folder.Options with { Path = Path.Combine(_folder.Path, "lock", "data") };
        Directory.CreateDirectory(Path.Combine(options.Path, "LOCK")); // RocksDB needs a file here
        StoreOpenException refusal = Assert.Throws<StoreOpenException>(() => RocksStore.Open(options));
        Assert.Equal(StoreOpenProblem.Unusable, refusal.Problem);
        Assert.DoesNotContain("in use", refusal.Message, StringComparison.Ordinal);
    }

    [Fact]
    [UnsupportedOSPlatform("windows")]
    public async Task Only_the_owner_can_access_a_folder_that_existed_before()
    {
        Needs.Unix("file modes");
        Directory.CreateDirectory(_folder.Options.Path, (UnixFileMode)0b111_111_111);
        await using RocksStore store = _folder.Open();
        Assert.Equal(
            UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.UserExecute,
            File.GetUnixFileMode(_folder.Options.Path)
        );
    }

    internal static void Flip(string path, long at)
    {
        using FileStream file = File.Open(path, FileMode.Open, FileAccess.ReadWrite);
        file.Position = at;
        int old = file.ReadByte();
        file.Position = at;
        file.WriteByte((byte)(old ^ 0x40));
    }

    private async Task<Guid> MakeAsync(bool flush = false)
    {
        await using RocksStore store = _folder.Open();
        await store.FillAsync(500, perBatch: 10);
        if (flush)
        {
            store.Flush();
        }

        return store.Id;
    }

    private void Refused(StoreOpenProblem problem, string says, RocksStoreOptions? options = null)
    {
        IReadOnlyList<string> before = _folder.Snapshot();
        for (int i = 0; i < 2; i++)
        {
            StoreOpenException refusal = Assert.Throws<StoreOpenException>(() =>
                RocksStore.Open(options ?? _folder.Options)
            );
            Assert.True(refusal.Problem == problem, refusal.ToString());
            Assert.Contains(says, refusal.Message, StringComparison.Ordinal);
            Assert.Contains(_folder.Options.Path, refusal.Message, StringComparison.Ordinal);
            Assert.DoesNotContain('\n', refusal.Message);
        }

        Assert.Equal(before, _folder.Snapshot());
    }
}
