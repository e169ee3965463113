using System.Text.Json;
using Diststore.Server.Access;
using Microsoft.Extensions.Configuration;

namespace Diststore.Server.Settings;

/// <summary>Reads settings files: JSON with comments and trailing commas.</summary>
internal static class ConfigFile
{
    // A file with every setting has about 10 KiB.
    private const int MaxBytes = 1 << 20;

    /// <summary>Reads a file, which can be a pipe.</summary>
    /// <param name="source">The origin of the path, such as "--config". Errors begin with this text.</param>
    /// <param name="path">The file.</param>
    public static IConfiguration Read(string source, string path)
    {
        byte[] content = new byte[MaxBytes + 1]; // the extra byte reveals a file that is too long
        string? problem = SmallFile.Read(path, MaxBytes, content, out int length, out _);
        if (problem is not null)
        {
            throw new ConfigurationException($"{source} names {path}, {problem}.");
        }

        return Parse(path, new MemoryStream(content, 0, length));
    }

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
}
