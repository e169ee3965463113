using System.Security.Cryptography;
using Diststore.Cluster.Nodes.WhoHas;

namespace Diststore.Core.Tests.Cluster.Nodes.WhoHas;

public sealed class DatagramCipherTests
{
    private const int Header = DatagramCodec.HeaderBytes;

    private static readonly byte[] ClusterKey = "secret"u8.ToArray();
    private static readonly DatagramCipher Cipher = new(ClusterKey);
    private static readonly byte[] Query = DatagramCodecTests.Write(
        new Datagram(DatagramType.WhoHas, 1, 2) { Key = "session:4711" }
    );

    [Fact]
    public void Each_length_is_opened_as_it_was_sealed_also_by_several_threads()
    {
        Parallel.For(Header, DatagramCodec.MaxBytes + 1, static length =>
        {
            byte[] plain = RandomNumberGenerator.GetBytes(length);
            Assert.Equal(plain, Open(Seal(plain)));
        });
    }

    [Fact]
    public void The_name_of_a_key_is_hidden_and_a_repeated_query_looks_different()
    {
        Assert.Equal(-1, Seal(Query).AsSpan().IndexOf("session"u8));
        Assert.NotEqual(Seal(Query)[(Header + 16)..^16], Seal(Query)[(Header + 16)..^16]);
    }

    [Fact]
    public void The_form_on_the_wire_stays_as_it_is()
    {
        byte[] datagram = Seal(Query);
        byte[] iv = datagram[Header..(Header + 16)];
        using var aes = Aes.Create();
        aes.Key = Derive("datagram/encryption"u8);

        Assert.Equal(WithMac([.. Query[..Header], .. iv, .. aes.EncryptCbc(Query[Header..], iv)]), datagram);
        Assert.Equal(WithMac(Query[..Header]), Seal(Query[..Header]));
    }

    [Fact]
    public void Only_the_right_cluster_key_opens_a_datagram()
    {
        var other = new DatagramCipher("other"u8.ToArray());

        Assert.True(other.Open(Seal(Query), new byte[DatagramCipher.MaxBytes]).IsEmpty);
        Assert.Empty(Open(Query));
        Assert.False(DatagramCodec.TryRead(Seal(Query[..Header]), out _));
    }

    [Fact]
    public void One_changed_bit_anywhere_is_noticed()
    {
        for (int bit = 0; bit < Seal(Query).Length * 8; bit++)
        {
            byte[] datagram = Seal(Query);
            datagram[bit / 8] ^= (byte)(1 << (bit % 8));
            Assert.Empty(Open(datagram));
        }
    }

    [Theory]
    [InlineData(1)]
    [InlineData(16)]
    [InlineData(17)]
    [InlineData(32)]
    [InlineData(1168)]
    public void A_wrong_length_or_padding_is_rejected_despite_a_valid_hmac(int bodyBytes) =>
        Assert.Empty(Open(WithMac(new byte[Header + bodyBytes])));

    private static byte[] Seal(byte[] plain) => Cipher.Seal(plain, new byte[DatagramCipher.MaxBytes]).ToArray();

    private static byte[] Open(byte[] datagram) => Cipher.Open(datagram, new byte[DatagramCipher.MaxBytes]).ToArray();

    private static byte[] WithMac(byte[] bytes) =>
        [.. bytes, .. HMACSHA256.HashData(Derive("datagram/authentication"u8), bytes)[..16]];

    private static byte[] Derive(ReadOnlySpan<byte> purpose) =>
        HKDF.DeriveKey(HashAlgorithmName.SHA256, ClusterKey, 32, info: purpose.ToArray());
}
