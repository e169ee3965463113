using Diststore.Core.Model.Entries;

namespace Diststore.Core.Tests.Model;

public sealed class KeyNameTests
{
    [Theory]
    [InlineData("session/SECRET", "session/*")]
    [InlineData("session:SECRET/more", "session:*")]
    [InlineData("SECRET", "*")]
    [InlineData("/SECRET", "*")]
    [InlineData("c2VjcmV0IGluIEJhc2U2NA/x", "*")]
    [InlineData("a\nb/SECRET", "a%0Ab/*")]
    public void The_log_shows_only_a_short_first_segment_of_a_key(string key, string shown) =>
        Assert.Equal(shown, SystemKeys.NameOf(key));
}
