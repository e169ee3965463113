using Diststore.Core.Model.Entries;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Model;

public sealed class ValuePatchTests
{
    [Theory]
    [InlineData(2)] // long runs and repeated patterns
    [InlineData(256)]
    public void A_patch_restores_the_value_after_any_edits(int alphabet)
    {
        var random = new Random(alphabet);
        int patched = 0;
        for (int round = 0; round < 2000; round++)
        {
            byte[] former = Bytes(random, random.Next(20_000), alphabet);
            List<byte> value = [.. former];
            for (int edits = random.Next(5); edits > 0; edits--)
            {
                int at = random.Next(value.Count + 1);
                value.RemoveRange(at, Math.Min(value.Count - at, random.Next(2) * random.Next(300)));
                value.InsertRange(at, Bytes(random, random.Next(2) * random.Next(300), alphabet));
            }

            if (ValuePatch.Between(7, former, [.. value]) is { } patch)
            {
                Assert.True(value.SequenceEqual(ValuePatch.Apply(former, patch)), $"round {round}");
                Assert.Equal((7, value.Count), (ValuePatch.BaseOf(patch), ValuePatch.LengthOf(patch)));
                Assert.InRange(patch.Length, 0, value.Count / 2);
                patched++;
            }
        }

        Assert.InRange(patched, 1700, 2000);
    }

    [Fact]
    public void A_small_change_of_a_long_value_gives_a_short_patch()
    {
        byte[] former = Bytes(new Random(1), 1 << 20, 256);
        byte[] overwritten = [.. former];
        overwritten[500_000]++;

        Assert.Same(former, ValuePatch.Apply(former, ValuePatch.Between(1, former, former)));
        Assert.All(
            [
                [.. former, 1, 2],
                [1, 2, .. former],
                former[100..],
                overwritten,
            ],
            (byte[] value) => Assert.InRange(ValuePatch.Between(1, former, value)!.Length, 0, 50)
        );
        Assert.Null(ValuePatch.Between(1, former, Bytes(new Random(2), 1 << 20, 256)));
    }

    [Fact]
    public void A_changed_or_cut_patch_is_refused_or_gives_a_value_of_its_length()
    {
        var random = new Random(3);
        byte[] former = Bytes(random, 2000, 256);
        byte[] good = ValuePatch.Between(1, former, [.. former[..500], 1, .. former[600..], 2])!;
        for (int round = 0; round < 5000; round++)
        {
            byte[] patch = round % 2 == 0 ? [.. good] : good[..random.Next(1, good.Length)];
            patch[random.Next(patch.Length)] = (byte)random.Next(256);

            Exception? error = Record.Exception(() =>
                Assert.Equal(ValuePatch.Apply(former, patch).Length, ValuePatch.LengthOf(patch))
            );

            Assert.True(error is null or InvalidDataException, $"round {round}: {error}");
        }
    }

    [Fact]
    public void An_entry_is_restored_only_from_its_base()
    {
        var former = new Entry("k", new byte[1000], Format: default, new LogPosition(1, 5));
        Entry next = former with { Value = new byte[1001], Version = new LogPosition(1, 9) };

        LoggedEntry received = LoggedEntry.Replacing(KeyState.Of(former), next).AsReceived();

        Assert.Null(received.Whole);
        Assert.Equal(next.SizeBytes, received.SizeBytes);
        Assert.Equal(next, received.Restore(former));
        Assert.Null(received.Restore(former with { Version = new LogPosition(1, 4) }));
        Assert.Null(received.Restore(null));
    }

    private static byte[] Bytes(Random random, int count, int alphabet)
    {
        byte[] bytes = new byte[count];
        random.NextBytes(bytes);
        return Array.ConvertAll(bytes, one => (byte)(one % alphabet));
    }
}
