using System.Globalization;
using System.Text;
using CsCheck;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;

namespace Diststore.Server.Tests.HttpApi.Requests;

/// <summary>Forms are parsed strictly.</summary>
public sealed class FormTests
{
    private const int MaxValueBytes = 5000;

    [Fact]
    public void All_bytes_can_be_percent_encoded() =>
        Gen
            .Byte.Array[0, MaxValueBytes]
            .Sample(static bytes =>
            {
                string text = Convert.ToBase64String(bytes);
                string encoded = string.Concat(
                    Encoding
                        .ASCII.GetBytes(text)
                        .Select(static one => "%" + one.ToString("x2", CultureInfo.InvariantCulture))
                );
                string? value = text.Length > MaxValueBytes ? null : text;
                Assert.Equal(
                    value,
                    Parse($"value={encoded}&key=k").Form is { } form ? Encoding.UTF8.GetString(form.Value) : null
                );
            });

    [Theory]
    [InlineData("key=a+b&value=%C3%A4%3d=", "a b", "\u00e4==")]
    [InlineData("&key=k&&value=v&", "k", "v")]
    [InlineData("k%65y=k&value", "k", "")]
    public void A_form_is_decoded(string form, string key, string value)
    {
        PostedForm posted = Parse(form).Form!;
        Assert.Equal((key, value), (posted.Key, Encoding.UTF8.GetString(posted.Value)));
    }

    [Theory]
    [InlineData("key=k&value=", MaxValueBytes + 1, 413)]
    [InlineData("value=v&key=", 8193, 400)]
    [InlineData("key=k&value=v&ttl=", 65, 400)]
    public void Each_field_has_a_limit(string start, int length, int status) =>
        Assert.Equal(status, Parse(start + new string('1', length)).Error!.Status);

    [Theory]
    [InlineData("key=k&value=%")]
    [InlineData("key=k&value=%4")]
    [InlineData("key=k&value=%4&ttl=1")]
    [InlineData("key=k&value=%zz")]
    [InlineData("key=k&value=v&%=")]
    [InlineData("key=k&value=%ff")]
    [InlineData("key=k&value=v&ttl=1%00")]
    [InlineData("key=k&value=v&=")]
    [InlineData("key=k&value=v&value=v")]
    [InlineData("key=k&value=v&&&&&&&&&&&&&&&&&")]
    public void A_malformed_form_is_refused(string form) => Assert.Equal(400, Parse(form).Error!.Status);

    [Fact]
    public void An_unknown_field_is_refused_by_name()
    {
        Assert.StartsWith(
            "the field tll is not known here",
            Parse("key=k&value=v&tll=5").Error!.Detail,
            StringComparison.Ordinal
        );
        Assert.InRange(Parse($"value=v&key{new string('j', 1_000_000)}=k").Error!.Detail.Length, 40, 200);
    }

    private static (PostedForm? Form, ApiProblem? Error) Parse(string form)
    {
        var fields = new FormFields(MaxValueBytes);
        ApiProblem? error = fields.ReadUrlEncoded(Encoding.ASCII.GetBytes(form));
        return error is null ? fields.ToForm() : (null, error);
    }
}
