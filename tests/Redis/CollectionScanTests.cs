using System.Buffers.Binary;
using System.Globalization;
using System.IO.Hashing;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Types;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>HSCAN, SSCAN and ZSCAN, while their key is rebuilt, and with a large COUNT.</summary>
public sealed class CollectionScanTests
{
    private const int PageBytes = 256; // a hash or a set is paged above 4 KiB
    private const int PageLength = 100;
    private const int PagedCount = 1000;
    private const int InlineCount = 200;
    private const int MaxReplies = 100;

    private readonly CommandEngine _engine = new(PageBytes);
    private readonly TestTime _time = new();
    private readonly Dictionary<string, KeyState> _stored = [];
    private int _batchCount;

    [Theory]
    [InlineData("ZSCAN", "ZUNIONSTORE k 1 k")]
    [InlineData("ZSCAN", "ZRANGESTORE k k 0 -1")]
    [InlineData("ZSCAN", "DEL k|ADD k")]
    [InlineData("ZSCAN", "ADD new|RENAME new k")]
    [InlineData("SSCAN", "SUNIONSTORE k k")]
    [InlineData("SSCAN", "ADD new|RENAME new k")]
    [InlineData("HSCAN", "ADD new|RENAME new k")]
    [InlineData("HSCAN", "ADD new|COPY new k REPLACE|DEL new")]
    public void A_scan_returns_each_member_once_although_its_key_is_rebuilt_after_each_reply(string scan, string script)
    {
        foreach (int count in (int[])[InlineCount, PagedCount])
        {
            Run("DEL k");
            Add(scan, "k", count);

            List<string[]> pages = Scan(scan, _ => Rebuild(count));

            Assert.Equal(Names(count), pages.SelectMany(static page => page).Order());
            Assert.InRange(pages.Count, 1, count / PageLength);
        }

        void Rebuild(int count)
        {
            foreach (string command in script.Split('|'))
            {
                if (command.Split(' ') is ["ADD", string key])
                {
                    Add(scan, key, count);
                }
                else
                {
                    Run(command);
                }
            }
        }
    }

    [Fact]
    public void A_scan_returns_each_member_of_a_set_that_becomes_paged()
    {
        Add("SSCAN", "k", InlineCount);

        List<string[]> pages = Scan("SSCAN", _ => Add("SSCAN", "k", PagedCount));

        Assert.Empty(Names(InlineCount).Except(pages.SelectMany(static page => page)));
        Assert.All(pages, static page => Assert.InRange(page.Length, 1, PageLength + 1));
    }

    [Theory]
    [InlineData(InlineCount, PagedCount)]
    [InlineData(PagedCount, InlineCount)]
    public void A_scan_ends_although_its_key_is_inline_and_paged_in_turn(int first, int second)
    {
        Add("SSCAN", "k", first);

        List<string[]> pages = Scan("SSCAN", replies =>
        {
            Run("DEL k");
            Add("SSCAN", "k", replies % 2 == 0 ? first : second);
        });

        Assert.Empty(Names(InlineCount).Except(pages.SelectMany(static page => page)));
    }

    [Theory]
    [InlineData(InlineCount)]
    [InlineData(PagedCount)]
    public void A_set_with_a_seed_of_its_own_is_scanned_once_and_is_written_on(int count)
    {
        StoreWithSeed("k", count, seed: 77);

        List<string[]> pages = Scan("SSCAN", static _ => { });

        Assert.Equal(Names(count), pages.SelectMany(static page => page).Order());
        Assert.Equal(":1", Run("SADD k m00007 new"));
        Assert.Equal(":0", Run($"SADD k {string.Join(' ', Names(count))}"));
    }

    [Theory]
    [InlineData("SUNIONSTORE k k")]
    [InlineData("RENAME k former|RENAME other k|RENAME former other")]
    public void A_scan_of_a_set_with_a_seed_of_its_own_is_complete_although_its_key_is_replaced(string script)
    {
        StoreWithSeed("k", PagedCount, seed: 77);
        StoreWithSeed("other", PagedCount, seed: 78);

        List<string[]> pages = Scan("SSCAN", _ => Array.ForEach(script.Split('|'), command => Run(command)));

        Assert.Empty(Names(PagedCount).Except(pages.SelectMany(static page => page)));
    }

    // HTTP clients can read the value of an inline key.
    [Theory]
    [InlineData("SREM k {0}", "k")]
    [InlineData("SUNIONSTORE k small", "k")]
    [InlineData("SREM k {1}|COPY k copy", "copy")]
    public void No_inline_key_has_the_seed_of_the_paged_ones(string script, string key)
    {
        Add("SSCAN", "k", PagedCount);
        Add("SSCAN", "small", InlineCount);
        long secret = Open("k").Items.Root.HashSeed;
        string[] names = Names(PagedCount);
        string commands = string.Format(
            CultureInfo.InvariantCulture,
            script,
            string.Join(' ', names[3..]),
            string.Join(' ', names[InlineCount..])
        );

        Array.ForEach(commands.Split('|'), command => Run(command));

        Assert.Null(Open(key).TreeId);
        Assert.NotEqual(secret, Open(key).Items.Root.HashSeed);
        Assert.Equal(":1", Run($"SISMEMBER {key} {names[2]}"));
    }

