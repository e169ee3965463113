using System.Globalization;
using System.Text.RegularExpressions;
using Diststore.Silo.Hosting;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;
using k8s;
using k8s.Models;
using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Tests.Silo;

/// <summary>
/// Checks the manifests in <c>docker/kubernetes</c> for mistakes that Kubernetes accepts. Unknown fields fail already
/// when the files are read.
/// </summary>
public sealed partial class KubernetesTests
{
    private const string PodAddress = "10.1.2.3";

    private static readonly string Folder = Path.Combine(Programs.Root(), "docker", "kubernetes");
    private static readonly string Readme = File.ReadAllText(Path.Combine(Folder, "README.md"));

    private static readonly object[] Objects =
    [
        .. Directory
            .GetFiles(Folder, "*.yaml")
            .SelectMany(static file => KubernetesYaml.LoadAllFromString(File.ReadAllText(file), strict: true)),
    ];

    private static readonly V1StatefulSet[] Sets = [.. Objects.OfType<V1StatefulSet>()];
    private static readonly V1StatefulSet Nodes = Sets.Single(static set => set.Metadata.Name == "diststore");
    private static readonly V1Container Node = Nodes.Spec.Template.Spec.Containers.Single();

    [Fact]
    public void Selectors_match_the_labels_of_one_kind_of_pod()
    {
        Assert.All(Sets, static set => Assert.Same(set, Selected(set.Spec.Selector.MatchLabels)));
        Assert.All(Objects.OfType<V1Service>(), static service =>
            Assert.Equal(1, Sets.Count(set => Matches(service.Spec.Selector, set)))
        );
        Assert.Same(Nodes, Selected(Objects.OfType<V1PodDisruptionBudget>().Single().Spec.Selector.MatchLabels));
        Assert.Same(
            Nodes,
            Selected(
                Nodes
                    .Spec.Template.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution.Single()
                    .LabelSelector.MatchLabels
            )
        );
    }

    [Fact]
    public void Names_of_ports_volumes_services_and_secrets_exist()
    {
        foreach (V1Service service in Objects.OfType<V1Service>())
        {
            V1Container target = Selected(service.Spec.Selector).Spec.Template.Spec.Containers.Single();
            Assert.All(service.Spec.Ports, port => Assert.Equal(port.Port, PortOf(target, port.TargetPort)));
        }

        foreach (V1StatefulSet set in Sets)
        {
            V1PodSpec pod = set.Spec.Template.Spec;
            V1Container container = pod.Containers.Single();
            Assert.Contains(Objects.OfType<V1Service>(), service => service.Metadata.Name == set.Spec.ServiceName);
            Assert.All(
                new[] { container.StartupProbe, container.ReadinessProbe, container.LivenessProbe }.OfType<V1Probe>(),
                probe =>
                    Assert.True(
                        (probe.HttpGet?.Port ?? probe.TcpSocket?.Port) is not { } port || PortOf(container, port) > 0
                    )
            );
            Assert.Equal(
                container.VolumeMounts.Select(static mount => mount.Name).Order(StringComparer.Ordinal),
                set.Spec.VolumeClaimTemplates.Select(static claim => claim.Metadata.Name)
                    .Concat((pod.Volumes ?? []).Select(static volume => volume.Name))
                    .Order(StringComparer.Ordinal)
            );
        }

        // The page creates the secrets, so that no file of the repository contains one.
        Assert.Equal(
            Nodes.Spec.Template.Spec.Volumes.Select(static volume => volume.Secret?.SecretName).OfType<string>(),
            CreatedSecret().Matches(Readme).Select(static command => command.Groups["name"].Value)
        );
    }

