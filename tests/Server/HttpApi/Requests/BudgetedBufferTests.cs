using CsCheck;
using Diststore.HttpApi.Requests;
using Diststore.Server.Limits;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.HttpApi.Requests;

/// <summary>The reserved memory grows with the received bytes.</summary>
public sealed class BudgetedBufferTests
{
    private const int Max = 8 << 20;

    [Theory]
    [InlineData(null)]
    [InlineData(60_000L)]
    [InlineData(4L << 20)]
    public void The_first_segment_grows(long? expected)
    {
        ClientAccount account = NewAccount();
        using var buffer = new BudgetedBuffer(account, Max, expected);
        var reserved = new List<long>();
        for (int i = 0; i < 60_000; i++)
        {
            Assert.Equal(BufferResult.Done, buffer.Append([(byte)i]));
            if (reserved.LastOrDefault() != account.HeldBytes)
            {
                reserved.Add(account.HeldBytes);
            }
        }

        Assert.Equal([4096, 8192, 16_384, 32_768, expected == 60_000 ? 60_000 : 65_536], reserved);
        Assert.Equal(Enumerable.Range(0, 60_000).Select(static i => (byte)i), buffer.ToArray());
        Assert.Equal(60_000, account.HeldBytes);
    }

    [Fact]
    public void A_short_body_of_known_length_is_collected_in_its_final_array()
    {
        foreach (int length in new[] { 1, 100, 60_000 })
        {
            ClientAccount account = NewAccount();
            using var buffer = new BudgetedBuffer(account, Max, length);
            Assert.Equal(BufferResult.Done, buffer.Append(new byte[length]));
            Assert.Equal(length, account.HeldBytes);
            Assert.Equal(length, buffer.ToArray().Length);
            Assert.Same(buffer.ToArray(), buffer.ToArray());
            Assert.Equal(BufferResult.TooLong, buffer.Append([1]));
        }
    }

    [Fact]
    public void The_reservation_is_limited_for_all_segment_sizes() =>
        Gen.Select(Gen.Int[0, 100_000].Array[0, 6], Gen.Int[0, 2])
            .Sample(
                (pieces, kind) =>
                {
                    int length = pieces.Sum();
                    long? expected = kind switch
                    {
                        0 => null,
                        1 => length,
                        _ => length + 1000,
                    };
                    byte[] all = new byte[length];
                    new Random(length).NextBytes(all);
                    ClientAccount account = NewAccount();
                    using var buffer = new BudgetedBuffer(account, Max, expected);
                    int at = 0;
                    foreach (int piece in pieces)
                    {
                        Assert.Equal(BufferResult.Done, buffer.Append(all.AsSpan(at, piece)));
                        at += piece;
                        Assert.InRange(
                            account.HeldBytes,
                            at,
                            Math.Min(Math.Max(2 * at, BudgetedBuffer.FirstBytes), at + BudgetedBuffer.SegmentBytes)
                        );
                    }

                    Assert.Equal(all, buffer.ToArray());
                    Assert.Equal(length, account.HeldBytes);
                }
            );

    private static ClientAccount NewAccount() => new(new MemoryBudget(4 * Max, new TestTime()), static _ => { });
}
