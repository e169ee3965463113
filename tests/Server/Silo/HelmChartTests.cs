using System.Xml.Linq;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Silo;

/// <summary>Checks the chart's version. <c>docker/helm/test.sh</c> checks the rest, on a cluster.</summary>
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
}
