using Diststore.Core.Model.Stores;

namespace Diststore.Core.Tests;

/// <summary>A key is in the group whose exact prefix it has.</summary>
public sealed class KeyGroupsTests
{
    [Theory]
    [InlineData("key", 0)]
    [InlineData("redis/0/%/key", 0)]
    [InlineData("redis/1/", 1)]
    [InlineData("redis/15/a/b", 15)]
    [InlineData("redis/0/key", -1)]
    [InlineData("redis/16/key", -1)]
    [InlineData("redis/01/key", -1)]
    [InlineData("redis/-1/key", -1)]
    [InlineData("redis/1", -1)]
    [InlineData("redis/", -1)]
    public void The_prefix_decides(string key, int group) => Assert.Equal(group, KeyGroups.Of(key));
}
