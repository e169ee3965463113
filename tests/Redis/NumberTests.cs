using System.Text;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Tests;

/// <summary>Numbers with fractions. The expected texts are replies of Redis 7.2.</summary>
public sealed class NumberTests
{
    [Theory]
    [InlineData("0.1", "0.1")]
    [InlineData("-3.0", "-3")]
    [InlineData("0e-999", "0")]
    [InlineData("1e18", "1000000000000000000")]
    [InlineData("1e19", "1e+19")]
    [InlineData("9223372036854775807", "9223372036854776000")]
    [InlineData("0.000001", "0.000001")]
    [InlineData("0.0000001", "1e-7")]
    [InlineData("0.00012345", "1.2345e-4")]
    [InlineData("0.0012345", "0.0012345")]
    [InlineData("1700000000.123456", "1700000000.123456")]
    [InlineData("12345.1234567", "1.23451234567e+4")]
    [InlineData("-1.5e300", "-1.5e+300")]
    [InlineData("5e-324", "5e-324")]
    [InlineData("-Infinity", "-inf")]
    public void A_score_is_printed_as_in_Redis(string text, string expected) =>
        Assert.Equal(expected, Numbers.Format(Numbers.ParseFloat(Encoding.ASCII.GetBytes(text))!.Value));

    [Theory]
    [InlineData("")]
    [InlineData("nan")]
    [InlineData("1e999")]
    [InlineData("-0.01e-999")]
    [InlineData(" 1")]
    [InlineData("1 ")]
    [InlineData("1\0")]
    [InlineData("\tInfinity")]
    [InlineData("+-inf")]
    public void Other_texts_are_refused(string text) => Assert.Null(Numbers.ParseFloat(Encoding.ASCII.GetBytes(text)));
}
