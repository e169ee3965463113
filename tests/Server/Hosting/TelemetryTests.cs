using Diststore.Server.Hosting;
using OpenTelemetry.Resources;

namespace Diststore.Server.Tests.Hosting;

public sealed class TelemetryTests
{
    [Fact]
    public void The_standard_variables_override_the_names_of_a_process()
    {
        Assert.Equal(("diststore", "node-1"), Names());

        Environment.SetEnvironmentVariable("OTEL_SERVICE_NAME", "store");
        Environment.SetEnvironmentVariable("OTEL_RESOURCE_ATTRIBUTES", "service.instance.id=abc");
        try
        {
            Assert.Equal(("store", "abc"), Names());
        }
        finally
        {
            Environment.SetEnvironmentVariable("OTEL_SERVICE_NAME", null);
            Environment.SetEnvironmentVariable("OTEL_RESOURCE_ATTRIBUTES", null);
        }

        static (object Service, object Instance) Names()
        {
            var names = Telemetry.Describe(ResourceBuilder.CreateEmpty(), "node-1").Build().Attributes.ToDictionary();
            return (names["service.name"], names["service.instance.id"]);
        }
    }
}
