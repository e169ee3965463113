using System.Text.Json;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Storage.Files;

namespace Diststore.Silo.Configuration;

/// <summary>The configuration on the disk of this process. One writer at a time.</summary>
internal sealed record ConfigurationFile(string Folder)
{
    private string FilePath => Path.Combine(Folder, DataDirectory.ConfigurationName);

    /// <summary>Returns null if there is no file.</summary>
    /// <exception cref="ConfigurationException">The file is damaged, or cannot be read.</exception>
    public ClusterConfiguration? Read()
    {
        try
        {
            ClusterConfiguration saved = ConfigurationRules.FromJson(File.ReadAllBytes(FilePath));
            ConfigurationRules.Check(saved);
            return saved;
        }
        catch (Exception exception) when (exception is FileNotFoundException or DirectoryNotFoundException)
        {
            return null;
        }
        catch (Exception exception)
            when (exception is IOException or UnauthorizedAccessException or JsonException or ConfigurationException)
        {
            throw new ConfigurationException(
                $"{FilePath} cannot be read: {exception.Message} Repair it, or delete it. "
                    + "If no node has this file, the settings files count again, even with tokens that were revoked."
            );
        }
    }

    /// <summary>Replaces the file atomically.</summary>
    /// <exception cref="ConfigurationException">The file cannot be written.</exception>
    public void Save(ClusterConfiguration configuration)
    {
        // A trial with the defaults leaves no file. That file would overrule the settings of a later cluster.
        if (configuration is { Tokens: [], Revoked: [], Settings.Count: 0 } && !File.Exists(FilePath))
        {
            return;
        }

        try
        {
            DurableFiles.WriteAtomically($"{FilePath}.new", FilePath, configuration.ToJson());
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            throw new ConfigurationException($"{FilePath} cannot be written: {exception.Message}");
        }
    }
}
