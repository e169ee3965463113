using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Configuration;

/// <summary>The configuration of a process without <c>Cluster:Join</c>. Its file is the only original.</summary>
internal sealed class StandaloneConfiguration(SiloSettings settings, EventRecorder events)
    : ConfigurationStore(settings.Configuration)
{
    // Runs one change at a time, so a hanging disk blocks only one thread.
    private readonly TaskFactory _changes = new(new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler);
    private volatile CopyOrigin _origin = CopyOrigin.Unknown; // set by the first load

    /// <summary>
    /// Changes the file, marks it as standalone, and returns its new content. The caller must hold the data directory.
    /// </summary>
    public static SavedConfiguration ChangeFile(
        ConfigurationFile file,
        Func<ClusterConfiguration, ClusterConfiguration> change
    )
    {
        SavedConfiguration saved = file.Read()
            ?? new(ConfigurationBootstrap.NextGeneration(ClusterConfiguration.Empty), CopyOrigin.Unknown);
        var next = new SavedConfiguration(change(saved.Configuration), saved.Origin with { IsStandalone = true });
        if (next != saved)
        {
            file.Save(next);
        }

        return next;
    }

    public override Task LoadAsync(Action<string> onWaiting, CancellationToken stop)
    {
        // The settings count at the start of the process, but not at the restart of one of its nodes.
        if (!Copy.FirstRead.IsCompleted)
        {
            try
            {
                SavedConfiguration saved = ChangeFile(settings.ConfigurationFile, ApplySettings);
                _origin = saved.Origin;
                Copy.Adopt(saved.Configuration);
            }
            catch (ConfigurationException exception)
            {
                throw new ConfigurationException(
                    $"{settings.Node.Name} cannot apply its tokens and settings to the configuration in "
                        + $"{settings.ConfigurationFile.Folder}. {exception.Message}"
                );
            }
        }

        ConfigurationException.ThrowIf(Copy.Refusal is not null, $"{settings.Node.Name} cannot start: {Copy.Refusal}.");
        return Task.CompletedTask;
    }

    public override Task<ClusterConfiguration> ChangeAsync(Func<ClusterConfiguration, ClusterConfiguration> change) =>
        _changes.StartNew(() =>
        {
            ClusterConfiguration next = change(Current);
            settings.ConfigurationFile.Save(new SavedConfiguration(next, _origin));
            Copy.Adopt(next);
            return next;
        });

    // Root can add a token only while this process is stopped. So the next start records that, and removes the mark.
    private ClusterConfiguration ApplySettings(ClusterConfiguration saved)
    {
        if (saved.Recovered is { } recovered)
        {
            Array.ForEach(recovered, events.TokenRecovered);
            saved = saved with { Recovered = null };
        }

        return saved.Apply(settings.Local);
    }
}
