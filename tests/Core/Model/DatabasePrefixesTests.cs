using Diststore.Core.Model.Stores;

namespace Diststore.Core.Tests.Model;

/// <summary>A key is in the database whose exact prefix it has.</summary>
public sealed class DatabasePrefixesTests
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
    public void The_prefix_decides(string key, int database) => Assert.Equal(database, DatabasePrefixes.Of(key));
}
