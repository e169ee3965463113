using System.Security.Cryptography;
using System.Text;
using Diststore.Server.Access;
using Diststore.Server.Settings;
using Diststore.Silo.Settings;
using Diststore.Storage;
using Diststore.Storage.Backups;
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

    /// <summary>A file of access tokens. The tokens survive being written again.</summary>
    public static bool ParseTokens(byte[] input)
    {
        if (TokenLines.Parse(Encoding.UTF8.GetString(input), out List<TokenLine> tokens) is { } problem)
        {
            Assert.NotEmpty(problem);
            return false;
        }

        string[] lines = [.. tokens.Select(Line)];
        Assert.Null(TokenLines.Parse(string.Join('\n', lines), out List<TokenLine> same));
        Assert.Equal(lines, same.Select(Line));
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

    private static string Line(TokenLine token)
    {
        string role = token.Role switch
        {
            TokenRole.Read => "read",
            TokenRole.Write => "write",
            _ => "admin",
        };
        return $"{token.Name} {role} {Convert.ToHexString(token.Hash)} {(token.Prefix is null ? "" : Uri.EscapeDataString(token.Prefix))}";
    }
}
