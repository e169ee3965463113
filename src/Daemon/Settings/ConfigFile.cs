using System.Text.Json;
using Microsoft.Extensions.Configuration;

namespace Diststore.Settings;

/// <summary>Reads settings files: JSON with comments and trailing commas.</summary>
internal static class ConfigFile
{
    /// <summary>The limit of a settings file. One with every setting has about a hundredth of it.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>Reads the file that <c>--config</c> names. Unknown sections are errors.</summary>
    public static IReadOnlyList<KeyValuePair<string, string?>> Read(string path) => Parse(path, Open($"--{CommandLine.ConfigArgument}", path));

    /// <summary>Reads appsettings.json of a directory, if it exists. Other programs may have sections in it.</summary>
    public static IReadOnlyList<KeyValuePair<string, string?>> ReadIn(string directory)
    {
        string path = Path.Combine(directory, "appsettings.json");
        return File.Exists(path) ? Values(ParseJson(path, Open("This program", path))) : [];
    }

    /// <summary>Parses the content of a file, like <see cref="Read"/>.</summary>
    internal static IReadOnlyList<KeyValuePair<string, string?>> Parse(string path, Stream json)
    {
        IConfiguration content = ParseJson(path, json);
        return content.GetChildren().FirstOrDefault(static section => !CommandLine.IsSection(section.Key)) is { } unknown
            ? throw new ConfigurationException($"{path} has the unknown section '{unknown.Key}'. Only {CommandLine.Sections} are allowed.")
            : Values(content);
    }

    private static MemoryStream Open(string source, string path)
    {
        byte[] content = new byte[MaxBytes + 1];
        return SmallFile.Read(path, MaxBytes, content, out int length, out _) is { } problem
            ? throw new ConfigurationException($"{source} names {path}, {problem}.")
            : new MemoryStream(content, 0, length);
    }

    private static IConfiguration ParseJson(string path, Stream json)
    {
        try
        {
            return new ConfigurationBuilder().AddJsonStream(json).Build();
        }
        catch (Exception exception) when (exception is JsonException or FormatException or InvalidOperationException)
        {
            // The last type is for a text with half of a surrogate pair, like "\ud800".
            throw new ConfigurationException($"{path} is not valid JSON: {exception.Message}");
        }
    }

    private static IReadOnlyList<KeyValuePair<string, string?>> Values(IConfiguration content) =>
        [.. content.AsEnumerable().Where(static setting => setting.Value is not null)];
}
