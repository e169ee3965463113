namespace Diststore.Client.Tests;

/// <summary>The encodings of the values of live configuration.</summary>
public sealed class ConfigurationEncodingTests
{
    [Theory]
    [InlineData("text/plain; charset=iso-8859-1", "E4", "ä")]
    [InlineData("text/plain; charset=\"Windows-1252\"", "80", "€")]
    [InlineData("text/plain; charset=utf-16le", "E400", "ä")]
    [InlineData("text/plain; charset=utf-16", "FEFF00E4", "ä")]
    [InlineData("text/plain; charset=utf-8", "FFFEE400", "ä")]
    [InlineData("text/plain; charset=utf8", "C3A4", "ä")]
    [InlineData("application/octet-stream", "EFBBBFC3A4", "ä")]
    [InlineData("application/json", "FFFE2200E4002200", "ä")]
    [InlineData("application/json; charset=iso-8859-1", "22E422", "ä")]
    [InlineData("application/json;", "226122", "a")]
    [InlineData("Application/JSON ;; Charset = iso-8859-1;", "22E422", "ä")]
    public void A_byte_order_mark_or_else_the_charset_gives_the_encoding(string type, string hex, string text) =>
        Assert.Equal(text, Read(type, hex));

    [Theory]
    [InlineData("text/plain", "E4")]
    [InlineData("text/plain", "EFBBBFE4")]
    [InlineData("text/plain; charset=utf-8", "E4")]
    [InlineData("text/plain; charset=unknown", "E4")]
    public void A_value_that_is_not_text_is_named(string type, string hex) =>
        Assert.Contains("'c/a'", Assert.Throws<FormatException>(() => Read(type, hex)).Message);

    private static string? Read(string type, string hex)
    {
        var info = new EntryInfo { Key = "c/a", ContentType = type };
        var converter = new ConfigurationValues("c/", report: static error => throw error);
        return converter.Convert(
            [new DiststoreEntry(info, Convert.FromHexString(hex))],
            new Dictionary<string, string?>()
        )["a"];
    }
}
