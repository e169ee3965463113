using System.Text.Json;

namespace Diststore.Silo.Tests;

/// <summary>Runtime configuration of the node's process. The build ignores misspelled properties silently.</summary>
public sealed class RuntimeTests
{
    [Fact]
    public void A_silo_has_one_heap_and_threads_that_do_not_spin()
    {
        using JsonDocument config = JsonDocument.Parse(
            File.ReadAllText(Path.Combine(AppContext.BaseDirectory, "Diststore.Silo.runtimeconfig.json"))
        );
        JsonElement properties = config.RootElement.GetProperty("runtimeOptions").GetProperty("configProperties");
        Assert.False(properties.GetProperty("System.GC.Server").GetBoolean());
        Assert.Equal(0, properties.GetProperty("System.Threading.ThreadPool.UnfairSemaphoreSpinLimit").GetInt32());
    }
}
