using System.Text.Json;
using Diststore.Server.Access;
using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Settings;

/// <summary>Reads settings files: JSON with comments and trailing commas.</summary>
public static class ConfigFile
{
    // A file with every setting has about 10 KiB.
    private const int MaxBytes = 1 << 20;

    /// <summary>Reads a file, which can be a pipe.</summary>
    /// <param name="source">The origin of the path, such as "--config". Errors begin with this text.</param>
    /// <param name="path">The file.</param>
    internal static IConfiguration Read(string source, string path)
    {
        byte[] content = ReadBytes(source, path, MaxBytes, out _);
        return Parse(path, new MemoryStream(content));
    }

    /// <summary>Reads a file with secrets. Adds a warning if other users can read or change it.</summary>
    internal static byte[] ReadSecret(string setting, string path, int maxBytes, List<string> warnings)
    {
        // This error omits the path, because an operator may have given the secret itself in place of a path.
        ConfigurationException.ThrowIf(
            !Path.Exists(path),
            $"{setting} names a file that does not exist, or is in a closed folder."
        );

        byte[] content = ReadBytes(setting, path, maxBytes, out bool isExposed);
        if (isExposed)
        {
            warnings.Add(SmallFile.Warning(setting, path));
        }

        return content;
    }

    /// <summary>Parses the content of a file. The path is only for errors.</summary>
    /// <exception cref="ConfigurationException">The content is not valid JSON.</exception>
    public static IConfiguration Parse(string path, Stream json)
    {
        try
        {
            return new ConfigurationBuilder().AddJsonStream(json).Build();
        }
        catch (JsonException exception)
        {
            // The exception's message is left out, because it can quote a secret.
            throw new ConfigurationException($"{path} is not valid JSON: see line {exception.LineNumber + 1}.");
        }
        catch (Exception exception) when (exception is FormatException or InvalidOperationException)
        {
            // The file has a repeated name, or half of a surrogate pair.
            throw new ConfigurationException($"{path} is not valid JSON: {exception.Message}");
        }
    }

    private static byte[] ReadBytes(string source, string path, int maxBytes, out bool isExposed)
    {
        string? problem = SmallFile.Read(path, maxBytes, out byte[] content, out isExposed);
        ConfigurationException.ThrowIf(problem is not null, $"{source} names {path}, {problem}.");
        return content;
    }
}
