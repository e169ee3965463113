using Diststore.Server.Connections.Tls;

namespace Diststore.Server.Tests.Connections;

public sealed class ClientHelloTests
{
    // 001D is X25519, 11EC is X25519MLKEM768, 0104 is ffdhe8192, and no server knows 0A0A.
    [Theory]
    [InlineData("001D", "001D", true)]
    [InlineData("0A0A 11EC 001D 0104", "0A0A 11EC 001D", true)]
    [InlineData("001D 0104", "0104", false)]
    [InlineData("001D 0104", "0A0A 0104", false)]
    [InlineData("0A0A 0104 001D", "0A0A", false)] // the server would ask for another share
    public void A_finite_field_group_is_refused_only_if_the_server_could_choose_it(
        string groups,
        string shares,
        bool isCheap
    ) => Assert.Equal(isCheap, ClientHello.IsCheap(Record(groups, shares)));

    [Fact]
    public void A_hello_cannot_hide_its_end_in_another_record()
    {
        byte[] record = Record();
        Assert.DoesNotContain(Enumerable.Range(0, record.Length), length =>
            ClientHello.IsCheap(record.AsSpan(0, length))
        );
    }

    internal static byte[] Record(string groups = "001D", string shares = "001D")
    {
        string groupList = Vector(string.Concat(groups.Split(' ')));
        string shareList = Vector(string.Concat(shares.Split(' ').Select(static group => group + Vector("0104"))));
        string extensions = Vector($"000A{Vector(groupList)}0033{Vector(shareList)}");
        string hello = $"0303{new string('7', 64)}00{Vector("1301")}0100{extensions}";
        return Convert.FromHexString("160301" + Vector("0100" + Vector(hello)));
    }

    private static string Vector(string hex) => $"{hex.Length / 2:X4}{hex}";
}