    [Theory]
    [InlineData("SUNION a b")]
    [InlineData("ZUNION 2 a b")]
    public void Inline_keys_and_a_large_result_of_a_read_store_no_system_key(string command)
    {
        Run($"SADD a {string.Join(' ', Names(500)[..250])}");
        Run($"SADD b {string.Join(' ', Names(500)[250..])}");

        Assert.StartsWith("*500 ", Run(command), StringComparison.Ordinal);
        Assert.Equal(["a", "b"], _stored.Keys.Order());
    }

    [Fact]
    public void A_cursor_has_at_most_the_14_digits_that_Lua_keeps()
    {
        StoreWithSeed("k", PagedCount, seed: 77);

        // A cursor from elsewhere makes the scan begin again, which gives the highest cursors.
        string cursor = Run("SSCAN k 5").Split(' ')[2];

        Assert.InRange(cursor.Length, 2, 14);
    }

    [Theory]
    [InlineData(8, 1)]
    [InlineData(20, 2)]
    public void A_reply_is_as_long_as_its_count_and_the_limit_of_replies_allow(int mebibytes, int replies)
    {
        const int FieldsInMebibyte = 16;
        string value = new('v', (1 << 20) / FieldsInMebibyte);
        string[] names = Names(mebibytes * FieldsInMebibyte);
        foreach (string[] chunk in names.Chunk(FieldsInMebibyte))
        {
            Run($"HSET k {string.Join($" {value} ", chunk)} {value}");
        }

        List<string[]> pages = Scan("HSCAN", static _ => { }, count: 1_000_000);

        Assert.Equal(replies, pages.Count);
        Assert.InRange(pages[0].Length, Math.Min(names.Length, 250), 256);
        Assert.Equal(names, pages.SelectMany(static page => page).Order());
    }

    private static string[] Names(int count) =>
        [.. Enumerable.Range(0, count).Select(static number => $"m{number:D5}")];

    private KeySpace NewBatch()
    {
        _batchCount++;
        return new KeySpace(_stored, DateTimeOffset.UnixEpoch, _time, seed: _batchCount)
        {
            Store = new MemoryStore(Guid.Empty, _time).OpenSnapshot(),
            FirstPosition = new LogPosition(1, _batchCount),
        };
    }

    private Collection Open(string key) => Collection.Open(NewBatch(), key, ValueKind.Set, PageBytes);

    private string Run(string command)
    {
        KeySpace keys = NewBatch();
        CommandResult result = _engine.Execute(TestCommands.Parse(command), keys);
        keys.Commit();
        Assert.Equal(CommandStatus.Ok, result.Status);
        return result.Text();
    }

    private void Add(string scan, string key, int count) =>
        Run(
            scan switch
            {
                "HSCAN" => $"HSET {key} {string.Join(" 1 ", Names(count))} 1",
                "SSCAN" => $"SADD {key} {string.Join(' ', Names(count))}",
                _ => $"ZADD {key} 1 {string.Join(" 1 ", Names(count))}",
            }
        );

    // Stores a set as the releases up to 0.5 did.
    private void StoreWithSeed(string key, int count, long seed)
    {
        KeySpace keys = NewBatch();
        var set = new Collection(keys, key, ValueKind.Set, PageBytes);
        set.Items.Root.HashSeed = seed;
        set.Items.Fill([.. Names(count).Select(Encoding.ASCII.GetBytes).Select(ItemOf)], sorts: true);
        RootPage root = set.Items.Root;
        if (set.Items.IsLeaf)
        {
            TreeCache.Put(keys, key, [root], new ValueFormat((byte)ValueKind.Set, ContentType: null, Length: count));
        }
        else
        {
            set.Save();
        }

        keys.Commit();
        Assert.Equal(seed, Open(key).Items.Root.HashSeed);

        Item ItemOf(byte[] name)
        {
            byte[] itemKey = [0, 0, 0, 0, .. name];
            BinaryPrimitives.WriteUInt32BigEndian(itemKey, (uint)XxHash3.HashToUInt64(name, seed));
            return new Item(itemKey, Value: default);
        }
    }

    // Returns the names in each reply. The callback gets the number of replies so far.
    private List<string[]> Scan(string scan, Action<int> afterReply, int count = PageLength)
    {
        List<string[]> pages = [];
        string cursor = "0";
        do
        {
            string[] words = Run($"{scan} k {cursor} COUNT {count}").Split(' ');
            cursor = words[2];
            pages.Add(Array.FindAll(words, static word => word[0] == 'm'));
            afterReply(pages.Count);
        } while (cursor != "0" && pages.Count < MaxReplies);

        Assert.Equal("0", cursor);
        return pages;
    }
}
