using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Silo.Settings;
using Diststore.Storage;
using Diststore.Storage.Backups;
using Diststore.Storage.Redo;
using Diststore.Storage.Rows;
using Microsoft.Extensions.Configuration;

namespace Diststore.Fuzz;

/// <summary>Parsers of the files of a node.</summary>
internal static class FileTargets
{
    /// <summary>A backup without its checksum, which would stop only accidents.</summary>
    public static bool ParseBackup(byte[] input)
    {
        byte[] file = [.. input, .. SHA256.HashData(input)];
        try
        {
            BackupInfo info = RocksStore.Verify(new MemoryStream(file));
            Assert.Equal(file.Length, info.Bytes);
            return true;
        }
        catch (InvalidDataException)
        {
            return false;
        }
    }

    /// <summary>A record of the redo log without its hash. Its batch can be used, and survives being written again.</summary>
    public static bool ParseRedoRecord(byte[] input)
    {
        RedoRecord record;
        try
        {
            record = RedoRecord.Read(input);
        }
        catch (Exception exception) when (RowFormat.IsDamage(exception))
        {
            return false;
        }

        var body = new RowWriter();
        record.AppendTo(body);
        RedoRecord again = RedoRecord.Read(body.Written.ToArray());
        Assert.Equal(record with { Batch = null }, again with { Batch = null });
        Assert.Equal((record.Batch?.Last, record.Batch?.CountBytes()), (again.Batch?.Last, again.Batch?.CountBytes()));
        return true;
    }

    /// <summary>A file of access tokens and cluster-wide settings. Its content survives an export.</summary>
    public static bool ParseTokens(byte[] input)
    {
        ClusterConfiguration parsed;
        try
        {
            parsed = ClusterConfiguration.Empty.Apply(ConfigurationText.Parse(Encoding.UTF8.GetString(input)));
        }
        catch (ConfigurationException exception)
        {
            Assert.NotEmpty(exception.Message);
            return false;
        }

        ConfigurationChange exported = ConfigurationText.Parse(ConfigurationText.Format(parsed));
        ClusterConfiguration again = ClusterConfiguration.Empty.Apply(exported) with { Version = parsed.Version };
        Assert.Equal(parsed.ToJson(), again.ToJson());
        return true;
    }

    /// <summary>A settings file of a node. An invalid one is refused with a message for the operator.</summary>
    public static bool ParseSettings(byte[] input)
    {
        try
        {
            IConfiguration settings = ConfigFile.Parse("settings.json", new MemoryStream(input));
            Assert.Single(SiloSettings.Read(settings, nodeCount: null));
            return true;
        }
        catch (ConfigurationException exception)
        {
            Assert.NotEmpty(exception.Message);
            return false;
        }
    }
}
