using System.Xml.Linq;
using Diststore.Tests.Common;

namespace Diststore.Silo.Tests;

/// <summary>Checks what the chart repeats. <c>docker/helm/test.sh</c> checks the rest, on a cluster.</summary>
public sealed class HelmChartTests
{
    [Fact]
    public void The_chart_and_its_image_have_the_version_of_the_programs()
    {
        XDocument properties = XDocument.Load(Path.Combine(Programs.Root(), "Directory.Build.props"));
        string version = properties.Descendants("VersionPrefix").Single().Value;

        string[] chart = File.ReadAllLines(Path.Combine(Programs.Root(), "docker", "helm", "diststore", "Chart.yaml"));

        Assert.Contains($"version: {version}", chart);
        Assert.Contains($"appVersion: {version}", chart);
    }

    [Fact]
    public void The_chart_has_a_copy_of_the_alerts() =>
        Assert.Equal(
            File.ReadAllText(Path.Combine(Programs.Root(), "observability", "prometheus", "alerts.yaml")),
            File.ReadAllText(Path.Combine(Programs.Root(), "docker", "helm", "diststore", "files", "alerts.yaml"))
        );
}
