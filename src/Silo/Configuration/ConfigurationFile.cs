using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Storage.Files;

namespace Diststore.Silo.Configuration;

/// <summary>The configuration on the disk of this process. One writer at a time.</summary>
internal sealed partial record ConfigurationFile(string Folder)
{
    private const string OriginMember = "origin";

    public string FilePath => Path.Combine(Folder, DataDirectory.ConfigurationName);

    /// <summary>The last copy that did not count, because it was not saved in the node's present cluster.</summary>
    public string SetAsidePath => Path.Combine(Folder, DataDirectory.SetAsideConfigurationName);

    private string ListedTokensPath => Path.Combine(Folder, DataDirectory.ListedTokensName);

    /// <summary>Returns null if there is no file.</summary>
    /// <exception cref="ConfigurationException">The file is damaged, or cannot be read.</exception>
    public SavedConfiguration? Read()
    {
        try
        {
            byte[] json = File.ReadAllBytes(FilePath);
            ClusterConfiguration configuration = ConfigurationRules.FromJson(json);
            ConfigurationRules.Check(configuration);
            CopyOrigin? origin = JsonSerializer.Deserialize(json, Json.Default.FurtherMembers)?.Origin;
            return new SavedConfiguration(configuration, origin ?? CopyOrigin.Unknown);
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
    public void Save(SavedConfiguration saved)
    {
        // A trial with the defaults leaves no file. That file would overrule the settings of a later cluster.
        if (saved.Configuration is { Tokens: [], Revoked: [], Settings.Count: 0 } && !File.Exists(FilePath))
        {
            return;
        }

        Write(FilePath, saved);
    }

    /// <summary>Replaces the file at <see cref="SetAsidePath"/> atomically.</summary>
    /// <exception cref="ConfigurationException">The file cannot be written.</exception>
    public void SetAside(SavedConfiguration saved) => Write(SetAsidePath, saved);

    /// <summary>Returns the ids that <see cref="SaveListedTokens"/> has saved last.</summary>
    public string[] ReadListedTokens() => File.Exists(ListedTokensPath) ? File.ReadAllLines(ListedTokensPath) : [];

    /// <summary>Replaces the ids of the <see cref="ListedTokens"/> atomically.</summary>
    /// <exception cref="ConfigurationException">The file cannot be written.</exception>
    public void SaveListedTokens(IEnumerable<string> ids) => Write(ListedTokensPath, string.Join('\n', ids));

    private void Write(string path, SavedConfiguration saved)
    {
        JsonNode json = JsonNode.Parse(saved.Configuration.ToJson())!;
        json[OriginMember] = JsonSerializer.SerializeToNode(saved.Origin, Json.Default.CopyOrigin);
        Write(path, json.ToJsonString());
    }

    private void Write(string path, string text)
    {
        try
        {
            DurableFiles.WriteAtomically($"{FilePath}.new", path, Encoding.UTF8.GetBytes(text));
        }
        catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
        {
            throw new ConfigurationException($"{path} cannot be written: {exception.Message}");
        }
    }

    // The file has these beside the members of the configuration. Its first format lacks the origin.
    private sealed record FurtherMembers([property: JsonPropertyName(OriginMember)] CopyOrigin? Origin = null);

    [JsonSourceGenerationOptions(RespectNullableAnnotations = true, RespectRequiredConstructorParameters = true)]
    [JsonSerializable(typeof(FurtherMembers))]
    private sealed partial class Json : JsonSerializerContext;
}