    /// <summary>Gives the pod's environment to the program, with files in place of the mounted secrets.</summary>
    [Fact]
    public void The_program_accepts_the_settings_and_listens_on_the_declared_ports()
    {
        using var secrets = new TempDirectory();
        File.WriteAllText(Path.Combine(secrets.Path, "cluster-key"), new string('k', 32));
        File.WriteAllText(Path.Combine(secrets.Path, "tokens"), $"ann read {new string('a', 64)}");
        (string Name, string Value) tokens = AddedSetting().Match(Readme) is { Success: true } added
            ? (added.Groups["name"].Value, added.Groups["value"].Value)
            : throw new InvalidOperationException("The page sets no tokens file.");
        IEnumerable<(string Name, string Value)> environment = Node
            .Env.Select(static variable => (variable.Name, Value(variable)))
            .Append(tokens);

        SiloSettings settings = Assert.Single(
            SiloSettings.Read(
                new ConfigurationBuilder()
                    .AddInMemoryCollection(
                        environment.Select(variable =>
                            KeyValuePair.Create(
                                variable.Name.Replace("__", ":", StringComparison.Ordinal),
                                (string?)Mounted(variable.Value, secrets.Path)
                            )
                        )
                    )
                    .Build(),
                nodeCount: null
            )
        );

        Assert.Equal(("diststore-0", PodAddress), (settings.Node.Name, $"{settings.Address}"));
        Assert.Equal(
            [
                ("http", settings.Http.Port, "TCP"),
                ("silo", settings.Silo.Port, "TCP"),
                ("datagrams", settings.Silo.Port, "UDP"),
                ("gateways", settings.Silo.GatewayPort, "TCP"),
                ("voter", settings.Cluster.Port, "TCP"),
            ],
            Node.Ports.Select(static port => (port.Name, port.ContainerPort, port.Protocol ?? "TCP"))
        );
        Assert.StartsWith(
            Node.VolumeMounts.Single(static mount => mount.Name == "data").MountPath + "/",
            settings.DataPath,
            StringComparison.Ordinal
        );
        Assert.Equal(
            Enumerable
                .Range(0, Nodes.Spec.Replicas!.Value)
                .Select(static pod => $"{Nodes.Metadata.Name}-{pod}.{Nodes.Spec.ServiceName}"),
            settings.Cluster.Join
        );
    }

    [Fact]
    public void A_pod_has_the_time_for_an_orderly_stop()
    {
        int pause = int.Parse(Node.Lifecycle.PreStop.Exec.Command[1], CultureInfo.InvariantCulture);
        TimeSpan time = TimeSpan.FromSeconds(Nodes.Spec.Template.Spec.TerminationGracePeriodSeconds!.Value - pause);
        Assert.True(time > NodeHostFactory.ShutdownTimeout, $"{time}");
    }

    private static V1StatefulSet Selected(IDictionary<string, string> labels) =>
        Assert.Single(Sets, set => Matches(labels, set));

    private static bool Matches(IDictionary<string, string> labels, V1StatefulSet set) =>
        labels.Count > 0 && labels.All(label => set.Spec.Template.Metadata.Labels.Contains(label));

    private static int PortOf(V1Container container, IntOrString name) =>
        Assert.Single(container.Ports, port => port.Name == name.Value).ContainerPort;

    private static string Value(V1EnvVar variable) =>
        variable.Value
        ?? variable.ValueFrom.FieldRef.FieldPath switch
        {
            "metadata.name" => "diststore-0",
            "status.podIP" => PodAddress,
            string other => throw new InvalidOperationException(other),
        };

    // A file of a mounted secret has the name of the secret's key.
    private static string Mounted(string value, string secrets) =>
        Node.VolumeMounts.Any(mount =>
            mount.Name is "secrets" or "tokens" && Path.GetDirectoryName(value) == mount.MountPath
        )
            ? Path.Combine(secrets, Path.GetFileName(value))
            : value;

    [GeneratedRegex(@"kubectl create secret generic (?<name>\S+) ")]
    private static partial Regex CreatedSecret();

    [GeneratedRegex(@"kubectl set env statefulset/diststore (?<name>\w+)=(?<value>\S+)")]
    private static partial Regex AddedSetting();
}
